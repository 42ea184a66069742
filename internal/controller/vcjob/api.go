// SPDX-License-Identifier: Apache-2.0

package vcjob

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	schedulingv1beta1 "k8s.io/api/scheduling/v1beta1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/apis/volcano/bus"
	"github.com/drover-dev/drover/internal/apis/volcano/scheduling"
	"github.com/drover-dev/drover/internal/controller/reconcile"
	"github.com/drover-dev/drover/internal/core/vcjob"
	"github.com/drover-dev/drover/internal/kubeclient/partialmeta"
	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
)

// apiServer is the part of the API server that a Controller uses. It returns client-go's errors.
type apiServer interface {
	// Job reads a Job from the API server itself.
	Job(ctx context.Context, namespace, name string) (*batch.Job, error)
	// StoreStatus changes the status of j and returns the new resource version. It conflicts if the Job has changed.
	StoreStatus(ctx context.Context, j *batch.Job, status *batch.JobStatus) (resourceVersion string, err error)
	// NameClaims writes the claim names in j.Spec.Volumes and returns the stored Job. It conflicts if the Job has changed.
	NameClaims(ctx context.Context, j *batch.Job) (*batch.Job, error)
	// DeleteJob starts a foreground deletion. It conflicts if the Job has changed.
	DeleteJob(ctx context.Context, j *batch.Job) error
	// DeleteCommand deletes a Command by name and UID.
	DeleteCommand(ctx context.Context, c *bus.Command) error

	Pod(ctx context.Context, namespace, name string) (*corev1.Pod, error)
	CreatePod(ctx context.Context, p *corev1.Pod) (*corev1.Pod, error)
	// MarkPod annotates a pod as about to be deleted. restart is the value of vcjob.RestartKey, or "".
	MarkPod(ctx context.Context, namespace string, pod vcjob.PodKey, restart string) error
	// DeletePod deletes a pod by name and UID, with its own grace period.
	DeletePod(ctx context.Context, namespace string, pod vcjob.PodKey) error

	Group(ctx context.Context, namespace, name string) (*scheduling.PodGroup, error)
	CreateGroup(ctx context.Context, g *scheduling.PodGroup) (*scheduling.PodGroup, error)
	UpdateGroup(ctx context.Context, before, g *scheduling.PodGroup) (*scheduling.PodGroup, error)
	DeleteGroup(ctx context.Context, g *scheduling.PodGroup) error

	// Native, CreateNative and ResizeNative access Kubernetes PodGroups. ResizeNative writes minCount, and conflicts if g has changed.
	Native(ctx context.Context, namespace, name string) (*schedulingv1beta1.PodGroup, error)
	CreateNative(ctx context.Context, g *schedulingv1beta1.PodGroup) (*schedulingv1beta1.PodGroup, error)
	ResizeNative(ctx context.Context, g *schedulingv1beta1.PodGroup) (*schedulingv1beta1.PodGroup, error)

	// Get, Create, Update and Delete access claims, ConfigMaps, Services, Secrets and NetworkPolicies.
	Get(ctx context.Context, like metav1.Object) (metav1.Object, error)
	Create(ctx context.Context, o metav1.Object) error
	Update(ctx context.Context, o metav1.Object) error
	Delete(ctx context.Context, o metav1.Object, uid types.UID) error
}

// apiClient implements apiServer with client-go.
type apiClient struct {
	kube kubernetes.Interface
	vc   *client.Client
}

func (c apiClient) Job(ctx context.Context, namespace, name string) (*batch.Job, error) {
	return c.vc.Jobs(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (c apiClient) StoreStatus(ctx context.Context, j *batch.Job, status *batch.JobStatus) (string, error) {
	return c.vc.PatchJobStatus(ctx, j, status)
}

func (c apiClient) NameClaims(ctx context.Context, j *batch.Job) (*batch.Job, error) {
	patch, err := claimNames(j)
	if err != nil {
		return nil, err
	}
	return c.vc.Jobs(j.Namespace).Patch(ctx, j.Name, types.JSONPatchType, patch, metav1.PatchOptions{})
}

// claimNames returns a JSON patch for the claim names in j.Spec.Volumes. It replaces the resource version instead of testing it, so
// that a concurrent change yields a conflict rather than an invalid request.
func claimNames(j *batch.Job) ([]byte, error) {
	type operation struct {
		Op    string `json:"op"`
		Path  string `json:"path"`
		Value string `json:"value"`
	}
	patch := []operation{{"replace", "/metadata/resourceVersion", j.ResourceVersion}}
	for i := range j.Spec.Volumes {
		if name := j.Spec.Volumes[i].VolumeClaimName; name != "" {
			patch = append(patch, operation{"add", fmt.Sprintf("/spec/volumes/%d/volumeClaimName", i), name})
		}
	}
	body, err := json.Marshal(patch)
	if err != nil {
		return nil, fmt.Errorf("encoding the claim names: %w", err)
	}
	return body, nil
}

func (c apiClient) DeleteJob(ctx context.Context, j *batch.Job) error {
	return c.vc.Jobs(j.Namespace).Delete(ctx, j.Name, reconcile.DeleteIfUnchanged(j))
}

func (c apiClient) DeleteCommand(ctx context.Context, cmd *bus.Command) error {
	return c.vc.Commands(cmd.Namespace).Delete(ctx, cmd.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &cmd.UID}})
}

