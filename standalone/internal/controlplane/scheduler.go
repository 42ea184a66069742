// SPDX-License-Identifier: Apache-2.0

package controlplane

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/dynamicinformer"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/events"
	"k8s.io/klog/v2"
	fwk "k8s.io/kube-scheduler/framework"
	"k8s.io/kubernetes/pkg/scheduler"
	schedulerconfig "k8s.io/kubernetes/pkg/scheduler/apis/config"
	"k8s.io/kubernetes/pkg/scheduler/apis/config/latest"
	"k8s.io/kubernetes/pkg/scheduler/framework"
	frameworkruntime "k8s.io/kubernetes/pkg/scheduler/framework/runtime"

	"github.com/drover-dev/drover/standalone/internal/controlplane/fairsort"
)

// volcanoScheduler is the default schedulerName of Volcano Jobs.
const volcanoScheduler = "volcano"

// volcanoProfile returns the profile for Volcano Jobs, which docs/volcano-queues.md recommends for other clusters.
func volcanoProfile(defaults *schedulerconfig.KubeSchedulerProfile) schedulerconfig.KubeSchedulerProfile {
	profile := *defaults.DeepCopy()
	profile.SchedulerName = volcanoScheduler
	// Preempting single pods would break gangs. The gang controller preempts whole gangs for queues that opt in.
	profile.Plugins.MultiPoint.Enabled = slices.DeleteFunc(profile.Plugins.MultiPoint.Enabled, func(p schedulerconfig.Plugin) bool {
		return p.Name == "DefaultPreemption" || p.Name == "NodeResourcesBalancedAllocation"
	})
	// Pods are packed, because four small Jobs that are spread keep four nodes from a large one.
	for _, plugin := range profile.PluginConfig {
		switch args := plugin.Args.(type) {
		case *schedulerconfig.NodeResourcesFitArgs:
			args.ScoringStrategy = &schedulerconfig.ScoringStrategy{Type: schedulerconfig.MostAllocated, Resources: []schedulerconfig.ResourceSpec{
				{Name: "cpu", Weight: 1},
				{Name: "memory", Weight: 1},
				{Name: "nvidia.com/gpu", Weight: 10},
				{Name: "amd.com/gpu", Weight: 10},
				{Name: "example.com/gpu", Weight: 10},
			}}
		case *schedulerconfig.PodTopologySpreadArgs:
			args.DefaultingType = schedulerconfig.ListDefaulting // or the Service of the svc plugin would spread its pods
		}
	}
	return profile
}

// runScheduler runs kube-scheduler until ctx is canceled. It closes synced once its caches are synced.
//
// kube-scheduler's own command is not used: it serves metrics and health on a port of its own, elects a leader, reads its
// client from a file, and handles signals.
func runScheduler(ctx context.Context, config *rest.Config, synced chan<- struct{}) error {
	defaults, err := latest.Default()
	if err != nil {
		return fmt.Errorf("reading the default configuration of kube-scheduler: %w", err)
	}
	client, err := kubernetes.NewForConfig(rest.AddUserAgent(config, "scheduler"))
	if err != nil {
		return fmt.Errorf("creating the client of kube-scheduler: %w", err)
	}
	dynamicClient, err := dynamic.NewForConfig(config)
	if err != nil {
		return fmt.Errorf("creating the dynamic client of kube-scheduler: %w", err)
	}
	// The informers stop before Run returns, and after their readers.
	informerCtx, stopInformers := context.WithCancel(context.WithoutCancel(ctx))
	factory := scheduler.NewInformerFactory(client, 0, nil)
	dynamicFactory := dynamicinformer.NewFilteredDynamicSharedInformerFactory(dynamicClient, 0, corev1.NamespaceAll, nil)
	defer factory.Shutdown()
	defer dynamicFactory.Shutdown()
	defer stopInformers()

	broadcaster := events.NewBroadcaster(&events.EventSinkImpl{Interface: client.EventsV1()})
	defer broadcaster.Shutdown()

	fair := new(fairsort.Plugin)
	plugins := defaults.Profiles[0].Plugins
	plugins.QueueSort = schedulerconfig.PluginSet{
		Enabled: []schedulerconfig.Plugin{{Name: fairsort.Name}}, Disabled: []schedulerconfig.Plugin{{Name: "*"}},
	}
	profiles := append(slices.Clone(defaults.Profiles), volcanoProfile(&defaults.Profiles[0]))

	sched, err := scheduler.New(ctx, client, factory, dynamicFactory,
		func(name string) events.EventRecorderLogger { return broadcaster.NewRecorder(scheme.Scheme, name) },
		scheduler.WithComponentConfigVersion(defaults.APIVersion),
		scheduler.WithKubeConfig(config),
		scheduler.WithProfiles(profiles...),
		scheduler.WithFrameworkOutOfTreeRegistry(frameworkruntime.Registry{
			fairsort.Name: func(context.Context, runtime.Object, fwk.Handle) (fwk.Plugin, error) { return fair, nil },
		}),
		scheduler.WithPercentageOfNodesToScore(defaults.PercentageOfNodesToScore),
		scheduler.WithPodInitialBackoffSeconds(defaults.PodInitialBackoffSeconds),
		scheduler.WithPodMaxBackoffSeconds(defaults.PodMaxBackoffSeconds),
		scheduler.WithParallelism(defaults.Parallelism),
	)
	if err != nil {
		return fmt.Errorf("building kube-scheduler: %w", err)
	}
	pop := sched.NextEntity
	sched.NextEntity = func(logger klog.Logger) (framework.QueuedEntityInfo, error) {
		entity, err := pop(logger)
		if err == nil && entity != nil {
			fair.Popped(entity)
		}
		return entity, err
	}
	if err := broadcaster.StartRecordingToSinkWithContext(ctx); err != nil {
		return fmt.Errorf("starting the event broadcaster of kube-scheduler: %w", err)
	}
	factory.Start(informerCtx.Done())
	dynamicFactory.Start(informerCtx.Done())
	factory.WaitForCacheSync(ctx.Done())
	dynamicFactory.WaitForCacheSync(ctx.Done())
	if err := sched.WaitForHandlersSync(ctx); err != nil {
		if errors.Is(err, context.Canceled) {
			return nil
		}
		return fmt.Errorf("waiting for the caches of kube-scheduler: %w", err)
	}
	close(synced)
	sched.Run(ctx)
	return nil
}
