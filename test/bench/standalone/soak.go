// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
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
	for tenth := 1; tenth <= 10; tenth++ {
		if err := b.runJobs(ctx, fmt.Sprint("soak", tenth), b.soak/10, 16, nil); err != nil {
			return err
		}
		if err := b.awaitPruning(ctx); err != nil {
			return err
		}
		pid := b.cmd.Process.Pid
		files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
		if err != nil {
			return err
		}
		size := func(name string) int64 { return treeSize(filepath.Join(b.dir, "soak", name)) >> 20 }
		b.row(fmt.Sprintf("%d runs", tenth*b.soak/10), "%.0f MiB resident, %d open files; MiB on disk: etcd %d, node %d, logs %d, archive %d",
			usage.Resident(pid), len(files), size("etcd"), size("node"), size("logs"), size("archive"))
	}
	return b.print(os.Stdout)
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

// treeSize ignores errors, because files come and go.
func treeSize(dir string) (bytes int64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
