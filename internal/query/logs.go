// SPDX-License-Identifier: Apache-2.0

package query

import (
	"cmp"
	"context"
	"fmt"
	"io"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"

	"github.com/drover-dev/drover/internal/archive"
	"github.com/drover-dev/drover/internal/podlogs"
	"github.com/drover-dev/drover/internal/query/workload"
)

// LogCopies returns the places that can have the logs of a pod that exists.
func (s *Source) LogCopies() podlogs.Copies {
	_, isLocal := s.Archive.(*archive.Reader)
	return podlogs.Copies{Node: podlogs.Through(s.Client), Archive: s.Archive, NodeFirst: isLocal}
}

// ArchivesAllAttempts reports whether the archive has the logs of a container's attempts before the last two, which a node deletes.
func (s *Source) ArchivesAllAttempts() bool { return s.Archive != nil && !s.LogCopies().NodeFirst }

// LogsWith writes the log of one container of a run, from the node, the archive or both. It does not follow.
func (s *Source) LogsWith(ctx context.Context, ref Ref, name string, options corev1.PodLogOptions, out io.Writer) error {
	pod, copies, err := s.findLogs(ctx, ref, name)
	if err != nil {
		return err
	}
	if options.Container == "" && len(pod.Spec.Containers) == 1 { // as in the API server
		options.Container = pod.Spec.Containers[0].Name
	}
	return copies.Read(ctx, pod, options, out)
}

// findLogs returns a live or deleted pod of a run, and the places that can have its logs.
func (s *Source) findLogs(ctx context.Context, ref Ref, name string) (*corev1.Pod, podlogs.Copies, error) {
	copies := s.LogCopies()
	w, err := s.Find(ctx, ref)
	if err != nil {
		return nil, copies, err
	}
	pod, err := s.livePod(ctx, w, name)
	if !apierrors.IsNotFound(err) {
		return pod, copies, err
	}
	copies.Node = nil
	deleted, err := s.DeletedPods(ctx, w, nil, maxAttempts)
	for _, p := range deleted {
		if p.Name == name || deletedPodName(p) == name {
			return p, copies, nil
		}
	}
	return nil, copies, cmp.Or(err, notFound("pods", name))
}

// livePod needs either the permission to get pods or the one to list them.
func (s *Source) livePod(ctx context.Context, w *Workload, name string) (*corev1.Pod, error) {
	pods := s.Client.CoreV1().Pods(w.Namespace)
	pod, err := pods.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsForbidden(err) {
		var list *corev1.PodList
		list, err = pods.List(ctx, metav1.ListOptions{FieldSelector: fields.OneTermEqualSelector("metadata.name", name).String()})
		if pod = nil; err == nil && len(list.Items) == 1 {
			pod = &list.Items[0]
		}
	}
	if err == nil && (pod == nil || !workload.Owns(w.Object, pod)) {
		return nil, notFound("pods", name)
	}
	return pod, err
}

// deletedPodName tells a deleted pod from its successors: the pods of a Volcano Job reuse their names.
func deletedPodName(p *corev1.Pod) string { return fmt.Sprintf("%s (%.8s)", p.Name, p.UID) }
