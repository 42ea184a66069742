// SPDX-License-Identifier: Apache-2.0

// Command upstream runs the Job, CronJob and TTL controllers of Kubernetes for test/bench. It stands in for
// kube-controller-manager, which takes much longer to build, and accepts the same command line.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	_ "k8s.io/component-base/metrics/prometheus/clientgo" // as in kube-controller-manager
	"k8s.io/kubernetes/pkg/controller/cronjob"
	"k8s.io/kubernetes/pkg/controller/job"
	"k8s.io/kubernetes/pkg/controller/ttlafterfinished"
)

// Defaults of kube-controller-manager.
const (
	resync     = 12 * time.Hour
	ttlWorkers = 5
)

func main() {
	kubeconfig := pflag.String("kubeconfig", "", "kubeconfig file")
	jobWorkers := pflag.Int("concurrent-job-syncs", 5, "Job workers")
	cronWorkers := pflag.Int("concurrent-cron-job-syncs", 5, "CronJob workers")
	pflag.CommandLine.ParseErrorsAllowlist.UnknownFlags = true
	pflag.Parse()
	if err := run(context.Background(), *kubeconfig, *jobWorkers, *cronWorkers); err != nil {
		fmt.Fprintln(os.Stderr, "upstream:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, kubeconfig string, jobWorkers, cronWorkers int) error {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return err
	}
	config.QPS, config.ContentType, config.DisableCompression = -1, runtime.ContentTypeProtobuf, true
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	factory := informers.NewSharedInformerFactoryWithOptions(client, resync, informers.WithTransform(dropManagedFields))
	jobs := factory.Batch().V1().Jobs()
	jobController, err := job.NewController(ctx, client, factory.Core().V1().Pods(), jobs, nil, nil)
	if err != nil {
		return err
	}
	cronController, err := cronjob.NewControllerV2(ctx, jobs, factory.Batch().V1().CronJobs(), client)
	if err != nil {
		return err
	}
	ttl := ttlafterfinished.New(ctx, jobs, client)
	factory.Start(ctx.Done())
	go ttl.Run(ctx, ttlWorkers)
	go cronController.Run(ctx, cronWorkers)
	jobController.Run(ctx, jobWorkers)
	return nil
}

// dropManagedFields trims cached objects as kube-controller-manager does.
func dropManagedFields(o any) (any, error) {
	if m, ok := o.(metav1.Object); ok {
		m.SetManagedFields(nil)
	}
	return o, nil
}