func (c apiClient) Pod(ctx context.Context, namespace, name string) (*corev1.Pod, error) {
	return c.kube.CoreV1().Pods(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (c apiClient) CreatePod(ctx context.Context, p *corev1.Pod) (*corev1.Pod, error) {
	stored, err := partialmeta.Metadata(ctx, c.kube.CoreV1().RESTClient().Post().Namespace(p.Namespace).Resource("pods").Body(p))
	if err != nil {
		return nil, err
	}
	stored.ManagedFields = nil
	return &corev1.Pod{
		ObjectMeta: stored.ObjectMeta, Spec: corev1.PodSpec{SchedulingGroup: p.Spec.SchedulingGroup}, Status: corev1.PodStatus{Phase: corev1.PodPending},
	}, nil
}

func (c apiClient) MarkPod(ctx context.Context, namespace string, pod vcjob.PodKey, restart string) error {
	annotations := map[string]string{batch.OutOfSyncKey: "true"}
	if restart != "" {
		annotations[vcjob.RestartKey] = restart
	}
	body, err := json.Marshal(map[string]any{"metadata": map[string]any{"uid": pod.UID, "annotations": annotations}})
	if err != nil {
		return fmt.Errorf("encoding the deletion mark of pod %q: %w", pod.Name, err)
	}
	return c.kube.CoreV1().RESTClient().Patch(types.StrategicMergePatchType).Namespace(namespace).Resource("pods").Name(pod.Name).
		SetHeader("Accept", partialmeta.OnlyMetadata).Body(body).Do(ctx).Error()
}

func (c apiClient) DeletePod(ctx context.Context, namespace string, pod vcjob.PodKey) error {
	return c.kube.CoreV1().Pods(namespace).Delete(ctx, pod.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &pod.UID}})
}

func (c apiClient) Group(ctx context.Context, namespace, name string) (*scheduling.PodGroup, error) {
	return c.vc.PodGroups(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (c apiClient) CreateGroup(ctx context.Context, g *scheduling.PodGroup) (*scheduling.PodGroup, error) {
	return c.vc.CreatePodGroup(ctx, g)
}

func (c apiClient) UpdateGroup(ctx context.Context, before, g *scheduling.PodGroup) (*scheduling.PodGroup, error) {
	return c.vc.PodGroups(g.Namespace).PatchChanges(ctx, before, g)
}

func (c apiClient) DeleteGroup(ctx context.Context, g *scheduling.PodGroup) error {
	return c.vc.PodGroups(g.Namespace).Delete(ctx, g.Name, metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &g.UID}})
}

