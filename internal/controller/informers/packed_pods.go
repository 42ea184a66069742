// SPDX-License-Identifier: Apache-2.0

package informers

import (
	"strings"
	"unique"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/core/run"
)

// packedPod is the cached form of a pod that belongs to no Job or PodGroup. Such pods are most of a cluster's, and an empty
// corev1.Pod already takes more than a kilobyte. They cannot be left out: a Job may adopt them, and gang admission counts them.
type packedPod struct {
	namespace, node string // interned
	identity        string // "name/uid/resourceVersion", in one allocation
	created         int64
	resources       *corev1.ResourceRequirements // interned, and compared by address
	rest            unique.Handle[string]        // the other fields as protobuf; equal for replicas
}

// GetObjectMeta implements metav1.ObjectMetaAccessor, through which the informer reads keys and resource versions.
func (p *packedPod) GetObjectMeta() metav1.Object {
	return p.identify(&metav1.ObjectMeta{Namespace: p.namespace})
}

func (p *packedPod) identify(m *metav1.ObjectMeta) *metav1.ObjectMeta {
	name, rest, _ := strings.Cut(p.identity, "/")
	uid, version, _ := strings.Cut(rest, "/")
	m.Name, m.UID, m.ResourceVersion = name, types.UID(uid), version
	return m
}

// packPod returns the cached form of a transformed pod.
func packPod(p *corev1.Pod) (any, error) {
	if p.Annotations[batch.GroupNameKey] != "" || job.IsTracked(p) {
		return p, nil
	}
	if run.OwnerOf(p).IsJob() {
		return p, nil
	}
	rest := corev1.Pod{ObjectMeta: p.ObjectMeta, Spec: p.Spec, Status: corev1.PodStatus{Phase: p.Status.Phase}} // adoption returns the whole status
	rest.Name, rest.UID, rest.ResourceVersion, rest.CreationTimestamp, rest.Spec.NodeName, rest.Spec.Resources = "", "", "", metav1.Time{}, "", nil
	encoded, err := rest.Marshal()
	return &packedPod{
		namespace: p.Namespace, identity: p.Name + "/" + string(p.UID) + "/" + p.ResourceVersion, node: p.Spec.NodeName,
		created: p.CreationTimestamp.Unix(), resources: p.Spec.Resources, rest: unique.Make(string(encoded)),
	}, err
}

func (p *packedPod) unpack() any {
	pod := &corev1.Pod{}
	_ = pod.Unmarshal([]byte(p.rest.Value())) // packPod has encoded it
	p.identify(&pod.ObjectMeta).CreationTimestamp = metav1.Unix(p.created, 0)
	pod.Spec.NodeName, pod.Spec.Resources = p.node, p.resources
	return pod
}
