// SPDX-License-Identifier: Apache-2.0

// Package podowner reads the gang annotations that a pod inherits from its controller.
package podowner

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// Annotations returns the annotations of the ReplicaSet, DaemonSet, StatefulSet or Job that controls p. It returns nil for any
// other controller, and for one that no longer exists.
func Annotations(ctx context.Context, kube kubernetes.Interface, p *corev1.Pod) (map[string]string, error) {
	ref := metav1.GetControllerOfNoCopy(p)
	if ref == nil {
		return nil, nil
	}
	var owner metav1.Object
	var err error
	switch ref.APIVersion + "/" + ref.Kind {
	case "apps/v1/ReplicaSet":
		owner, err = kube.AppsV1().ReplicaSets(p.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	case "apps/v1/DaemonSet":
		owner, err = kube.AppsV1().DaemonSets(p.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	case "apps/v1/StatefulSet":
		owner, err = kube.AppsV1().StatefulSets(p.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	case "batch/v1/Job":
		owner, err = kube.BatchV1().Jobs(p.Namespace).Get(ctx, ref.Name, metav1.GetOptions{})
	default:
		return nil, nil
	}
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s %q: %w", ref.Kind, ref.Name, err)
	}
	return owner.GetAnnotations(), nil
}