func (c apiClient) Native(ctx context.Context, namespace, name string) (*schedulingv1beta1.PodGroup, error) {
	return c.kube.SchedulingV1beta1().PodGroups(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (c apiClient) CreateNative(ctx context.Context, g *schedulingv1beta1.PodGroup) (*schedulingv1beta1.PodGroup, error) {
	return c.kube.SchedulingV1beta1().PodGroups(g.Namespace).Create(ctx, g, metav1.CreateOptions{})
}

func (c apiClient) ResizeNative(ctx context.Context, g *schedulingv1beta1.PodGroup) (*schedulingv1beta1.PodGroup, error) {
	patch, err := reconcile.PatchOf(g, map[string]any{"schedulingPolicy": g.Spec.SchedulingPolicy})
	if err != nil {
		return nil, fmt.Errorf("encoding the size of PodGroup %q: %w", g.Name, err)
	}
	return c.kube.SchedulingV1beta1().PodGroups(g.Namespace).Patch(ctx, g.Name, types.MergePatchType, patch, metav1.PatchOptions{})
}

// Each type of claim or plugin object has its own typed client.

func (c apiClient) Get(ctx context.Context, like metav1.Object) (metav1.Object, error) {
	namespace, name := like.GetNamespace(), like.GetName()
	switch like.(type) {
	case *corev1.PersistentVolumeClaim:
		return c.kube.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	case *corev1.ConfigMap:
		return c.kube.CoreV1().ConfigMaps(namespace).Get(ctx, name, metav1.GetOptions{})
	case *corev1.Service:
		return c.kube.CoreV1().Services(namespace).Get(ctx, name, metav1.GetOptions{})
	case *corev1.Secret:
		return c.kube.CoreV1().Secrets(namespace).Get(ctx, name, metav1.GetOptions{})
	case *networkingv1.NetworkPolicy:
		return c.kube.NetworkingV1().NetworkPolicies(namespace).Get(ctx, name, metav1.GetOptions{})
	}
	return nil, unsupportedType(like)
}

func unsupportedType(o metav1.Object) error { return fmt.Errorf("unsupported object type %T", o) }

func (c apiClient) Create(ctx context.Context, o metav1.Object) (err error) {
	namespace := o.GetNamespace()
	switch o := o.(type) {
	case *corev1.PersistentVolumeClaim:
		_, err = c.kube.CoreV1().PersistentVolumeClaims(namespace).Create(ctx, o, metav1.CreateOptions{})
	case *corev1.ConfigMap:
		_, err = c.kube.CoreV1().ConfigMaps(namespace).Create(ctx, o, metav1.CreateOptions{})
	case *corev1.Service:
		_, err = c.kube.CoreV1().Services(namespace).Create(ctx, o, metav1.CreateOptions{})
	case *corev1.Secret:
		_, err = c.kube.CoreV1().Secrets(namespace).Create(ctx, o, metav1.CreateOptions{})
	case *networkingv1.NetworkPolicy:
		_, err = c.kube.NetworkingV1().NetworkPolicies(namespace).Create(ctx, o, metav1.CreateOptions{})
	default:
		err = unsupportedType(o)
	}
	return err
}

// Update replaces the data of a ConfigMap or Secret. It edits the stored JSON, so that fields unknown to client-go are preserved; a
// patch would do the same, but the released RBAC roles only allow updates.
func (c apiClient) Update(ctx context.Context, o metav1.Object) error {
	var plural string
	var data any
	switch o := o.(type) {
	case *corev1.ConfigMap:
		plural, data = "configmaps", o.Data
	case *corev1.Secret:
		plural, data = "secrets", o.Data
	default:
		return unsupportedType(o)
	}
	request := func(verb string) *rest.Request {
		return c.kube.CoreV1().RESTClient().Verb(verb).Namespace(o.GetNamespace()).Resource(plural).Name(o.GetName()).
			SetHeader("Accept", runtime.ContentTypeJSON).SetHeader("Content-Type", runtime.ContentTypeJSON)
	}
	body, err := request(http.MethodGet).DoRaw(ctx)
	if err != nil {
		return err
	}
	var stored unstructured.Unstructured
	if err := stored.UnmarshalJSON(body); err != nil {
		return fmt.Errorf("decoding the stored object: %w", err)
	}
	stored.SetResourceVersion(o.GetResourceVersion())
	stored.Object["data"] = data
	if body, err = stored.MarshalJSON(); err != nil {
		return fmt.Errorf("encoding the object: %w", err)
	}
	return request(http.MethodPut).Body(body).Do(ctx).Error()
}

func (c apiClient) Delete(ctx context.Context, o metav1.Object, uid types.UID) error {
	namespace, name := o.GetNamespace(), o.GetName()
	only := metav1.DeleteOptions{Preconditions: &metav1.Preconditions{UID: &uid}, PropagationPolicy: ptr.To(metav1.DeletePropagationBackground)}
	switch o.(type) {
	case *corev1.ConfigMap:
		return c.kube.CoreV1().ConfigMaps(namespace).Delete(ctx, name, only)
	case *corev1.Service:
		return c.kube.CoreV1().Services(namespace).Delete(ctx, name, only)
	case *corev1.Secret:
		return c.kube.CoreV1().Secrets(namespace).Delete(ctx, name, only)
	case *networkingv1.NetworkPolicy:
		return c.kube.NetworkingV1().NetworkPolicies(namespace).Delete(ctx, name, only)
	}
	return unsupportedType(o)
}
