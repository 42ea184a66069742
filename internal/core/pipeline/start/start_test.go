// SPDX-License-Identifier: Apache-2.0

package start

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/run"
)

var t0 = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// object returns a Job that was created at that second. A setting is an annotation such as "after=job/a", the type of a true condition,
// or the reason of a wait.
func object(name string, created int, settings ...string) *batchv1.Job {
	j := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{
		Name: name, UID: types.UID("uid-" + name), CreationTimestamp: metav1.NewTime(t0.Add(time.Duration(created) * time.Second)),
	}}
	for _, s := range settings {
		c := batchv1.JobCondition{Type: batchv1.JobConditionType(s), Status: corev1.ConditionTrue}
		if key, value, ok := strings.Cut(s, "="); ok {
			metav1.SetMetaDataAnnotation(&j.ObjectMeta, "drover.dev/"+key, value)
			continue
		} else if run.IsWait(s) {
			c = batchv1.JobCondition{Type: run.AdmittedCondition, Status: corev1.ConditionFalse, Reason: s, Message: "waiting"}
		}
		j.Status.Conditions = append(j.Status.Conditions, c)
	}
	return j
}

func job(name string, created int, settings ...string) *Job {
	return Of(object(name, created, settings...))
}

const admitted = string(run.AdmittedCondition)

func TestAwait(t *testing.T) {
	for name, tc := range map[string]struct {
		settings []string
		others   jobList
		want     string
	}{
		"an upstream has succeeded": {[]string{"after=job/a"}, jobList{job("a", 0, "Complete")}, "ready map[job/a:uid-a]"},
		"one of two is recorded": {
			[]string{"after=job/a,job/b"},
			jobList{job("a", 0, "Complete"), job("b", 0)},
			"WaitingForDependency: waiting for job/b map[job/a:uid-a]",
		},
		"a recorded upstream is gone": {[]string{"after=job/a", `start-state={"uid":"uid-j","met":{"job/a":"x"}}`}, nil, "ready map[job/a:x]"},
		"a copied state does not count": {
			[]string{"after=job/a", `start-state={"uid":"other","met":{"job/a":"x"},"started":true}`},
			nil,
			"WaitingForDependency: waiting for job/a, which does not exist map[]",
		},
		"the timeout spares a running upstream": {
			[]string{"after=job/a", "after-timeout=1s"}, jobList{job("a", 0)}, "WaitingForDependency: waiting for job/a map[]",
		},
		"any retry that succeeded counts": {
			[]string{"after=job/a"},
			jobList{job("a", 0, "Failed"), job("r1", 1, "retry-of=a", "Failed"), job("r2", 2, "retry-of=r1", "Complete"), job("r3", 3, "retry-of=a")},
			"ready map[job/a:uid-r2]",
		},
		"the retry of a predecessor does not count": {
			[]string{"after=job/a"},
			jobList{job("a", 5, "Failed"), job("r", 1, "retry-of=a", "Complete")},
			"DependencyFailed: upstream job/a has failed map[]",
		},
		"a failure precedes a wait": {
			[]string{"after=job/b,job/a"},
			jobList{job("a", 0, "Failed", "retry-of=r"), job("r", 0, "retry-of=a", "Failed")},
			"DependencyFailed: upstream job/a (retried as r) has failed map[]",
		},
		"its time has come": {[]string{"not-before=2026-03-01T14:00:00+01:00"}, nil, "ready map[]"},
		"its time is a second away": {
			[]string{"after=job/a", "not-before=2026-03-01T13:00:01Z"},
			jobList{job("a", 0, "Complete")},
			"WaitingForTime: waiting until 2026-03-01T13:00:01Z map[job/a:uid-a]",
		},
		"itself": {[]string{"after=job/j"}, nil, "DependencyCycle: the upstreams form a cycle: job/j -> job/j map[]"},
	} {
		t.Run(name, func(t *testing.T) {
			j := job("j", 0, tc.settings...)
			d, ready := Await(j, append(tc.others, j), t0.Add(time.Hour))
			got := fmt.Sprintf("%s: %s %v", d.Reason, d.Message, d.State.Met)
			if ready {
				got = fmt.Sprint("ready ", d.State.Met)
			}
			if got != tc.want {
				t.Errorf("got  %s\nwant %s", got, tc.want)
			}
		})
	}
}

