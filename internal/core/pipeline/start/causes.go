// SPDX-License-Identifier: Apache-2.0

package start

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/drover-dev/drover/internal/core/pipeline"
	"github.com/drover-dev/drover/internal/core/run"
)

// Causes explains why j waits, from its own wait down to the first cause. namespace holds the Jobs and Volcano Jobs of its namespace.
// It returns nil for a Job that does not wait.
func Causes(j *Job, namespace []*Job) (causes []string) {
	ns, seen := jobList(namespace), sets.New[types.UID]()
	for queue := []*Job{j}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		if seen.Has(at.UID) {
			continue
		}
		seen.Insert(at.UID)
		switch {
		case at.WaitReason == run.ReasonWaitingForGroup:
			causes = append(causes, describeLine(at, ns))
		case at.WaitReason == run.ReasonWaitingForDependency, at.WaitReason == run.ReasonWaitingForTime:
			causes = append(causes, fmt.Sprintf("%s is %s", at.Ref, at.WaitMessage))
			for _, dep := range at.Unmet() {
				if up := Resolve(dep.Ref, ns); up != nil && up.Result == Unfinished {
					queue = append(queue, up)
				}
			}
		case at.WaitReason != "":
			causes = append(causes, fmt.Sprintf("%s cannot start: %s", at.Ref, at.WaitMessage))
		case at == j:
		case at.Queued:
			causes = append(causes, fmt.Sprintf("%s is queued in Kueue", at.Ref))
		case at.Suspended:
			causes = append(causes, fmt.Sprintf("%s is suspended", at.Ref))
		default:
			causes = append(causes, fmt.Sprintf("%s has not finished", at.Ref))
		}
	}
	return causes
}

// maxNamedHolders limits the holders that Causes lists.
const maxNamedHolders = 5

func describeLine(j *Job, ns jobList) string {
	members := slices.DeleteFunc(slices.Clone(ns), func(other *Job) bool { return other.Group != j.Group })
	slices.SortFunc(members, compareByAge)
	l := NewLine(members, func(m *Job, _ time.Time) (Decision, bool) {
		d, ready := Await(m, ns, m.NotBefore) // without a clock, the stored reason shows whether that time has come
		return d, ready && m.WaitReason != run.ReasonWaitingForTime
	})
	var holders []string
	for _, m := range members {
		if m.Holds && m.Queued { // it may never be admitted, which its own explanation says
			holders = append(holders, m.String()+" (not admitted by Kueue; explain it to see why)")
		} else if m.Holds {
			holders = append(holders, m.String())
		}
	}
	if more := len(holders) - maxNamedHolders; more > 1 {
		holders = append(holders[:maxNamedHolders], fmt.Sprintf("%d more", more))
	}
	text := fmt.Sprintf("%s is waiting for a slot in group %s (limit %d)", j.Ref, j.Group, l.Limit())
	if holders != nil {
		text += ", held by " + strings.Join(holders, ", ")
	}
	if len(l.holders) < l.Limit() {
		text += fmt.Sprintf("; pods of a stopped or deleted Job keep its slot until they exit (label %s=%s)", GroupLabel, j.Group)
	}
	line := l.first(len(members), time.Time{})
	if place := slices.IndexFunc(line, func(m *Job) bool { return m.UID == j.UID }); place >= 0 {
		text += fmt.Sprintf("; it is number %d in line", place+1)
	}
	return text
}

// NamespaceOf returns the Namespace that has exactly these Jobs.
func NamespaceOf(jobs []*Job) Namespace { return jobList(jobs) }

type jobList []*Job

func (jobList) Sees(string) bool { return true }

func (l jobList) Job(ref pipeline.Ref) *Job {
	if i := slices.IndexFunc(l, func(j *Job) bool { return j.Ref == ref }); i >= 0 {
		return l[i]
	}
	return nil
}

func (l jobList) Retries(ref pipeline.Ref) []*Job {
	return slices.DeleteFunc(slices.Clone(l), func(j *Job) bool { return j.Kind != ref.Kind || j.RetryOf != ref.Name })
}
