// SPDX-License-Identifier: Apache-2.0

package once

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

// injector injects the faults of a soak test.
type injector struct {
	*realcluster.Cluster
	soak *soak
	t    *testing.T
	rng  *rand.Rand
}

// injectFaults injects a fault at each whole minute, when the CronJobs are due. It goes through all kinds before it repeats one.
func (s *soak) injectFaults(t *testing.T, rng *rand.Rand) {
	t.Helper()
	in := injector{Cluster: s.For(t), soak: s, t: t, rng: rng}
	faults := []struct {
		name   string
		inject func()
	}{
		{"kill", in.kill},
		{"kill", in.kill},
		{"pause", in.pause},
		{"failing writes", func() { in.failWrites(false) }},
		{"failing writes and kill", func() { in.failWrites(true) }},
		{"API server restart", in.restartAPIServer},
		{"upgrade", in.upgrade},
		{"rollback", in.rollBack},
	}
	for {
		for _, i := range rng.Perm(len(faults)) {
			if nextSecond(55).After(s.end) {
				return
			}
			sleepUntil(t, nextSecond(55))
			faults[i].inject()
			s.count("fault: " + faults[i].name)
			in.saveLogs()
		}
	}
}

// awaitBurst returns in the middle of the next minute's starts.
func (in injector) awaitBurst() {
	ctx, cancel := context.WithDeadline(in.t.Context(), nextSecond(5))
	defer cancel()
	jobs := 1 + in.rng.IntN(6)
	sleepUntil(in.t, time.Now().Add(10*time.Second).Truncate(time.Minute).Add(-200*time.Millisecond))
	if awaitJobs, err := watchJobs(ctx, in.Cluster, in.soak.namespace); err == nil {
		awaitJobs(jobs) // fewer may be due
	}
}

func (in injector) signal(pod string, process *os.Process, signal syscall.Signal) {
	in.soak.note("", "send %q to %s (%v)", signal, pod, process.Signal(signal)) // it may have exited
}

func (in injector) kill() {
	pod, leader := in.Leader()
	in.awaitBurst()
	in.signal(pod, leader, syscall.SIGKILL)
}

// pause stops the leader for less or for more than its lease.
func (in injector) pause() {
	pod, leader := in.Leader()
	in.awaitBurst()
	in.signal(pod, leader, syscall.SIGSTOP)
	sleepUntil(in.t, time.Now().Add(pick(in.rng, 6*time.Second, 25*time.Second, 35*time.Second)))
	in.signal(pod, leader, syscall.SIGCONT)
}

func (in injector) failWrites(thenKill bool) {
	const records = "cronjobs, cronjobs/status, cronjobhistories, cronjobhistories/status, backfills, backfills/status"
	resources := pick(in.rng, "cronjobs/status", records, records, "jobs, jobs/status, pods")
	pod, leader := in.Leader()
	restore := failWrites(in.Cluster, resources)
	in.soak.note("", "fail Drover's writes to %s", resources)
	sleepUntil(in.t, time.Now().Add(time.Duration(15+in.rng.IntN(15))*time.Second))
	if thenKill {
		in.signal(pod, leader, syscall.SIGKILL)
	}
	restore()
	in.soak.note("", "accept Drover's writes again")
}

func (in injector) restartAPIServer() {
	s := in.soak
	s.turn.Lock()
	defer s.turn.Unlock()
	in.awaitBurst()
	s.restarts.start(time.Now())
	s.note("", "kill the API server")
	in.Run("restart", "kube-apiserver")
	s.restarts.stop(time.Now())
	s.note("", "the API server is ready")
}

// upgrade replaces both replicas around the scheduled time.
func (in injector) upgrade() {
	in.soak.note("", "upgrade the release")
	in.Run("install", *release, fmt.Sprint("--set-string=podAnnotations.upgraded=", time.Now().Unix()))
	awaitRollout(in.t, in.Cluster)
	in.soak.note("", "the upgrade is complete")
}

// rollBack lets the previous release schedule one minute. That release cannot be fixed, so it gets no faults and few actions, and it
// starts and stops between two scheduled times.
func (in injector) rollBack() {
	s := in.soak
	setRolledBack := func(value bool) {
		s.turn.Lock()
		defer s.turn.Unlock()
		s.rolledBack = value
	}
	setRolledBack(true)
	sleepUntil(in.t, nextSecond(15))
	in.saveLogs()
	s.note("", "roll back to %s", *previous)
	in.Run("helm", "rollback", "drover", "1")
	awaitRollout(in.t, in.Cluster)
	s.note("", "the rollback is complete")
	sleepUntil(in.t, nextSecond(15))
	in.saveLogs()
	in.upgrade()
	setRolledBack(false)
}

// saveLogs keeps the logs of Drover's containers in log/drover, because the kubelet deletes all but the last two of each pod.
func (in injector) saveLogs() {
	saved := filepath.Join(in.Dir, "log", "drover")
	check(in.t, os.MkdirAll(saved, 0o755))
	logs, err := filepath.Glob(filepath.Join(in.Dir, "log", "pods", realcluster.Namespace+"_*", "*", "*.log"))
	check(in.t, err)
	for _, log := range logs {
		pod := strings.Split(filepath.Base(filepath.Dir(filepath.Dir(log))), "_")[1]
		os.Link(log, filepath.Join(saved, pod+"."+filepath.Base(log))) // fails if it is already saved
	}
}

// awaitRollout waits until the replicas of the earlier revision are gone.
func awaitRollout(t *testing.T, c *realcluster.Cluster) {
	t.Helper()
	c.Kubectl("rollout", "status", "deployment", "-n", realcluster.Namespace, "--timeout=5m")
	c.Eventually(func() error {
		pods, err := c.Client.CoreV1().Pods(realcluster.Namespace).List(t.Context(), metav1.ListOptions{})
		if err == nil && slices.ContainsFunc(pods.Items, func(p corev1.Pod) bool { return p.DeletionTimestamp != nil }) {
			err = fmt.Errorf("a replica in %s is still terminating", realcluster.Namespace)
		}
		return err
	})
}