func TestInvalidConditionsHoldTheJob(t *testing.T) {
	misplaced := object("j", 0)
	misplaced.Spec.Template.Annotations = map[string]string{"drover.dev/after": "job/a"}
	for want, o := range map[string]*batchv1.Job{
		"is empty":                        object("j", 0, "after="),
		"cannot be an upstream here":      object("j", 0, "after=cronjob/a"),
		`"10" is not a duration`:          object("j", 0, "after=job/a", "after-timeout=10"),
		"needs drover.dev/after":          object("j", 0, "after-timeout=1m"),
		"needs drover.dev/group":          object("j", 0, "group-limit=1"),
		"is not the name of one group":    object("j", 0, "group=a,b"),
		`"1.5" is not a whole number`:     object("j", 0, "group=a", "group-limit=1.5"),
		"drover.dev/afer looks like":      object("j", 0, "afer=job/a"),
		"drover.dev/after2 looks like":    object("j", 0, "after=job/a", "after2=job/b"),
		"drover.dev/Gorup looks like":     object("j", 0, "Gorup=a"),
		"the metadata of the CronJob":     object("j", 0, "skip-dates=05-01"),
		"is not a time with an offset":    object("j", 0, "not-before=2026-01-01 02:00"),
		"drover.dev/notBefore looks like": object("j", 0, "notBefore=2030-01-01T00:00:00Z"),
		"is on the pod template":          misplaced,
	} {
		d, ready := Await(Of(o), jobList{job("a", 0, "Complete")}, t0)
		if !Applies(o) || ready || d.Failed || d.Reason != run.ReasonInvalidCondition || !strings.Contains(d.Message, want) {
			t.Errorf("%v: ready is %t with %+v, want the problem %q", o.Annotations, ready, d, want)
		}
	}
}

func TestOtherUnknownKeysHoldNothing(t *testing.T) {
	o := object("j", 0, "backof=base=1s", "notify-after=1h", "filter=a", "group-name=a")
	o.Annotations["example.com/after"] = "job/a"
	if Applies(o) {
		t.Errorf("%v count as start conditions", o.Annotations)
	}
}

func TestLineAdmitsByAgeUpToTheSmallestLimit(t *testing.T) {
	ns := jobList{
		job("finished", 0, "group=g", "Complete", admitted), job("holder", 0, "group=g", "group-limit=9", admitted),
		job("blocked", 1, "group=g", "group-limit=9", "after=job/none"), job("d", 3, "group=g", "group-limit=3"),
		job("c", 3, "group=g", "group-limit=9"), job("e", 2, "group=g", "group-limit=9"),
	}
	var got []string
	for _, j := range NewLine(ns, func(j *Job, now time.Time) (Decision, bool) { return Await(j, ns, now) }).Next(t0) {
		got = append(got, j.Name)
	}
	if diff := cmp.Diff([]string{"e", "c"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestHolderKeepsItsSlotWhenItsAnnotationChanges(t *testing.T) {
	if j := job("j", 0, "group=new", `start-state={"uid":"uid-j","group":"old"}`, admitted); !j.Holds || j.Group != "old" {
		t.Errorf("Holds is %t in group %q", j.Holds, j.Group)
	}
}

func TestCausesReachTheFirstCause(t *testing.T) {
	ns := jobList{
		job("load", 0, "after=job/migrate", run.ReasonWaitingForDependency), job("migrate", 2, "group=db", run.ReasonWaitingForGroup),
		job("earlier", 1, "group=db", run.ReasonWaitingForGroup), job("backup", 0, "group=db", admitted),
	}
	want := []string{"job/load is waiting", "job/migrate is waiting for a slot in group db (limit 1), held by job/backup; it is number 2 in line"}
	if diff := cmp.Diff(want, Causes(ns[0], ns)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestRepeatWaitsOnlyForUnmetUpstreams(t *testing.T) {
	for state, want := range map[string]map[string]string{
		`{"uid":"uid-j","met":{"job/a":"x"}}`: {"drover.dev/after": "job/b:finished", "drover.dev/after-timeout": "1m", "drover.dev/group": "g"},
		`{"uid":"uid-j","started":true}`:      {"drover.dev/group": "g"},
	} {
		old := object("j", 0, "after=job/a,job/b:finished", "after-timeout=1m", "group=g", "start-state="+state)
		got := maps.Clone(old.Annotations)
		ForRepeat(old, got)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", state, diff)
		}
	}
}
