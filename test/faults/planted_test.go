// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// plantedBug is a mistake that only a fault exposes. It is planted by replacing a text that occurs once in a package. In the
// replacement, BUG is true if this bug is selected, so that one binary serves all of them.
type plantedBug struct {
	name, scenario string
	pkg            string // below internal
	old, new       string
	symptom        string // a text in the failure; "" accepts any
}

var plantedBugs = []plantedBug{
	{
		"failed-sync-is-not-retried", "jobflow-fails", "controller/reconcile",
		"l.Queue.AddRateLimited(key)", "if !BUG { l.Queue.AddRateLimited(key) }", "",
	},
	{
		"own-writes-are-forgotten", "job-retries", "controller/reconcile",
		"Newest(cached T) T {", "Newest(cached T) T { if BUG { return cached };", "",
	},
	{
		"ttl-ignores-the-cronjob", "cronjob-ttl-0", "controller/reconcile",
		"t.Recorded == nil", "BUG || t.Recorded == nil", "",
	},
	{
		"pod-names-are-not-deterministic", "job-succeeds", "controller/job",
		"created, err := s.c.api.CreatePod(", "if BUG { p.Name += fmt.Sprint(time.Now().UnixNano()) }; created, err := s.c.api.CreatePod(", "",
	},
	{
		"rejected-create-is-not-retried", "job-succeeds", "controller/job",
		"s.wake(wait, false)", "if !BUG { s.wake(wait, false) }", "",
	},
	{
		"restart-leaves-finalizers", "job-fails", "controller/job",
		"!job.IsOrphan(", "BUG || !job.IsOrphan(", "",
	},
	{
		"leftover-pods-count-as-failed", "job-success-policy", "controller/job",
		"if plan.AccountFirst {", "if plan.AccountFirst && !(BUG && len(s.job.Status.Conditions) > 0) {", "",
	},
	{
		"status-has-no-precondition", "job-succeeds", "kubeclient/statuswriter",
		"if !w.update.Load() {", `if BUG { after = after.DeepCopyObject().(Object); after.SetResourceVersion("") }; if !w.update.Load() {`, "",
	},
	{
		"volcano-status-has-no-precondition", "vcjob-succeeds", "kubeclient/volcano/client",
		"changes, err := jsonpatch.CreateMergePatch(", `if BUG { resourceVersion = "" }; changes, err := jsonpatch.CreateMergePatch(`, "",
	},
	{
		"suspension-counts-as-failure", "job-suspend-resume", "controller/job",
		"if !unchanged {", "if !unchanged && !BUG {", "",
	},
	{
		"unseen-upstream-job-counts-as-success", "cronjob-after", "core/cronjob/graph",
		"s.Ledger.Run(due, attempts); attempted {",
		`s.Ledger.Run(due, attempts); attempted {
		if BUG && run.State == record.RunRunning && len(s.jobs[due.Unix()]) == 0 { run.State = record.RunSucceeded }`,
		"exists before its upstream has succeeded",
	},
	{
		"pod-precedes-its-admission", "group-overtaken", "core/job",
		"return !stored || !o.Start.State.Admitted", "return !stored && !BUG || !o.Start.State.Admitted", "",
	},
	{
		"late-admission-is-trusted", "group-overtaken", "controller/gate",
		"if m.unadmitted && !hasPods", "if !BUG && m.unadmitted && !hasPods", "and its limit is 1",
	},
	{
		"recovered-slot-is-never-released", "group-order", "controller/gate",
		"barrier[kind] = o.GetResourceVersion()",
		`if BUG { g.with(name, func(n *namespace) { n.group(start.Of(o).Group).Hold(o.GetUID()) }) }
		barrier[kind] = o.GetResourceVersion()`,
		"WaitingForGroup",
	},
	{
		"ttl-ignores-the-dependents", "after-ttl-0", "controller/gate",
		"if !g.isRecorded(j) {", "if !BUG && !g.isRecorded(j) {", "",
	},
	{
		"dependent-run-takes-another-name", "cronjob-after", "controller/cronjob",
		"j, err := s.c.api.CreateJob(newfields.From(ctx, newfields.Spec(s.cron)), s.c.kind.jobFor(s.cron, start))",
		`j, err := s.c.api.CreateJob(newfields.From(ctx, newfields.Spec(s.cron)), s.c.kind.jobFor(s.cron, start))
		if BUG && start.Date != nil && apierrors.IsAlreadyExists(err) { start.Name = "b-again-29539441"; return s.start(ctx, start) }`,
		"ran b-again",
	},
	{
		"job-has-no-finalizer", "adopted-built-in-job-history-limit-0", "core/cronjob/spec",
		"if s.Hold {", "if s.Hold && !BUG {", "was started twice",
	},
	{
		"transport-is-not-limited", "limit-2-cronjobs", "manager",
		"rc.Wrap(requests.Wrap)", "if !BUG { rc.Wrap(requests.Wrap) }", requestLimitSymptom,
	},
}

