// SPDX-License-Identifier: Apache-2.0

// Package upgrade checks the current binaries against those of earlier releases, which it builds from git history.
package upgrade

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// The released commits.
const (
	firstRelease  = "528fb0f"
	secondRelease = "7fc41fb"
	lastRelease   = "4c8c9ba" // has every command and flag of the others
)

// binaries returns the directories of the released and the current binaries.
func binaries(t *testing.T, release string) (released, current string) {
	t.Helper()
	current = filepath.Dir(testcluster.Binary(t))
	if exec.Command("git", "cat-file", "-e", release).Run() != nil && os.Getenv("CI") == "" {
		t.Skipf("commit %s is not in this checkout: use a full git clone", release)
	}
	run(t, "../../hack/build-release.sh", release)
	return filepath.Join(current, "release-"+release), current
}

func run(t *testing.T, command ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%q: %v\n%s%s", command, err, out, &stderr)
	}
	return string(out)
}

// cluster runs commands on a data directory with the binary in bin.
type cluster struct {
	t        *testing.T
	bin, dir string
}

func (c *cluster) command(args string) []string {
	return append([]string{filepath.Join(c.bin, "drover"), "--data-dir", c.dir}, strings.Fields(args)...)
}

func (c *cluster) drover(args string) string {
	c.t.Helper()
	return run(c.t, c.command(args)...)
}

// await repeats a command until its output matches the pattern.
func (c *cluster) await(args, pattern string) {
	c.t.Helper()
	var out []byte
	if wait.PollUntilContextTimeout(c.t.Context(), 500*time.Millisecond, 3*time.Minute, true, func(context.Context) (bool, error) {
		line := c.command(args)
		out, _ = exec.Command(line[0], line[1:]...).CombinedOutput()
		return regexp.Match(pattern, out)
	}) != nil {
		c.t.Fatalf("drover %s does not print %q:\n%s", args, pattern, out)
	}
}

