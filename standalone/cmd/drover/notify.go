// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"io"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/notify"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/standalone/internal/cluster"
)

// archivedRuns implements notify.Archive. It is here so that drover-controller does not link SQLite.
type archivedRuns struct{ dataDir string }

// notifierArchive returns nil if recording is off.
func notifierArchive(env *cluster.Env) notify.Archive {
	if env.Settings.ArchiveDisabled() {
		return nil
	}
	return archivedRuns{string(env.Dir)}
}

func (a archivedRuns) Pods(ctx context.Context, run types.UID, limit int) (pods []*corev1.Pod, recorded bool, err error) {
	r := archive.NewReader(a.dataDir)
	runs, err := r.Runs(ctx, archive.Filter{UID: run})
	if err == nil && len(runs) > 0 {
		pods, err = r.Pods(ctx, run, limit)
	}
	return pods, len(runs) > 0, errors.Join(err, r.Close())
}

func (a archivedRuns) Log(ctx context.Context, pod *corev1.Pod, container string, previous bool, o podlogs.Options, out io.Writer) error {
	r := archive.NewReader(a.dataDir)
	return errors.Join(r.Log(ctx, pod, container, previous, o, out), r.Close())
}
