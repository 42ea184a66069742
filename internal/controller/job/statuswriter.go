// SPDX-License-Identifier: Apache-2.0

package job

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/jsonmergepatch"
	utilversion "k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/rest"
	baseversion "k8s.io/component-base/version"

	"github.com/drover-dev/drover/internal/kubeclient/partialmeta"
)

// versionCheckPeriod is how often the API server is checked for an upgrade.
const versionCheckPeriod = time.Minute

// statusWriter writes Job statuses. A protobuf update is cheapest, but it would drop status and metadata fields that
// are missing from our Go types. So it sends a merge patch unless the API server is known to be no newer than those.
type statusWriter struct {
	client rest.Interface
	update atomic.Bool
}

// StoreStatus implements jobAPI.
func (w *statusWriter) StoreStatus(ctx context.Context, j *batchv1.Job, before *batchv1.JobStatus) (string, error) {
	if !w.update.Load() {
		patch, err := statusPatch(j, before)
		if err != nil {
			return "", fmt.Errorf("encoding the status patch: %w", err)
		}
		stored, err := sendStatus(ctx, j, w.client.Patch(types.MergePatchType).Body(patch))
		if !apierrors.IsForbidden(err) { // roles of earlier releases allow only update
			return stored, err
		}
	}
	// The whole object is sent, as upstream does: field management and mutating webhooks treat omitted fields as removed.
	return sendStatus(ctx, j, w.client.Put().Body(j))
}

func sendStatus(ctx context.Context, j *batchv1.Job, r *rest.Request) (string, error) {
	stored, err := partialmeta.Metadata(ctx, r.Namespace(j.Namespace).Resource("jobs").Name(j.Name).SubResource("status"))
	if err != nil {
		return "", err
	}
	return stored.ResourceVersion, nil
}

// statusPatch returns the changes from before to j.Status, with j's resource version as a precondition.
func statusPatch(j *batchv1.Job, before *batchv1.JobStatus) ([]byte, error) {
	from, errFrom := json.Marshal(batchv1.Job{Status: *before})
	to, errTo := json.Marshal(batchv1.Job{ObjectMeta: metav1.ObjectMeta{ResourceVersion: j.ResourceVersion}, Status: j.Status})
	if err := errors.Join(errFrom, errTo); err != nil {
		return nil, err
	}
	return jsonmergepatch.CreateThreeWayJSONMergePatch(from, to, from)
}

// watchServerVersion keeps the choice between update and patch current until ctx is canceled.
func (w *statusWriter) watchServerVersion(ctx context.Context) {
	wait.UntilWithContext(ctx, w.checkServerVersion, versionCheckPeriod)
}

// checkServerVersion keeps the previous choice if the version cannot be read.
func (w *statusWriter) checkServerVersion(ctx context.Context) {
	body, err := w.client.Get().AbsPath("/version").SetHeader("Accept", "application/json").Timeout(versionCheckPeriod).DoRaw(ctx)
	var info version.Info
	if err != nil || json.Unmarshal(body, &info) != nil {
		return
	}
	if server, err := utilversion.ParseMajorMinor(info.GitVersion); err == nil {
		w.update.Store(!server.GreaterThan(utilversion.MustParseMajorMinor(baseversion.DefaultKubeBinaryVersion)))
	}
}
