// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
)

// PatchChanges writes the difference between before, a stored version of an object, and after, and returns the result. It fails with a
// conflict if the object has changed since before.
//
// Unlike an update, it preserves managedFields and the fields that Drover's types do not know, except inside a list that changes.
func (k *Kind[T, L]) PatchChanges(ctx context.Context, before, after T, subresources ...string) (stored T, err error) {
	patch, err := mergePatch(before, after, before.GetResourceVersion())
	if err != nil {
		return stored, err
	}
	return k.Patch(ctx, before.GetName(), types.MergePatchType, patch, metav1.PatchOptions{FieldValidation: metav1.FieldValidationIgnore}, subresources...)
}

// PatchJobStatus changes the status of j, a stored version of a Job, and returns the new resource version. It behaves like
// PatchChanges, but does not encode or decode the pod templates.
func (c *Client) PatchJobStatus(ctx context.Context, j *batch.Job, status *batch.JobStatus) (resourceVersion string, err error) {
	patch, err := mergePatch(map[string]any{"status": &j.Status}, map[string]any{"status": status}, j.ResourceVersion)
	if err != nil {
		return "", err
	}
	stored, err := write(ctx, c.batch.Patch(types.MergePatchType).Namespace(j.Namespace).Resource("jobs").Name(j.Name).SubResource("status"), patch)
	if err != nil {
		return "", err
	}
	return stored.ResourceVersion, nil
}

// mergePatch returns the JSON merge patch from before to after, with resourceVersion as its precondition.
func mergePatch(before, after any, resourceVersion string) ([]byte, error) {
	from, fromErr := json.Marshal(before)
	to, toErr := json.Marshal(after)
	if err := errors.Join(fromErr, toErr); err != nil {
		return nil, fmt.Errorf("encoding the object: %w", err)
	}
	changes, err := jsonpatch.CreateMergePatch(from, to)
	if err != nil {
		return nil, fmt.Errorf("computing the patch: %w", err)
	}
	return jsonpatch.MergeMergePatches(changes, fmt.Appendf(nil, `{"metadata":{"resourceVersion":%q}}`, resourceVersion))
}
