// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// visible is everything that a client can see of one decision.
type visible struct {
	Check, Replace, Start, Prune []string
	Events                       []string // type, reason, message
	Wake                         string   // from now; "" never
	Active                       []string // as they will be stored
	LastSchedule, LastSuccess    string
	Write                        Urgency
}

// scenario is the input of a decision.
type scenario struct {
	cron     *batchv1.CronJob
	children []spec.Child
	now      string
	before   string // time of an earlier decision; "": none
	awake    string // "": always
	results  func(Plan) Outcomes

	resultsBefore func(Plan) Outcomes
}

// created is when the CronJobs of these tests were created: a Thursday.
const created = "2016-05-19 10:00:00"

// decide runs Decide, Account and Record.
func (s scenario) decide(t *testing.T) visible {
	t.Helper()
	if s.cron.CreationTimestamp.IsZero() {
		s.cron.CreationTimestamp = metav1.NewTime(at(created))
	}
	o := Observed{CronJob: spec.FromBatch(s.cron), Children: s.children, Now: at(s.now), Options: DefaultOptions()}
	o.Rules = Read(o.CronJob, time.LoadLocation, time.UTC)
	if s.awake != "" {
		o.Awake = at(s.awake)
	}
	if s.before != "" {
		o.Now = at(s.before)
		p := Decide(o)
		results := succeed
		if s.resultsBefore != nil {
			results = s.resultsBefore
		}
		o.Memory = Account(o, p, results(p)).Memory
		o.Now = at(s.now)
	}
	p := Decide(o)
	results := succeed
	if s.results != nil {
		results = s.results
	}
	a := Account(o, p, results(p))
	r := a.Memory.Record(o.CronJob, o.Options)
	out := visible{Write: r.Urgency, LastSchedule: short(r.Status.LastSchedule), LastSuccess: short(r.Status.LastSuccess)}
	for _, ref := range p.Check {
		out.Check = append(out.Check, ref.Name)
	}
	for _, d := range p.Replace {
		out.Replace = append(out.Replace, d.Name)
	}
	for _, st := range p.Start {
		out.Start = append(out.Start, st.Name)
	}
	for _, d := range p.Prune {
		out.Prune = append(out.Prune, d.Name)
	}
	for _, e := range append(p.Events, a.Events...) {
		out.Events = append(out.Events, e.Type+" "+e.Reason+": "+e.Message)
	}
	if !a.Wake.IsZero() {
		out.Wake = a.Wake.Sub(o.Now).String()
	}
	for _, ref := range r.Status.Active {
		out.Active = append(out.Active, ref.Name)
	}
	return out
}

func short(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("01-02 15:04:05")
}

// succeed returns the outcomes of a plan whose requests all succeed.
func succeed(p Plan) Outcomes {
	out := Outcomes{Classify: classify}
	for range p.Check {
		out.Check = append(out.Check, CheckOutcome{})
	}
	for range p.Replace {
		out.Replace = append(out.Replace, nil)
	}
	for _, s := range p.Start {
		out.Start = append(out.Start, StartOutcome{Job: &spec.Child{
			Name: s.Name, UID: types.UID("uid of " + s.Name), Controller: uid, Created: s.Due, Due: s.Due.UTC(),
		}})
	}
	for range p.Prune {
		out.Prune = append(out.Prune, nil)
	}
	return out
}

const uid = types.UID("3f2a9c1e-0000-4000-8000-000000000001")

// job returns the Job of a scheduled time, with options.
func job(due string, more ...func(*spec.Child)) spec.Child {
	c := spec.Child{
		Name: spec.JobName("cj", at(due)), UID: types.UID("uid of " + spec.JobName("cj", at(due))), Controller: uid,
		Created: at(due), Started: at(due), Due: at(due),
	}
	for _, m := range more {
		m(&c)
	}
	return c
}

func ended(how spec.Result, when string) func(*spec.Child) {
	return func(c *spec.Child) { c.Result, c.Ended = how, at(when) }
}

// manual marks a Job as created by "kubectl create job --from".
func manual(name string) func(*spec.Child) {
	return func(c *spec.Child) {
		c.Name, c.UID, c.Due, c.Manual = name, types.UID("uid of "+name), time.Time{}, true
	}
}

// listing lists a Job as active in the CronJob's status.
func listing(jobs ...spec.Child) option {
	return func(c *batchv1.CronJob) {
		for _, j := range jobs {
			c.Status.Active = append(c.Status.Active, corev1.ObjectReference{
				APIVersion: "batch/v1", Kind: "Job", Namespace: "default", Name: j.Name, UID: j.UID,
			})
		}
	}
}

