// SPDX-License-Identifier: Apache-2.0

package podgroup

import (
	"context"
	"encoding/json"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/kubeclient/partialmeta"
	"github.com/drover-dev/drover/internal/kubeclient/podowner"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

// api is the controller's requests.
type api interface {
	Pod(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	OwnerAnnotations(ctx context.Context, p *corev1.Pod) (map[string]string, error)
	CreateGroup(ctx context.Context, g *scheduling.PodGroup) (*scheduling.PodGroup, error)
	// PatchGroup sends only the difference, so fields that Drover does not know are kept.
	PatchGroup(ctx context.Context, before, after *scheduling.PodGroup) (*scheduling.PodGroup, error)
	DeleteGroup(ctx context.Context, g *scheduling.PodGroup) error
	// Join annotates p with the name of its PodGroup.
	Join(ctx context.Context, p *corev1.Pod, group string) error
}

type apiClient struct {
	kube kubernetes.Interface
	vc   *client.Client
}

func (c apiClient) Pod(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
	return c.kube.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (c apiClient) OwnerAnnotations(ctx context.Context, p *corev1.Pod) (map[string]string, error) {
	return podowner.Annotations(ctx, c.kube, p)
}

func (c apiClient) CreateGroup(ctx context.Context, g *scheduling.PodGroup) (*scheduling.PodGroup, error) {
	return c.vc.CreatePodGroup(ctx, g)
}

func (c apiClient) PatchGroup(ctx context.Context, before, after *scheduling.PodGroup) (*scheduling.PodGroup, error) {
	return c.vc.PodGroups(before.Namespace).PatchChanges(ctx, before, after)
}

func (c apiClient) DeleteGroup(ctx context.Context, g *scheduling.PodGroup) error {
	return c.vc.PodGroups(g.Namespace).Delete(ctx, g.Name, *metav1.NewPreconditionDeleteOptions(string(g.UID)))
}

func (c apiClient) Join(ctx context.Context, p *corev1.Pod, group string) error {
	body, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": p.UID, "annotations": map[string]string{batch.GroupNameKey: group}}})
	if err != nil {
		return err
	}
	return c.kube.CoreV1().RESTClient().Patch(types.StrategicMergePatchType).Namespace(p.Namespace).Resource("pods").Name(p.Name).
		SetHeader("Accept", partialmeta.OnlyMetadata).Body(body).Do(ctx).Error()
}
