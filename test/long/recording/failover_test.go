// SPDX-License-Identifier: Apache-2.0

package recording

import (
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/archive/postgres"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
	"github.com/drover-dev/drover/internal/testutil/testpostgres"
)

func TestFailoverToALaggingStandbyLosesNoRun(t *testing.T) {
	c, primary := startCluster(t), testpostgres.Start(t)
	standby := primary.StartStandby(t)
	url := "postgres://drover@/postgres?host=" + standby.Host() + "," + primary.Host()
	store, err := postgres.New(url)
	must(t, err)
	db := database{store, []string{"--data-dir", t.TempDir(), "--database-url", url}}
	first, second := startServer(t, c, db), startServer(t, c, db)
	createJob(t, c.Client(), 0, 5)
	awaitRecorded(t, c, db, 1) // although the standby comes first in the URL, and grants advisory locks
	standby.Exec(t, `DO $$ BEGIN
		WHILE to_regclass('logs') IS NULL LOOP PERFORM pg_sleep(0.1); END LOOP;
		WHILE NOT EXISTS (SELECT 1 FROM logs WHERE state = 0) LOOP PERFORM pg_sleep(0.1); END LOOP;
	END $$`)

	standby.Stop()
	createJob(t, c.Client(), 1, 5) // only the primary has it, so its log is lost with the primary
	awaitRecorded(t, c, db, 2)
	primary.Stop()
	must(t, standby.Start())
	createJob(t, c.Client(), 2, 5) // only the recorder's memory has its log
	awaitNoJobs(t, c)
	for _, s := range []*server{first, second} {
		if err := s.get("", "/healthz", nil); err == nil || strings.Contains(err.Error(), standby.Host()) {
			t.Errorf("the health of a replica without a primary: %v", err)
		}
	}
	standby.Exec(t, "SELECT pg_promote()")
	if lost := awaitRecorded(t, c, db, 3); lost != 1 {
		t.Errorf("%d logs are marked as lost, want 1", lost)
	}
}

func awaitNoJobs(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	await(t, func() string {
		jobs, err := c.Client().BatchV1().Jobs("default").List(t.Context(), metav1.ListOptions{})
		must(t, err)
		pods, err := c.Client().CoreV1().Pods("default").List(t.Context(), metav1.ListOptions{})
		if must(t, err); len(jobs.Items)+len(pods.Items) > 0 {
			return "Jobs or pods are left"
		}
		return ""
	})
}
