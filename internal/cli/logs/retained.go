// SPDX-License-Identifier: Apache-2.0

package logs

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/drover-dev/drover/internal/cli/gone"
	nodelogs "github.com/drover-dev/drover/internal/node/logs"
	"github.com/drover-dev/drover/internal/node/retain"
	"github.com/drover-dev/drover/internal/query/workload"
)

// retained returns the pods of object that are gone and whose logs the standalone node has kept, as they have not ended well. Those that
// have been replaced by one of live are left out, unless failures or everything is asked for. What cannot be read is told, and is no
// reason not to show the rest.
func (o *Options) retained(namespace string, object runtime.Object, live []*corev1.Pod) ([]*corev1.Pod, *retain.Store) {
	kept, store, err := gone.Pods(o.Factory, namespace, object)
	if err != nil {
		o.Factory.Printf("Cannot read the logs of deleted pods: %v\n", err)
		return nil, nil
	}
	var pods []*corev1.Pod
	for _, p := range kept {
		if o.All || o.Failed || !replaced(p, live) {
			pods = append(pods, p)
		}
	}
	return pods, store
}

// replaced reports whether one of live does the work of a pod that is gone.
func replaced(gone *corev1.Pod, live []*corev1.Pod) bool {
	index, indexed := workload.PodIndex(gone)
	return slices.ContainsFunc(live, func(p *corev1.Pod) bool {
		if _, volcano := taskIndex(gone); volcano {
			return p.Name == gone.Name
		}
		i, _ := workload.PodIndex(p)
		return !indexed || i == index
	})
}

// openRetained opens the log of a pod that is gone.
func (o *Options) openRetained(ctx context.Context, store *retain.Store, s source) io.ReadCloser {
	options := nodelogs.Options{Timestamps: o.Timestamps}
	if o.Tail >= 0 {
		options.Tail = &o.Tail
	}
	if o.Since > 0 {
		options.Since = time.Now().Add(-o.Since)
	}
	return openStore(ctx, store, s, options)
}

func openStore(ctx context.Context, store *retain.Store, s source, options nodelogs.Options) io.ReadCloser {
	read, write := io.Pipe()
	go func() { write.CloseWithError(store.Log(ctx, s.pod, s.container, s.previous, options, write)) }()
	return read
}

// tellEnd says how a container of a pod that is gone has ended, since nobody else can be asked.
func (o *Options) tellEnd(s source) {
	status := containerStatus(s.pod, s.container)
	if status == nil {
		return
	}
	end := workload.OwnEnd(s.pod, status)
	if s.previous {
		end = status.LastTerminationState.Terminated
	}
	if end != nil {
		o.Factory.Printf("Pod %s is gone; its container %s ended with %s\n", s.pod.Name, s.container, exitText(end))
	}
}

func exitText(t *corev1.ContainerStateTerminated) string {
	if t.Signal != 0 {
		return fmt.Sprintf("exit code %d (%s, signal %d)", t.ExitCode, t.Reason, t.Signal)
	}
	return fmt.Sprintf("exit code %d (%s)", t.ExitCode, t.Reason)
}
