// SPDX-License-Identifier: Apache-2.0

package webhook

import (
	"context"
	"time"

	admissionv1 "k8s.io/api/admission/v1"

	"github.com/drover-dev/drover/internal/apis/volcano/batch"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// VCCronJobs returns the webhook for Volcano CronJobs.
func VCCronJobs() []Webhook {
	return []Webhook{{
		Name: "validatecronjob.volcano.sh", Path: "/cronjobs/validate",
		Group: batch.GroupVersion.Group, Version: batch.GroupVersion.Version, Resource: "cronjobs",
		Operations: []admissionv1.Operation{admissionv1.Create, admissionv1.Update},
		Answer: func(_ context.Context, r *admissionv1.AdmissionRequest) (Answer, error) {
			c, err := read[batch.CronJob](r.Object.Raw, "CronJob")
			if err != nil {
				return Answer{}, err
			}
			if c.Name == "" && c.GenerateName != "" { // the API server generates the name after admission
				c.Name = c.GenerateName + "xxxxx"
			}
			return Answer{Problems: spec.ValidateVolcano(c, time.LoadLocation), Warnings: annotationWarnings(c, r)}, nil
		},
	}}
}
