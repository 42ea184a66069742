// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"syscall"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/test/bench/usage"
)

// runSoak triggers runs of one CronJob with the default history limits, and reports resource use after every tenth of them.
func (b *bench) runSoak(ctx context.Context) (err error) {
	if _, err := b.up(ctx, "soak"); err != nil {
		return err
	}
	if b.owner, err = b.client.BatchV1().CronJobs(namespace).Create(ctx, &batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Name: "soak"},
		Spec:       batchv1.CronJobSpec{Schedule: "@yearly", JobTemplate: batchv1.JobTemplateSpec{Spec: job("").Spec}},
	}, metav1.CreateOptions{}); err != nil {
		return err
	}
	// The API server and etcd keep the last minutes of changes. At full speed, the first tenth is over before those buffers are full.
	if b.soakRate > 0 {
		b.pace = time.Tick(time.Second / time.Duration(b.soakRate))
	}
	for tenth := 1; tenth <= 10; tenth++ {
		if err := b.runJobs(ctx, fmt.Sprint("soak", tenth), b.soak/10, 16, nil); err != nil {
			return err
		}
		if err := b.awaitPruning(ctx); err != nil {
			return err
		}
		if err := b.reportUsage(ctx, tenth*b.soak/10); err != nil {
			return err
		}
	}
	return b.print(os.Stdout)
}

var heapAndGoroutines = regexp.MustCompile(`(?ms)^go_gc_heap_live_bytes (\S+)$.*^go_goroutines (\d+)$`)

func (b *bench) reportUsage(ctx context.Context, runs int) error {
	pid, server := b.cmd.Process.Pid, b.client.Discovery().RESTClient()
	resident := usage.Resident(pid)
	files, filesErr := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	_, collectErr := server.Get().AbsPath("/debug/pprof/heap").Param("gc", "1").DoRaw(ctx)
	metrics, metricsErr := server.Get().AbsPath("/metrics").DoRaw(ctx)
	events, eventsErr := b.countEvents(ctx)
	if err := errors.Join(filesErr, collectErr, metricsErr, eventsErr); err != nil {
		return err
	}
	values := heapAndGoroutines.FindStringSubmatch(string(metrics))
	if values == nil {
		return errors.New("the server does not report its heap and goroutines")
	}
	heap, err := strconv.ParseFloat(values[1], 64)
	size := func(name string) float64 { return float64(diskUsage(filepath.Join(b.dir, "soak", name))) / (1 << 20) }
	b.row(fmt.Sprintf("%d runs", runs),
		"%.0f MiB resident, %.0f MiB live heap, %s goroutines, %d open files, %d events; MiB on disk: etcd %.0f, node %.1f, logs %.1f, archive %.1f",
		resident, heap/(1<<20), values[2], len(files), events, size("etcd"), size("node"), size("logs"), size("archive"))
	return err
}

// awaitPruning waits until only the pods within the history limit are left.
func (b *bench) awaitPruning(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for {
		pods, err := b.client.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{Limit: int64(*b.owner.Spec.SuccessfulJobsHistoryLimit)})
		if err != nil || pods.Continue == "" {
			return err
		}
		if err := pause(ctx, time.Second); err != nil {
			return fmt.Errorf("waiting for old pods to be deleted: %w", err)
		}
	}
}

// owned marks j as a manual run of the benchmark's CronJob, if there is one.
func (b *bench) owned(j *batchv1.Job) *batchv1.Job {
	if b.owner != nil {
		j.Annotations = map[string]string{"cronjob.kubernetes.io/instantiate": "manual"}
		j.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(b.owner, batchv1.SchemeGroupVersion.WithKind("CronJob"))}
	}
	return j
}

// diskUsage counts allocated blocks, those of directories included. It ignores errors, because files come and go.
func diskUsage(dir string) (bytes int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			bytes += 512 * info.Sys().(*syscall.Stat_t).Blocks
		}
		return nil
	})
	return bytes
}