// apply applies a manifest of testdata whose pods mount work.
func (c *cluster) apply(file, work string) {
	c.t.Helper()
	manifest, err := os.ReadFile(filepath.Join("testdata", file))
	if err == nil {
		err = os.WriteFile(filepath.Join(work, file), []byte(strings.ReplaceAll(string(manifest), "$WORK", work)), 0o600)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	c.drover("apply -f " + filepath.Join(work, file))
}

func TestDataOfTheFirstReleaseOpensWhole(t *testing.T) {
	t.Parallel()
	upgrade(t, firstRelease, "up --detach", func(*cluster, string) {})
}

func TestDataOfTheSecondReleaseOpensWhole(t *testing.T) {
	t.Parallel()
	const up = "up --detach --port 0 --resolv-conf /dev/null"
	var released cluster
	var work, history string
	c := upgrade(t, secondRelease, up, func(c *cluster, dir string) {
		released, work = *c, dir
		c.drover("backup " + work + "/backup.tar.gz")
		c.apply("backfill.yaml", work)
		c.drover("backfill report --from 2024-12-01 --to 2024-12-02 --wait")
		c.drover("backfill report --from 2025-01-01 --to 2025-01-06")
		c.await("backfill report", "2 succeeded, 0 failed, 1 active, 2 pending")
		// Its pod must have started before the release stops, to be adopted.
		c.await("kubectl get pods -l backfill=report --field-selector=status.phase=Running -o name", "pod/report-")
		c.await("kubectl get cronjob tick -o jsonpath={.metadata.annotations}", "drover.dev/ledger")
		history = c.drover("history cronjob/tick -o json")
	})
	c.wantHistory("cronjob/tick", history)

	// The backfill continues, and the released CLI can follow it and request another.
	released.await("backfill report", "backfill 2: 5 succeeded, 0 failed, 0 active, 0 pending")
	released.drover("backfill report --from 2025-01-05 --to 2025-01-07 --wait")
	c.drover("kubectl replace -f " + work + "/backfill.yaml")
	c.await("backfill report --from 2024-12-01 --to 2024-12-02", "covered by an earlier backfill")
	c.await("kubectl get backfills --no-headers", `^report-b2-\w+ +report +Succeeded +5 .*\nreport-b3-\w+ +report +Succeeded +1 .*\n$`)
	want := "2024-12-01 2025-01-01 2025-01-02 2025-01-03 2025-01-04 2025-01-05 2025-01-06 "
	if got, _ := os.ReadFile(work + "/backfilled"); strings.ReplaceAll(string(got), "T06:00:00Z\n", " ") != want {
		t.Errorf("the backfills ran\n%swant each of %s", got, want)
	}
	c.drover("down")

	c.dir = filepath.Join(filepath.Dir(c.dir), "restored")
	c.drover("restore " + work + "/backup.tar.gz")
	c.drover(up)
	c.await("logs job/failed", "retained output")
	c.await("history cronjob/tick", `started +tick-`)
}

func TestDataOfTheLastReleaseOpensWhole(t *testing.T) {
	t.Parallel()
	var released cluster
	var work, history string
	c := upgrade(t, lastRelease, "up --detach --port 0 --resolv-conf /dev/null", func(c *cluster, dir string) {
		released, work = *c, dir
		c.apply("backfill.yaml", work)
		c.apply("step.yaml", work)
		c.drover("backfill report --dates 2024-12-01 --wait")
		// The upgrade finds both steps in the middle of a backfill: one day of the first is running, and the second waits for it.
		c.drover("backfill publish --dates 2025-01-01..2025-01-04 --with-upstream")
		c.await("backfill report", "2 succeeded, 0 failed, 1 active, 1 pending")
		c.await("backfill publish", "2 succeeded, 0 failed, 0 active, 2 pending")
		c.await("kubectl get pods -l backfill=report --field-selector=status.phase=Running -o name", "pod/report-")
		c.await("kubectl get cronjob tick -o jsonpath={.metadata.annotations}", "drover.dev/ledger")
		history = c.drover("history cronjob/tick -o json")
	})
	c.wantHistory("cronjob/tick", history)

	// The backfills continue, and the released CLI can follow them. An upstream result from before the upgrade releases a step.
	released.await("backfill publish", "4 succeeded, 0 failed, 0 active, 0 pending")
	released.drover("backfill publish --dates 2024-12-01 --wait")
	released.await("history cronjob/tick", `started +tick-`)
	c.await("backfill report --dates 2025-01-01..2025-01-04", "covered by an earlier backfill|already")
	for file, want := range map[string]string{
		"backfilled": "2024-12-01 2025-01-01 2025-01-02 2025-01-03 2025-01-04 ",
		"published":  "2025-01-01 2025-01-02 2025-01-03 2025-01-04 2024-12-01 ",
	} {
		if got, _ := os.ReadFile(filepath.Join(work, file)); strings.ReplaceAll(string(got), "T06:00:00Z\n", " ") != want {
			t.Errorf("%s:\n%swant each of %s", file, got, want)
		}
	}
}

// wantHistory checks that "history -o json" has the rows that a release printed, with all of their fields. It may add fields.
func (c *cluster) wantHistory(cronJob, released string) {
	c.t.Helper()
	var want, got []map[string]any
	current := c.drover("history " + cronJob + " -o json")
	if err := errors.Join(json.Unmarshal([]byte(released), &want), json.Unmarshal([]byte(current), &got)); err != nil {
		c.t.Fatal(err)
	}
	for i := range min(len(want), len(got)) {
		maps.DeleteFunc(got[i], func(field string, _ any) bool { return want[i][field] == nil })
	}
	if diff := cmp.Diff(want, got); diff != "" {
		c.t.Errorf("the run history (-released +current):\n%s", diff)
	}
}

// upgrade starts workloads with a release, calls prepare, and checks them after a restart with the current binary. Pods wait until
// the upgrade while the file "hold" exists in work. It returns the running cluster.
func upgrade(t *testing.T, release, up string, prepare func(c *cluster, work string)) *cluster {
	t.Helper()
	released, current := binaries(t, release)
	c, work := &cluster{t: t, bin: released, dir: filepath.Join(t.TempDir(), "data")}, t.TempDir()
	drover, await := c.drover, c.await
	if err := os.WriteFile(work+"/hold", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	drover(up)
	t.Cleanup(func() { drover("down") })
	c.apply("workloads.yaml", work)
	drover("wait job/finished --timeout 3m")
	await("logs job/running", "before")
	await("logs vcjob/gang", "before")
	// A run is overdue, so the test need not wait for one.
	drover(`kubectl patch cronjob tick --subresource=status --type=merge -p {"status":{"lastScheduleTime":"` + time.Now().Add(-90*time.Minute).UTC().Format(time.RFC3339) + `"}}`)
	await("kubectl get cronjob tick -o jsonpath={.status.lastSuccessfulTime}", `^\d`)
	drover("suspend cronjob/tick")
	tick := regexp.MustCompile(`tick-\d+`).FindString(drover("ls jobs"))
	await("history cronjob/tick", tick)
	await("ls jobs failed", "Failed:")
	drover("kubectl delete pods -l job-name=failed")
	await("logs job/failed", "retained output")

	prepare(c, work)

	const identities = `kubectl get jobs.batch,cronjobs.batch,vcjob,pods -l !drover.dev/backfill,!backfill -o jsonpath={.items[*].metadata.uid}`
	const finished = "kubectl get job finished -o json"
	uids, job := drover(identities), drover(finished)
	drover("down")

	c.bin = current
	drover(up)
	if err := os.Remove(work + "/hold"); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"job/running", "vcjob/gang"} {
		drover("wait --timeout 3m " + name)
		await("logs "+name, `before\n.*after`)
	}
	if starts, _ := os.ReadFile(work + "/starts"); string(starts) != "x\nx\n" {
		t.Errorf("the two running pods recorded the starts %q, want one each", starts)
	}
	now := drover(identities)
	for uid := range strings.FieldsSeq(uids) {
		if !strings.Contains(now, uid) {
			t.Errorf("object %s is gone", uid)
		}
	}
	if got := drover(finished); got != job {
		t.Errorf("the finished Job changed from\n%s\nto\n%s", job, got)
	}
	await("logs job/finished", "done")
	await("logs job/failed", "retained output")
	await("history cronjob/tick", tick)
	return c
}

var (
	flagLine = regexp.MustCompile(`(?m)^ +(-\w, )?(--[\w-]+)( \S+)?  +.*?( \(default (?:"[^"]*"|[^ )]+)\))?$`)
	// A section of the help: its title and its indented lines.
	helpSection = regexp.MustCompile(`(?m)^([A-Z][\w ]*):\n((?:  .*\n)+)`)
)

func TestReleasedCommandsAndFlagsStillExist(t *testing.T) {
	t.Parallel()
	released, current := binaries(t, lastRelease)
	checked := 0
	var compare func(oldBinary, newBinary string, path ...string)
	compare = func(oldBinary, newBinary string, path ...string) {
		help := func(binary string) string {
			_, usage, _ := strings.Cut(run(t, slices.Concat([]string{binary}, path, []string{"--help"})...), "Usage:")
			return usage
		}
		was, is := help(oldBinary), help(newBinary)
		flags := flagLine.FindAllStringSubmatch(is, -1)
		for _, old := range flagLine.FindAllStringSubmatch(was, -1) {
			checked++
			if !slices.ContainsFunc(flags, func(f []string) bool {
				return f[2] == old[2] && (old[1] == "" || f[1] == old[1]) && (f[4] == old[4] || f[4] != "" && strings.Contains(old[0], f[4]))
			}) {
				t.Errorf("%s %v: this flag is gone or has another default:\n%s", filepath.Base(newBinary), path, old[0])
			}
		}
		for _, name := range subcommands(was) {
			if !slices.Contains(subcommands(is), name) {
				t.Errorf("%s %v: command %s is gone", filepath.Base(newBinary), path, name)
			} else if name != "kubectl" && name != "completion" {
				compare(oldBinary, newBinary, append(slices.Clone(path), name)...)
			}
		}
	}
	link := func(dir, name string) string {
		path := filepath.Join(t.TempDir(), name)
		os.Symlink(filepath.Join(dir, "drover"), path)
		return path
	}
	for _, name := range []string{"drover", "vcctl", "vsub", "vjobs", "vqueues", "vcancel", "vsuspend", "vresume"} {
		compare(link(released, name), link(current, name))
	}
	for _, name := range []string{"drover-controller", "drover-server", "kubectl-drover"} {
		compare(filepath.Join(released, name), filepath.Join(current, name))
	}
	if checked < 200 {
		t.Errorf("only %d flags were found in the help of the release", checked)
	}
}

func subcommands(help string) (names []string) {
	for _, section := range helpSection.FindAllStringSubmatch(help, -1) {
		if !regexp.MustCompile(`Aliases|Examples|Flags|topics`).MatchString(section[1]) {
			for line := range strings.Lines(section[2]) {
				names = append(names, strings.Fields(line)[0])
			}
		}
	}
	return names
}
