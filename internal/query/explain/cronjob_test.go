// SPDX-License-Identifier: Apache-2.0

package explain_test

import (
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/cli/clitest"
	"github.com/drover-dev/drover/internal/core/cronjob"
	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/query/explain"
	"github.com/drover-dev/drover/internal/query/workload"
)

func TestCronJob(t *testing.T) {
	for name, option := range map[string]clitest.CronJobOption{
		"cronjob-drover": clitest.Ledger(
			record.Tick{Due: clitest.Epoch.Add(time.Hour), Outcome: record.Started},
			record.Tick{Due: clitest.Epoch.Add(2 * time.Hour), Outcome: record.FailedStart, Detail: "exceeded quota"},
		),
		"cronjob-built-in": func(c *batchv1.CronJob) {
			l := record.Ledger{Until: clitest.Epoch, BuiltIn: true, Key: cronjob.Read(spec.FromBatch(c), time.LoadLocation, time.UTC).Key}
			c.Annotations = map[string]string{spec.LedgerAnnotation: l.Encode(c.UID), spec.AnnotationSpread: "5m"}
		},
		"cronjob-unconfirmed": func(c *batchv1.CronJob) {
			c.Spec.Suspend, c.Annotations = new(true), map[string]string{spec.AnnotationScheduledBy: "drover"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			now := clitest.Epoch.Add(150 * time.Minute)
			cron := clitest.CronJob("c", "0 * * * *", clitest.LastScheduled(time.Hour), option)
			client, _ := clitest.New(cron, clitest.DueAt(cron, time.Hour, clitest.Failed(61*time.Minute)), &corev1.Event{
				ObjectMeta: metav1.ObjectMeta{Namespace: clitest.Namespace, Name: "e"},
				Type:       corev1.EventTypeWarning, Reason: "FailedCreate", Message: "exceeded quota", LastTimestamp: metav1.NewTime(now),
			}).Kubernetes()
			got, err := explain.CronJob(t.Context(), client, clitest.Namespace, workload.Ref{Kind: workload.Lookup("cronjob"), Name: "c"}, nil, now)
			if err != nil {
				t.Fatal(err)
			}
			clitest.Golden(t, name, got)
		})
	}
}