const (
	bugVariable = "DROVER_PLANTED_BUG"
	// requestLimitSymptom is the only one that shows without a fault.
	requestLimitSymptom = "and the request limit is 2"
)

// TestPlantedBugsApply fails when a change of the product needs a change of plantedBugs.
func TestPlantedBugsApply(t *testing.T) { plantBugs(t) }

// TestPlantedBugsAreCaught checks that each bug passes the fault-free run of its scenario, and fails a run with a fault.
func TestPlantedBugsAreCaught(t *testing.T) {
	skipUnlessLong(t)
	dir, replace := t.TempDir(), map[string]string{}
	for path, text := range plantBugs(t) {
		replace[path] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		must(t, os.WriteFile(replace[path], []byte(text), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	must(t, err)
	overlayFile, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "planted.test")
	must(t, os.WriteFile(overlayFile, overlay, 0o600))
	build := exec.CommandContext(t.Context(), "go", "test", "-c", "-vet=off", "-ldflags=-s -w", "-overlay", overlayFile, "-o", binary)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building with the planted bugs: %v\n%s", err, out)
	}
	for _, bug := range plantedBugs {
		t.Run(bug.name, func(t *testing.T) {
			t.Parallel()
			explore := exec.CommandContext(t.Context(), binary, "-test.failfast", "-long", "-test.run", "^TestSingleFaults$/^"+bug.scenario+"$")
			explore.Env = append(os.Environ(), bugVariable+"="+bug.name)
			out, err := explore.CombinedOutput()
			if bug.symptom == requestLimitSymptom && err != nil && strings.Contains(string(out), bug.symptom) {
				return
			}
			caught := regexp.MustCompile(`--- FAIL: TestSingleFaults/(\S+@\d+)`).FindSubmatch(out)
			if caught == nil {
				t.Fatalf("no run with a fault failed (%v):\n%s", err, out)
			}
			if !strings.Contains(string(out), bug.symptom) {
				t.Fatalf("%s failed without %q:\n%s", caught[1], bug.symptom, out)
			}
			t.Logf("caught by %s", caught[1])
		})
	}
}

// plantBugs returns the changed and new source files by absolute path.
func plantBugs(t *testing.T) map[string]string {
	t.Helper()
	changed := map[string]string{}
	for _, bug := range plantedBugs {
		dir, err := filepath.Abs(filepath.Join("../../internal", bug.pkg))
		must(t, err)
		paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
		must(t, err)
		if !slices.ContainsFunc(scenarios(), func(s *scenario) bool { return s.name == bug.scenario }) {
			t.Fatalf("planted bug %s: there is no scenario %s", bug.name, bug.scenario)
		}
		found := 0
		for _, path := range paths {
			source, err := os.ReadFile(path)
			must(t, err)
			if strings.HasSuffix(path, "_test.go") || !strings.Contains(string(source), bug.old) {
				continue
			}
			found += strings.Count(string(source), bug.old)
			if changed[path] == "" {
				changed[path] = string(source)
			}
			changed[path] = strings.Replace(changed[path], bug.old, strings.ReplaceAll(bug.new, "BUG", fmt.Sprintf("(plantedBug == %q)", bug.name)), 1)
		}
		if found != 1 {
			t.Fatalf("planted bug %s: %q occurs %d times in %s, want once; update plantedBugs", bug.name, bug.old, found, bug.pkg)
		}
		changed[filepath.Join(dir, "planted_bug.go")] = fmt.Sprintf("package %s\nimport \"os\"\nvar plantedBug = os.Getenv(%q)\n", filepath.Base(dir), bugVariable)
	}
	return changed
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