func last(due string) option { return lastScheduled(at(due)) }

func responding(change func(*Outcomes)) func(Plan) Outcomes {
	return func(p Plan) Outcomes {
		out := succeed(p)
		change(&out)
		return out
	}
}

// startFails fails a creation with an error and, for a name conflict, the existing Job.
func startFails(err error, existing *spec.Child) func(Plan) Outcomes {
	return responding(func(o *Outcomes) { o.Start = []StartOutcome{{Err: err, Job: existing}} })
}

var errRefused = errors.New("connection refused")

const hourly = "0 * * * ?"

func TestDecisions(t *testing.T) {
	due11 := job("2016-05-19 11:00:00")
	due10 := job("2016-05-19 10:00:00")
	old := job("2016-05-19 09:00:00", ended(spec.Complete, "2016-05-19 09:05:00"))
	const (
		saw      = "Normal SawCompletedJob: Saw completed job: "
		made     = "Normal SuccessfulCreate: Created job "
		removed  = "Normal SuccessfulDelete: Deleted job "
		isActive = "Normal JobAlreadyActive: Not starting job because prior execution is running and concurrency policy is Forbid"
		tooMany  = "Warning TooManyMissedTimes: too many missed start times. Set or decrease .spec.startingDeadlineSeconds or check clock skew"
		strange  = "Warning UnexpectedJob: Saw a job that the controller did not create or forgot: "
	)
	for name, tc := range map[string]struct {
		scenario
		want visible
	}{
		// Starts.
		"never ran, not time": {
			scenario{cron: newCronJob(hourly), now: "2016-05-19 10:30:00"},
			visible{Wake: "30m0s"},
		},
		"never ran, is time, Allow": {
			scenario{cron: newCronJob(hourly), now: "2016-05-19 11:00:01"},
			visible{
				Start: []string{due11.Name}, Events: []string{made + due11.Name}, Wake: "59m59s",
				Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"never ran, is time, Forbid": {
			scenario{cron: newCronJob(hourly, policy(batchv1.ForbidConcurrent)), now: "2016-05-19 11:00:01"},
			visible{
				Start: []string{due11.Name}, Events: []string{made + due11.Name}, Wake: "59m59s",
				Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"never ran, is time, Replace": {
			scenario{cron: newCronJob(hourly, policy(batchv1.ReplaceConcurrent)), now: "2016-05-19 11:00:01"},
			visible{
				Start: []string{due11.Name}, Events: []string{made + due11.Name}, Wake: "59m59s",
				Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"at the very instant": {
			scenario{cron: newCronJob(hourly), now: "2016-05-19 11:00:00"},
			visible{
				Start: []string{due11.Name}, Events: []string{made + due11.Name}, Wake: "1h0m0s",
				Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"is time in another zone": {
			scenario{cron: newCronJob("0 20 * * *", inZone("Asia/Tokyo")), now: "2016-05-19 11:00:01"},
			visible{
				Start: []string{due11.Name}, Events: []string{made + due11.Name}, Wake: "23h59m59s",
				Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"a zone in the schedule outdoes timeZone": {
			scenario{cron: newCronJob("TZ=Asia/Tokyo 0 20 * * *", inZone("Europe/Berlin")), now: "2016-05-19 11:00:01"},
			visible{
				Start: []string{due11.Name}, Wake: "23h59m59s", Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
				Events: []string{
					`Warning UnsupportedSchedule: CRON_TZ or TZ used in schedule "TZ=Asia/Tokyo 0 20 * * *" is not officially supported, see https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details`,
					made + due11.Name,
				},
			},
		},
		"previous done, is time": {
			scenario{
				cron: newCronJob(hourly, last("2016-05-19 10:00:00"), listing(due10)), now: "2016-05-19 11:00:01",
				children: []spec.Child{job("2016-05-19 10:00:00", ended(spec.Complete, "2016-05-19 10:10:00"))},
			},
			visible{
				Start: []string{due11.Name}, Events: []string{saw + due10.Name + ", condition: Complete", made + due11.Name}, Wake: "59m59s",
				Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", LastSuccess: "05-19 10:10:00", Write: AtOnce,
			},
		},
		"still active, not time": {
			scenario{cron: newCronJob(hourly, last("2016-05-19 10:00:00"), listing(due10)), children: []spec.Child{due10}, now: "2016-05-19 10:30:00"},
			visible{Wake: "30m0s", Active: []string{due10.Name}, LastSchedule: "05-19 10:00:00"},
		},
		"still active, is time, Allow": {
			scenario{cron: newCronJob(hourly, last("2016-05-19 10:00:00"), listing(due10)), children: []spec.Child{due10}, now: "2016-05-19 11:00:01"},
			visible{
				Start: []string{due11.Name}, Events: []string{made + due11.Name}, Wake: "59m59s",
				Active: []string{due10.Name, due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"still active, is time, Forbid": {
			scenario{
				cron:     newCronJob(hourly, policy(batchv1.ForbidConcurrent), last("2016-05-19 10:00:00"), listing(due10)),
				children: []spec.Child{due10}, now: "2016-05-19 11:00:01",
			},
			visible{Events: []string{isActive}, Wake: "59m59s", Active: []string{due10.Name}, LastSchedule: "05-19 10:00:00", Write: Eventually},
		},
		"still active, is time, Replace": {
			scenario{
				cron:     newCronJob(hourly, policy(batchv1.ReplaceConcurrent), last("2016-05-19 10:00:00"), listing(due10)),
				children: []spec.Child{due10}, now: "2016-05-19 11:00:01",
			},
			visible{
				Replace: []string{due10.Name}, Start: []string{due11.Name}, Events: []string{removed + due10.Name, made + due11.Name},
				Wake: "59m59s", Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"still active, Replace, the delete fails: nothing is started": {
			scenario{
				cron:     newCronJob(hourly, policy(batchv1.ReplaceConcurrent), last("2016-05-19 10:00:00"), listing(due10)),
				children: []spec.Child{due10}, now: "2016-05-19 11:00:01",
				results: responding(func(o *Outcomes) { o.Replace, o.Start = []error{errRefused}, nil }),
			},
			visible{
				Replace: []string{due10.Name}, Start: []string{due11.Name}, Events: []string{"Warning FailedDelete: Deleted job: connection refused"},
				Wake: "500ms", Active: []string{due10.Name}, LastSchedule: "05-19 10:00:00", Write: Eventually,
			},
		},
		"still active, Replace, the Job is gone already": {
			scenario{
				cron:     newCronJob(hourly, policy(batchv1.ReplaceConcurrent), last("2016-05-19 10:00:00"), listing(due10)),
				children: []spec.Child{due10}, now: "2016-05-19 11:00:01",
				results: responding(func(o *Outcomes) { o.Replace = []error{apierrors.NewNotFound(resource, due10.Name)} }),
			},
			visible{
				Replace: []string{due10.Name}, Start: []string{due11.Name}, Events: []string{made + due11.Name},
				Wake: "59m59s", Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"this run is done, and the clock went back": {
			scenario{
				cron: newCronJob(hourly, last("2016-05-19 11:00:00"), listing(due11)), children: []spec.Child{due11},
				before: "2016-05-19 11:00:01", now: "2016-05-19 10:59:58",
			},
			visible{Wake: "1h0m2s", Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00"},
		},

		// No starts.
		"suspended": {
			scenario{cron: newCronJob(hourly, suspended(true)), now: "2016-05-19 11:00:01"},
			visible{Write: Eventually},
		},
		"suspended, and a Job has finished": {
			scenario{
				cron: newCronJob(hourly, suspended(true), last("2016-05-19 10:00:00"), listing(due10)), now: "2016-05-19 11:00:01",
				children: []spec.Child{job("2016-05-19 10:00:00", ended(spec.Failed, "2016-05-19 10:10:00"))},
			},
			visible{Events: []string{saw + due10.Name + ", condition: Failed"}, LastSchedule: "05-19 10:00:00", Write: AtOnce},
		},
		"being deleted, and a Job has finished": {
			scenario{
				cron: newCronJob(hourly, last("2016-05-19 10:00:00"), listing(due10), func(c *batchv1.CronJob) {
					c.DeletionTimestamp = &metav1.Time{Time: at(created)}
				}),
				now: "2016-05-19 11:00:01", children: []spec.Child{job("2016-05-19 10:00:00", ended(spec.Complete, "2016-05-19 10:10:00"))},
			},
			visible{
				Events: []string{saw + due10.Name + ", condition: Complete"}, LastSchedule: "05-19 10:00:00", LastSuccess: "05-19 10:10:00", Write: AtOnce,
			},
		},
		"invalid schedule": {
			scenario{cron: newCronJob("invalid schedule"), now: "2016-05-19 11:00:01"},
			visible{Events: []string{`Warning UnparseableSchedule: unparseable schedule: "invalid schedule" : expected exactly 5 fields, found 2: [invalid schedule]`}},
		},
		"invalid schedule, already reported": {
			scenario{cron: newCronJob("invalid schedule"), before: "2016-05-19 10:30:00", now: "2016-05-19 11:00:01"},
			visible{},
		},
		"a schedule that panicked once": {
			scenario{cron: newCronJob("TZ=0"), now: "2016-05-19 11:00:01"},
			visible{Events: []string{
				`Warning UnsupportedSchedule: CRON_TZ or TZ used in schedule "TZ=0" is not officially supported, see https://kubernetes.io/docs/concepts/workloads/controllers/cron-jobs/ for more details`,
				`Warning UnparseableSchedule: unparseable schedule: "TZ=0" : invalid schedule format: "TZ=0" names a time zone and nothing after it`,
			}},
		},
		"never due": {
			scenario{cron: newCronJob("59 23 31 2 *"), now: "2016-05-19 11:00:01"},
			visible{Events: []string{"Warning InvalidSchedule: invalid schedule: 59 23 31 2 * : time difference between two schedules is less than 1 second"}},
		},
		"invalid zone": {
			scenario{cron: newCronJob(hourly, inZone("broken")), now: "2016-05-19 11:00:01"},
			visible{Events: []string{`Warning UnknownTimeZone: invalid timeZone: "broken": unknown time zone broken`}},
		},

		// startingDeadlineSeconds.
		"within the deadline": {
			scenario{cron: newCronJob(hourly, deadline(10)), now: "2016-05-19 11:00:10"},
			visible{
				Start: []string{due11.Name}, Events: []string{made + due11.Name}, Wake: "59m50s",
				Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"past the deadline": {
			scenario{cron: newCronJob(hourly, deadline(10)), now: "2016-05-19 11:00:11"},
			visible{Events: []string{"Warning MissSchedule: Missed scheduled time to start a job: Thu, 19 May 2016 11:00:00 +0000"}, Wake: "59m49s", Write: Eventually},
		},
		"past the deadline, already reported": {
			scenario{cron: newCronJob(hourly, deadline(10)), before: "2016-05-19 11:00:11", now: "2016-05-19 11:00:20"},
			visible{Wake: "59m40s", Write: Eventually},
		},
		"a deadline of nothing": {
			scenario{cron: newCronJob(hourly, deadline(0)), now: "2016-05-19 11:00:00"},
			visible{
				Start: []string{due11.Name}, Events: []string{made + due11.Name}, Wake: "1h0m0s",
				Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"every hour, a deadline of ten seconds": {
			scenario{cron: newCronJob("@every 1h", deadline(10)), now: "2016-05-19 11:00:05"},
			visible{
				Start: []string{due11.Name}, Events: []string{made + due11.Name}, Wake: "59m55s",
				Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"every hour, past a deadline of ten seconds": {
			scenario{cron: newCronJob("@every 1h", deadline(10)), now: "2016-05-19 11:00:15"},
			visible{Events: []string{"Warning MissSchedule: Missed scheduled time to start a job: Thu, 19 May 2016 11:00:00 +0000"}, Wake: "59m45s", Write: Eventually},
		},

		// Many missed.
		"long overdue, Allow: one Job and a warning": {
			scenario{cron: newCronJob(hourly), now: "2016-05-26 11:00:01"},
			visible{
				Start: []string{job("2016-05-26 11:00:00").Name}, Events: []string{tooMany, made + job("2016-05-26 11:00:00").Name}, Wake: "59m59s",
				Active: []string{job("2016-05-26 11:00:00").Name}, LastSchedule: "05-26 11:00:00", Write: AtOnce,
			},
		},
		"long overdue, Forbid": {
			scenario{cron: newCronJob(hourly, policy(batchv1.ForbidConcurrent)), now: "2016-05-26 11:00:01"},
			visible{
				Start: []string{job("2016-05-26 11:00:00").Name}, Events: []string{tooMany, made + job("2016-05-26 11:00:00").Name}, Wake: "59m59s",
				Active: []string{job("2016-05-26 11:00:00").Name}, LastSchedule: "05-26 11:00:00", Write: AtOnce,
			},
		},
		"long overdue, Replace": {
			scenario{cron: newCronJob(hourly, policy(batchv1.ReplaceConcurrent)), now: "2016-05-26 11:00:01"},
			visible{
				Start: []string{job("2016-05-26 11:00:00").Name}, Events: []string{tooMany, made + job("2016-05-26 11:00:00").Name}, Wake: "59m59s",
				Active: []string{job("2016-05-26 11:00:00").Name}, LastSchedule: "05-26 11:00:00", Write: AtOnce,
			},
		},
		"long overdue, a deadline longer than that": {
			scenario{cron: newCronJob(hourly, deadline(8*24*3600)), now: "2016-05-26 11:00:01"},
			visible{
				Start: []string{job("2016-05-26 11:00:00").Name}, Events: []string{tooMany, made + job("2016-05-26 11:00:00").Name}, Wake: "59m59s",
				Active: []string{job("2016-05-26 11:00:00").Name}, LastSchedule: "05-26 11:00:00", Write: AtOnce,
			},
		},
		"long overdue, the deadline hides the rest": {
			scenario{cron: newCronJob(hourly, deadline(2*3600)), now: "2016-05-26 11:00:01"},
			visible{
				Start: []string{job("2016-05-26 11:00:00").Name}, Events: []string{made + job("2016-05-26 11:00:00").Name}, Wake: "59m59s",
				Active: []string{job("2016-05-26 11:00:00").Name}, LastSchedule: "05-26 11:00:00", Write: AtOnce,
			},
		},
		"long overdue every hour, in phase with the last run": {
			scenario{cron: newCronJob("@every 1h", last("2016-05-19 10:01:00")), now: "2016-05-26 10:00:00"},
			visible{
				Start: []string{job("2016-05-26 09:01:00").Name}, Events: []string{tooMany, made + job("2016-05-26 09:01:00").Name}, Wake: "1m0s",
				Active: []string{job("2016-05-26 09:01:00").Name}, LastSchedule: "05-26 09:01:00", Write: AtOnce,
			},
		},
		"exactly a hundred missed is not too many": {
			scenario{cron: newCronJob("* * * * *"), now: "2016-05-19 11:40:00"},
			visible{
				Start: []string{job("2016-05-19 11:40:00").Name}, Events: []string{made + job("2016-05-19 11:40:00").Name}, Wake: "1m0s",
				Active: []string{job("2016-05-19 11:40:00").Name}, LastSchedule: "05-19 11:40:00", Write: AtOnce,
			},
		},

		// Failed creations.
		"the name is taken by a Job of ours that the status does not list": {
			scenario{
				cron: newCronJob(hourly), now: "2016-05-19 11:00:01",
				results: startFails(apierrors.NewAlreadyExists(resource, due11.Name), &due11),
			},
			visible{Start: []string{due11.Name}, Wake: "59m59s", Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce},
		},
		"the name is taken by its own finished Job": {
			scenario{
				cron: newCronJob(hourly), now: "2016-05-19 11:00:01",
				results: startFails(apierrors.NewAlreadyExists(resource, due11.Name), ptr(job("2016-05-19 11:00:00", ended(spec.Complete, "2016-05-19 11:00:00")))),
			},
			visible{Start: []string{due11.Name}, Wake: "59m59s", LastSchedule: "05-19 11:00:00", Write: AtOnce},
		},
		"the name is taken by another owner's Job": {
			scenario{
				cron: newCronJob(hourly), now: "2016-05-19 11:00:01",
				results: startFails(apierrors.NewAlreadyExists(resource, due11.Name), &spec.Child{Name: due11.Name, UID: "x", Controller: "y"}),
			},
			visible{
				Start: []string{due11.Name}, Events: []string{`Warning FailedCreate: Error creating job: jobs.batch "` + due11.Name + `" already exists`},
				Wake: "500ms", Write: Eventually,
			},
		},
		"the name is taken by a Job that cannot be read": {
			scenario{cron: newCronJob(hourly), now: "2016-05-19 11:00:01", results: startFails(apierrors.NewAlreadyExists(resource, due11.Name), nil)},
			visible{Start: []string{due11.Name}, Wake: "500ms", Write: Eventually},
		},
		"the namespace is being deleted": {
			scenario{cron: newCronJob(hourly), now: "2016-05-19 11:00:01", results: startFails(errTerminating(), nil)},
			visible{Start: []string{due11.Name}, Wake: "500ms", Write: Eventually},
		},
		"the creation fails": {
			scenario{cron: newCronJob(hourly), now: "2016-05-19 11:00:01", results: startFails(errRefused, nil)},
			visible{Start: []string{due11.Name}, Events: []string{"Warning FailedCreate: Error creating job: connection refused"}, Wake: "500ms", Write: Eventually},
		},
		"the quota is full of old Jobs, which are deleted": {
			scenario{
				cron: newCronJob(hourly, history(0, 0), last("2016-05-19 10:00:00")), now: "2016-05-19 11:00:01", children: []spec.Child{old},
				results: startFails(apierrors.NewForbidden(resource, due11.Name, errors.New("exceeded quota")), nil),
			},
			visible{
				Start: []string{due11.Name}, Prune: []string{old.Name}, Events: []string{removed + old.Name},
				Wake: "0s", LastSchedule: "05-19 10:00:00", LastSuccess: "05-19 09:05:00", Write: AtOnce,
			},
		},
		"the quota is full of other things": {
			scenario{
				cron: newCronJob(hourly), now: "2016-05-19 11:00:01",
				results: startFails(apierrors.NewForbidden(resource, due11.Name, errors.New("exceeded quota")), nil),
			},
			visible{
				Start: []string{due11.Name}, Wake: "500ms", Write: Eventually,
				Events: []string{`Warning FailedCreate: Error creating job: jobs.batch "` + due11.Name + `" is forbidden: exceeded quota`},
			},
		},

		// Jobs and the active list.
		"an active Job is missing in the cache, and exists": {
			scenario{cron: newCronJob(hourly, last("2016-05-19 10:00:00"), listing(due10)), now: "2016-05-19 10:30:00"},
			visible{Check: []string{due10.Name}, Wake: "5s", Active: []string{due10.Name}, LastSchedule: "05-19 10:00:00"},
		},
		"started, but the Job is missing": {
			scenario{
				cron: newCronJob(hourly, last("2016-05-19 10:00:00"), listing(due10)), now: "2016-05-19 10:30:00",
				results: responding(func(o *Outcomes) { o.Check[0].Err = apierrors.NewNotFound(resource, due10.Name) }),
			},
			visible{
				Check: []string{due10.Name}, Events: []string{"Normal MissingJob: Active job went missing: " + due10.Name}, Wake: "0s", LastSchedule: "05-19 10:00:00", Write: AtOnce,
			},
		},
		"an active Job cannot be asked for": {
			scenario{
				cron: newCronJob(hourly, last("2016-05-19 10:00:00"), listing(due10)), now: "2016-05-19 10:30:00",
				results: responding(func(o *Outcomes) { o.Check[0].Err = errRefused }),
			},
			visible{Check: []string{due10.Name}, Wake: "5s", Active: []string{due10.Name}, LastSchedule: "05-19 10:00:00"},
		},
		"a Job was started before a crash": {
			scenario{cron: newCronJob(hourly), children: []spec.Child{due11}, now: "2016-05-19 11:10:00", awake: "2016-05-19 11:10:00"},
			visible{Wake: "50m0s", Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce},
		},
		"a Job was started before a crash, and has finished": {
			scenario{
				cron: newCronJob(hourly), now: "2016-05-19 11:10:00", awake: "2016-05-19 11:10:00",
				children: []spec.Child{job("2016-05-19 11:00:00", ended(spec.Complete, "2016-05-19 11:01:00"))},
			},
			visible{Wake: "50m0s", LastSchedule: "05-19 11:00:00", LastSuccess: "05-19 11:01:00", Write: AtOnce},
		},
		"a Job of the past that the status does not list": {
			scenario{cron: newCronJob(hourly, last("2016-05-19 11:00:00")), children: []spec.Child{due10}, now: "2016-05-19 11:10:00"},
			visible{Events: []string{strange + due10.Name}, Wake: "50m0s", LastSchedule: "05-19 11:00:00"},
		},
		"an unexpected Job is reported once": {
			scenario{
				cron: newCronJob(hourly, last("2016-05-19 11:00:00")), children: []spec.Child{due10},
				before: "2016-05-19 11:10:00", now: "2016-05-19 11:20:00",
			},
			visible{Wake: "40m0s", LastSchedule: "05-19 11:00:00"},
		},
		"a manual Job is not unexpected": {
			scenario{cron: newCronJob(hourly), children: []spec.Child{job(created, manual("m1"))}, now: "2016-05-19 10:10:00"},
			visible{Wake: "50m0s"},
		},
		"a manual Job does not count for Forbid": {
			scenario{
				cron: newCronJob(hourly, policy(batchv1.ForbidConcurrent)), children: []spec.Child{job(created, manual("m1"))},
				before: "2016-05-19 10:10:00", now: "2016-05-19 11:00:01",
			},
			visible{
				Start: []string{due11.Name}, Events: []string{made + due11.Name}, Wake: "59m59s",
				Active: []string{due11.Name}, LastSchedule: "05-19 11:00:00", Write: AtOnce,
			},
		},
		"a Job triggered under the policy counts": {
			scenario{
				cron:     newCronJob(hourly, policy(batchv1.ForbidConcurrent)),
				children: []spec.Child{job(created, manual("m1"), func(c *spec.Child) { c.Triggered = true })}, now: "2016-05-19 11:00:01",
			},
			visible{Events: []string{isActive}, Wake: "59m59s", Active: []string{"m1"}, Write: AtOnce},
		},
		"a manual Job sets lastSuccessfulTime": {
			scenario{
				cron: newCronJob(hourly), now: "2016-05-19 10:10:00",
				children: []spec.Child{job(created, manual("m1"), ended(spec.Complete, "2016-05-19 10:05:00"))},
			},
			visible{Wake: "50m0s", LastSuccess: "05-19 10:05:00", Write: AtOnce},
		},

		// History.
		"one successful Job too many": {
			scenario{
				cron: newCronJob(hourly, last("2016-05-19 13:00:00"), history(1, 1)), now: "2016-05-19 13:30:00",
				children: []spec.Child{
					job("2016-05-19 13:00:00", ended(spec.Complete, "2016-05-19 13:01:00")),
					job("2016-05-19 12:00:00", ended(spec.Complete, "2016-05-19 12:01:00")),
					job("2016-05-19 11:00:00", ended(spec.Failed, "2016-05-19 11:01:00")),
				},
			},
			visible{
				Prune: []string{job("2016-05-19 12:00:00").Name}, Events: []string{removed + job("2016-05-19 12:00:00").Name}, Wake: "30m0s",
				LastSchedule: "05-19 13:00:00", LastSuccess: "05-19 13:01:00", Write: AtOnce,
			},
		},
		"failed Jobs that never started are the last to go": {
			scenario{
				cron: newCronJob(hourly, last("2016-05-19 13:00:00"), history(1, 1)), now: "2016-05-19 13:30:00",
				children: []spec.Child{
					job("2016-05-19 11:00:00", ended(spec.Failed, "2016-05-19 11:01:00"), func(c *spec.Child) { c.Started = time.Time{} }),
					job("2016-05-19 12:00:00", ended(spec.Failed, "2016-05-19 12:01:00")),
					job("2016-05-19 13:00:00", ended(spec.Failed, "2016-05-19 13:01:00")),
				},
			},
			visible{
				Prune:        []string{job("2016-05-19 12:00:00").Name, job("2016-05-19 13:00:00").Name},
				Events:       []string{removed + job("2016-05-19 12:00:00").Name, removed + job("2016-05-19 13:00:00").Name},
				LastSchedule: "05-19 13:00:00", Wake: "30m0s",
			},
		},
		"no limits": {
			scenario{
				cron: newCronJob(hourly, last("2016-05-19 12:00:00"), func(c *batchv1.CronJob) {
					c.Spec.SuccessfulJobsHistoryLimit, c.Spec.FailedJobsHistoryLimit = nil, nil
				}),
				now: "2016-05-19 12:30:00",
				children: []spec.Child{
					job("2016-05-19 11:00:00", ended(spec.Failed, "2016-05-19 11:01:00")), job("2016-05-19 12:00:00", ended(spec.Failed, "2016-05-19 12:01:00")),
				},
			},
			visible{LastSchedule: "05-19 12:00:00", Wake: "30m0s"},
		},
		"a limit of none: lastSuccessfulTime is set all the same": {
			scenario{
				cron: newCronJob(hourly, last("2016-05-19 11:00:00"), history(0, 0), listing(due11)), now: "2016-05-19 11:30:00",
				children: []spec.Child{job("2016-05-19 11:00:00", ended(spec.Complete, "2016-05-19 11:01:00"))},
			},
			visible{
				Prune: []string{due11.Name}, Events: []string{removed + due11.Name}, LastSchedule: "05-19 11:00:00", LastSuccess: "05-19 11:01:00",
				Wake: "30m0s", Write: AtOnce,
			},
		},
		"a failed prune does not block the rest": {
			scenario{
				cron: newCronJob(hourly, history(0, 0), last("2016-05-19 10:00:00")), now: "2016-05-19 11:00:01", children: []spec.Child{old},
				results: responding(func(o *Outcomes) { o.Prune = []error{errRefused} }),
			},
			visible{
				Start: []string{due11.Name}, Prune: []string{old.Name}, Wake: "500ms", Active: []string{due11.Name},
				Events:       []string{"Warning FailedDelete: Deleted job: connection refused", made + due11.Name},
				LastSchedule: "05-19 11:00:00", LastSuccess: "05-19 09:05:00", Write: AtOnce,
			},
		},
		"an old Job could not be deleted just now: it waits for another try": {
			scenario{
				cron: newCronJob(hourly, history(0, 0), last("2016-05-19 10:00:00"), suspended(true)), now: "2016-05-19 10:30:00",
				children: []spec.Child{old}, before: "2016-05-19 10:30:00", resultsBefore: responding(func(o *Outcomes) { o.Prune = []error{errRefused} }),
			},
			visible{Wake: "500ms", LastSchedule: "05-19 10:00:00", LastSuccess: "05-19 09:05:00", Write: AtOnce},
		},
		"an old Job could not be deleted, and the clock was set back since": {
			scenario{
				cron: newCronJob(hourly, history(0, 0), last("2016-05-19 10:00:00"), suspended(true)), now: "2016-05-19 10:20:00",
				children: []spec.Child{old}, before: "2016-05-19 10:30:00", resultsBefore: responding(func(o *Outcomes) { o.Prune = []error{errRefused} }),
			},
			visible{
				Prune: []string{old.Name}, Events: []string{removed + old.Name},
				LastSchedule: "05-19 10:00:00", LastSuccess: "05-19 09:05:00", Write: AtOnce,
			},
		},
		"an old Job is gone already": {
			scenario{
				cron: newCronJob(hourly, history(0, 0), last("2016-05-19 10:00:00")), now: "2016-05-19 10:30:00", children: []spec.Child{old},
				results: responding(func(o *Outcomes) { o.Prune = []error{apierrors.NewNotFound(resource, old.Name)} }),
			},
			visible{Prune: []string{old.Name}, Wake: "30m0s", LastSchedule: "05-19 10:00:00", LastSuccess: "05-19 09:05:00", Write: AtOnce},
		},
		"an old Job is being deleted already": {
			scenario{
				cron: newCronJob(hourly, history(0, 0), last("2016-05-19 10:00:00")), now: "2016-05-19 10:30:00",
				children: []spec.Child{job("2016-05-19 09:00:00", ended(spec.Failed, "2016-05-19 09:05:00"), func(c *spec.Child) { c.Deleting = true })},
			},
			visible{Wake: "30m0s", LastSchedule: "05-19 10:00:00"},
		},
		"an unrecorded Job is not pruned": {
			scenario{
				cron: newCronJob(hourly, history(0, 0)), now: "2016-05-19 11:10:00",
				children: []spec.Child{job("2016-05-19 11:00:00", ended(spec.Complete, "2016-05-19 11:01:00"))},
			},
			visible{Wake: "50m0s", LastSchedule: "05-19 11:00:00", LastSuccess: "05-19 11:01:00", Write: AtOnce},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, tc.decide(t)); diff != "" {
				t.Errorf("turn (-want +got):\n%s", diff)
			}
		})
	}
}

func ptr[T any](v T) *T { return &v }

func errTerminating() error {
	err := apierrors.NewForbidden(resource, "x", errors.New("the namespace is being terminated"))
	err.ErrStatus.Details.Causes = append(err.ErrStatus.Details.Causes, metav1.StatusCause{Type: corev1.NamespaceTerminatingCause})
	return err
}

func TestOrphanedJobIsReportedMissing(t *testing.T) {
	due10 := job("2016-05-19 10:00:00")
	cron := newCronJob(hourly, last("2016-05-19 10:00:00"), listing(due10))
	cron.CreationTimestamp = metav1.NewTime(at(created))
	o := Observed{CronJob: spec.FromBatch(cron), Children: []spec.Child{due10}, Now: at("2016-05-19 10:10:00"), Options: DefaultOptions()}
	o.Rules = Read(o.CronJob, time.LoadLocation, time.UTC)
	p := Decide(o)
	o.Memory = Account(o, p, succeed(p)).Memory

	// The CronJob is deleted with orphan propagation: its Jobs lose their owner reference and continue.
	cron.DeletionTimestamp = new(metav1.NewTime(at("2016-05-19 10:20:00")))
	o.CronJob, o.Children, o.Now = spec.FromBatch(cron), nil, at("2016-05-19 10:20:00")
	p = Decide(o)
	if len(p.Events) > 0 {
		t.Errorf("it tells %v", p.Events)
	}
	if len(p.Check) != 1 || p.Check[0].Name != due10.Name {
		t.Errorf("it asks for %v, want %s, which may exist", p.Check, due10.Name)
	}
}
