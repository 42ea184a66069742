// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"context"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/ptr"

	"github.com/drover-dev/drover/internal/kubeclient/partialmeta"
	"github.com/drover-dev/drover/internal/kubeclient/statuswriter"
)

// cronAPI holds the controller's API requests. Errors are those of client-go.
type cronAPI[C, J apiObject] interface {
	// CronJob reads a CronJob from the API server itself.
	CronJob(ctx context.Context, namespace, name string) (C, error)
	// StoreCronStatus writes the status and annotations of after, on condition of its resource version, and returns the new
	// version. before is the stored object.
	StoreCronStatus(ctx context.Context, before, after C) (resourceVersion string, err error)

	// Job reads a Job from the API server itself.
	Job(ctx context.Context, namespace, name string) (J, error)
	// CreateJob creates a Job and returns at least its metadata. It does not change j.
	CreateJob(ctx context.Context, j J) (J, error)
	// DeleteJobWithPods deletes a Job, with background propagation and a UID precondition.
	DeleteJobWithPods(ctx context.Context, namespace, name string, uid types.UID) error
}

// holdAPI holds the requests that keep Jobs from the built-in controllers; see package jobhold.
type holdAPI interface {
	MarkPruned(ctx context.Context, namespace, name string, uid, cronJob types.UID) error
	ReleaseJob(ctx context.Context, namespace, name string, uid types.UID) error
	StopJob(ctx context.Context, namespace, name string, uid types.UID) error
}

// cronClient is the cronAPI of batch/v1 on a real API server.
type cronClient struct {
	client kubernetes.Interface
	status *statuswriter.Writer
}

func (c cronClient) CronJob(ctx context.Context, namespace, name string) (*batchv1.CronJob, error) {
	return c.client.BatchV1().CronJobs(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (c cronClient) StoreCronStatus(ctx context.Context, before, after *batchv1.CronJob) (string, error) {
	return c.status.Write(ctx, before, after)
}

func (c cronClient) Job(ctx context.Context, namespace, name string) (*batchv1.Job, error) {
	return c.client.BatchV1().Jobs(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (c cronClient) CreateJob(ctx context.Context, j *batchv1.Job) (*batchv1.Job, error) {
	stored, err := partialmeta.Metadata(ctx, c.client.BatchV1().RESTClient().Post().Namespace(j.Namespace).Resource("jobs").Body(j))
	if err != nil {
		return nil, err
	}
	return &batchv1.Job{ObjectMeta: stored.ObjectMeta}, nil
}

func (c cronClient) DeleteJobWithPods(ctx context.Context, namespace, name string, uid types.UID) error {
	return c.client.BatchV1().Jobs(namespace).Delete(ctx, name, metav1.DeleteOptions{
		PropagationPolicy: ptr.To(metav1.DeletePropagationBackground),
		Preconditions:     &metav1.Preconditions{UID: &uid},
	})
}
