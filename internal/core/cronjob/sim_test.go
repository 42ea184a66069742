// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"
	_ "time/tzdata" // the same zones on every machine

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/cronjob/record"
	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/cronjob/view"
)

// world simulates an API server with one CronJob and its Jobs, a minimal controller, and a clock. Events are queued by time, so
// years pass in milliseconds.
type world struct {
	t      testing.TB
	now    time.Time
	cron   *batchv1.CronJob
	jobs   map[string]*batchv1.Job
	serial int // of UIDs and versions

	queue []timedAction
	order int

	// run returns the run time and result of a new Job; 0: it never finishes.
	run func(*batchv1.Job) (time.Duration, batchv1.JobConditionType)
	// fault is called before every request. It returns an error, and whether the request takes effect regardless.
	fault func(request string) (err error, carriedOut bool)
	// lag is the delay of watch events.
	lag time.Duration

	ctl *controller
	log []string
	// quiet leaves the log empty.
	quiet      bool
	ledgerSize int // 0: the default
	// created lists the names of all Jobs ever created, in order. onCreate is called for each.
	created  []*batchv1.Job
	onCreate func(*batchv1.Job)
	onSync   func(Observed, Plan, Accounting)
}

type timedAction struct {
	at    time.Time
	order int
	do    func()
}

// controller is the in-memory state of a controller, which a crash loses.
type controller struct {
	cron    *batchv1.CronJob // newest version known
	jobs    map[string]*batchv1.Job
	memory  Memory
	rules   *spec.Rules
	awake   time.Time
	wake    time.Time // of the current timer
	writeAt time.Time
	again   bool // decide when the write is done
}

var resource = schema.GroupResource{Group: "batch", Resource: "jobs"}

func at(text string) time.Time {
	t, err := time.Parse(time.DateTime, text)
	if err != nil {
		panic(err)
	}
	return t
}

type option func(*batchv1.CronJob)

func newCronJob(schedule string, options ...option) *batchv1.CronJob {
	three, one := int32(3), int32(1)
	c := &batchv1.CronJob{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "cj", UID: "3f2a9c1e-0000-4000-8000-000000000001", Generation: 1},
		Spec: batchv1.CronJobSpec{
			Schedule: schedule, ConcurrencyPolicy: batchv1.AllowConcurrent,
			SuccessfulJobsHistoryLimit: &three, FailedJobsHistoryLimit: &one,
		},
	}
	for _, o := range options {
		o(c)
	}
	return c
}

func policy(p batchv1.ConcurrencyPolicy) option {
	return func(c *batchv1.CronJob) { c.Spec.ConcurrencyPolicy = p }
}

func deadline(seconds int64) option {
	return func(c *batchv1.CronJob) { c.Spec.StartingDeadlineSeconds = &seconds }
}

func inZone(name string) option { return func(c *batchv1.CronJob) { c.Spec.TimeZone = &name } }

func suspended(is bool) option { return func(c *batchv1.CronJob) { c.Spec.Suspend = &is } }

func scheduled(text string) option { return func(c *batchv1.CronJob) { c.Spec.Schedule = text } }

func history(successful, failed int32) option {
	return func(c *batchv1.CronJob) {
		c.Spec.SuccessfulJobsHistoryLimit, c.Spec.FailedJobsHistoryLimit = &successful, &failed
	}
}

func annotated(pairs ...string) option {
	return func(c *batchv1.CronJob) {
		for i := 0; i < len(pairs); i += 2 {
			metav1.SetMetaDataAnnotation(&c.ObjectMeta, pairs[i], pairs[i+1])
		}
	}
}

func lastScheduled(t time.Time) option {
	return func(c *batchv1.CronJob) { c.Status.LastScheduleTime = &metav1.Time{Time: t} }
}

func newWorld(tb testing.TB, start time.Time, c *batchv1.CronJob) *world {
	tb.Helper()
	w := &world{
		t: tb, now: start, cron: c.DeepCopy(), jobs: map[string]*batchv1.Job{},
		run: func(*batchv1.Job) (time.Duration, batchv1.JobConditionType) {
			return 10 * time.Second, batchv1.JobComplete
		},
	}
	w.cron.CreationTimestamp = metav1.NewTime(start.Truncate(time.Second))
	w.stamp(&w.cron.ObjectMeta)
	return w
}

func (w *world) stamp(m *metav1.ObjectMeta) {
	w.serial++
	m.ResourceVersion = fmt.Sprint(w.serial)
}

func (w *world) logf(format string, args ...any) {
	if !w.quiet {
		w.log = append(w.log, w.now.UTC().Format("01-02 15:04:05.000")+"  "+fmt.Sprintf(format, args...))
	}
}

// at schedules an action.
func (w *world) at(at time.Time, do func()) {
	w.order++
	h := timedAction{at, w.order, do}
	i := sort.Search(len(w.queue), func(i int) bool {
		q := w.queue[i]
		return q.at.After(at) || q.at.Equal(at) && q.order > h.order
	})
	w.queue = slices.Insert(w.queue, i, h)
}

// until advances the clock.
func (w *world) until(end time.Time) {
	for len(w.queue) > 0 && !w.queue[0].at.After(end) {
		h := w.queue[0]
		w.queue = w.queue[1:]
		if h.at.After(w.now) {
			w.now = h.at
		}
		h.do()
	}
	if end.After(w.now) {
		w.now = end
	}
}

func (w *world) forward(d time.Duration) { w.until(w.now.Add(d)) }

// start starts a controller without state.
func (w *world) start() {
	w.ctl = &controller{cron: w.cron.DeepCopy(), jobs: map[string]*batchv1.Job{}, awake: w.now}
	for name, j := range w.jobs {
		w.ctl.jobs[name] = j.DeepCopy()
	}
	w.read()
	w.logf("controller starts")
	w.sync()
}

// kill stops the controller without a final write.
func (w *world) kill() {
	w.logf("controller is killed")
	w.ctl = nil
}

func (w *world) read() {
	w.ctl.rules = Read(spec.FromBatch(w.ctl.cron), time.LoadLocation, time.UTC)
}

func (w *world) observe() Observed {
	c := w.ctl
	o := Observed{
		CronJob: spec.FromBatch(c.cron), Rules: c.rules, Memory: c.memory, Now: w.now, Awake: c.awake, Options: DefaultOptions(),
	}
	if w.ledgerSize > 0 {
		o.Options.LedgerSize = w.ledgerSize
	}
	for _, j := range c.jobs {
		if ref := metav1.GetControllerOfNoCopy(j); ref != nil && ref.UID == c.cron.UID {
			o.Children = append(o.Children, spec.ChildFromBatch(j))
		}
	}
	return o
}

// sync decides, acts and accounts.
func (w *world) sync() {
	if w.ctl == nil {
		return
	}
	o := w.observe()
	p := Decide(o)
	out := w.act(p)
	a := Account(o, p, out)
	w.ctl.memory = a.Memory
	if w.onSync != nil {
		w.onSync(o, p, a)
	}
	for _, e := range append(p.Events, a.Events...) {
		w.logf("    %s %s: %s", e.Type, e.Reason, e.Message)
	}
	w.ctl.wake, w.ctl.again = a.Wake, p.AfterStore
	if !a.Wake.IsZero() {
		ctl := w.ctl
		w.at(a.Wake, func() {
			if w.ctl == ctl && ctl.wake.Equal(a.Wake) {
				w.sync()
			}
		})
	}
	w.planWrite()
}

func (w *world) planWrite() {
	ctl := w.ctl
	var at time.Time
	switch ctl.memory.Record(spec.FromBatch(ctl.cron), DefaultOptions()).Urgency {
	case Nothing:
		return
	case Eventually:
		at = w.now.Add(time.Minute)
	case AtOnce:
		at = w.now.Add(time.Second) // a slow write, so that crashes and edits can come before it
	}
	if !ctl.writeAt.IsZero() && !at.Before(ctl.writeAt) {
		return // a write is already planned
	}
	ctl.writeAt = at
	w.at(at, func() {
		if w.ctl == ctl && ctl.writeAt.Equal(at) {
			ctl.writeAt = time.Time{}
			w.write()
		}
	})
}

// write stores the record with the newest version known.
func (w *world) write() {
	ctl := w.ctl
	r := ctl.memory.Record(spec.FromBatch(ctl.cron), DefaultOptions())
	if r.Urgency == Nothing {
		return
	}
	err, carriedOut := w.request("PUT status")
	if err != nil && !carriedOut {
		w.planWrite()
		return
	}
	if ctl.cron.ResourceVersion != w.cron.ResourceVersion {
		w.logf("PUT status: conflict")
		w.at(w.now.Add(w.lag+time.Millisecond), func() {
			if w.ctl == ctl {
				w.planWrite()
			}
		})
		return
	}
	next := w.cron.DeepCopy()
	next.Status = r.Status.ToBatch()
	if r.Ledger != "" {
		metav1.SetMetaDataAnnotation(&next.ObjectMeta, spec.LedgerAnnotation, r.Ledger)
	}
	w.logf("PUT status: %s", describe(next.Status))
	w.store(next)
	if err == nil {
		ctl.cron = w.cron.DeepCopy() // the response
		w.read()
		if ctl.again {
			w.sync()
		}
	}
}

func describe(s batchv1.CronJobStatus) string {
	var active []string
	for _, ref := range s.Active {
		active = append(active, ref.Name)
	}
	text := "active [" + strings.Join(active, " ") + "]"
	if s.LastScheduleTime != nil {
		text += ", last scheduled " + s.LastScheduleTime.UTC().Format(time.TimeOnly)
	}
	if s.LastSuccessfulTime != nil {
		text += ", last successful " + s.LastSuccessfulTime.UTC().Format(time.TimeOnly)
	}
	return text
}

func (w *world) request(request string) (error, bool) {
	if w.fault == nil {
		return nil, true
	}
	err, carriedOut := w.fault(request)
	if err != nil {
		w.logf("%s: %v", request, err)
	}
	return err, carriedOut
}

// store stores a new version of the CronJob and sends a watch event.
func (w *world) store(c *batchv1.CronJob) {
	w.stamp(&c.ObjectMeta)
	w.cron = c
	version := c.DeepCopy()
	w.notify(func(ctl *controller) bool {
		if len(version.ResourceVersion) < len(ctl.cron.ResourceVersion) ||
			len(version.ResourceVersion) == len(ctl.cron.ResourceVersion) && version.ResourceVersion <= ctl.cron.ResourceVersion {
			return false // the response to the write came first
		}
		ctl.cron = version
		w.read()
		return true
	})
}

// notify applies a change to the controller's cache after lag, and syncs if apply returns true.
func (w *world) notify(apply func(*controller) bool) {
	ctl := w.ctl
	w.at(w.now.Add(w.lag), func() {
		if ctl != nil && w.ctl == ctl && apply(ctl) {
			w.sync()
		}
	})
}

// edit changes the CronJob as a user does.
func (w *world) edit(what string, options ...option) {
	next := w.cron.DeepCopy()
	for _, o := range options {
		o(next)
	}
	if fmt.Sprint(next.Spec) != fmt.Sprint(w.cron.Spec) {
		next.Generation++
	}
	w.logf("user: %s", what)
	w.store(next)
	w.until(w.now.Add(w.lag))
}

// setJob stores a new version of a Job, or deletes it if j is nil.
func (w *world) setJob(name string, j *batchv1.Job) {
	if j == nil {
		delete(w.jobs, name)
	} else {
		w.stamp(&j.ObjectMeta)
		w.jobs[name] = j
		j = j.DeepCopy()
	}
	w.notify(func(ctl *controller) bool {
		if j == nil {
			delete(ctl.jobs, name)
		} else {
			ctl.jobs[name] = j
		}
		return true
	})
}

// act carries a plan out.
func (w *world) act(p Plan) Outcomes {
	out := Outcomes{At: w.now, Classify: classify}
	for _, ref := range p.Check {
		err, _ := w.request("GET " + ref.Name)
		if j := w.jobs[ref.Name]; err == nil && (j == nil || j.UID != ref.UID) {
			err = apierrors.NewNotFound(resource, ref.Name)
		}
		w.logf("GET %s: %v", ref.Name, err)
		out.Check = append(out.Check, CheckOutcome{Err: err})
	}
	for _, del := range p.Replace {
		err := w.deleteJob(del)
		out.Replace = append(out.Replace, err)
		if err != nil && !apierrors.IsNotFound(err) {
			return out
		}
	}
	for _, s := range p.Start {
		r := w.createJob(s)
		out.Start = append(out.Start, r)
		if r.Err != nil && !apierrors.IsAlreadyExists(r.Err) {
			break
		}
	}
	for _, del := range p.Prune {
		out.Prune = append(out.Prune, w.deleteJob(del))
	}
	return out
}

func (w *world) deleteJob(del Deletion) error {
	err, carriedOut := w.request("DELETE " + del.Name)
	if err != nil && !carriedOut {
		return err
	}
	j := w.jobs[del.Name]
	if j == nil || j.UID != del.UID {
		return apierrors.NewNotFound(resource, del.Name)
	}
	w.logf("DELETE %s", del.Name)
	w.setJob(del.Name, nil)
	return err
}

func (w *world) createJob(s spec.Start) StartOutcome {
	err, carriedOut := w.request("POST " + s.Name)
	if err != nil && !carriedOut {
		return StartOutcome{Err: err, At: w.now}
	}
	if old := w.jobs[s.Name]; old != nil {
		w.logf("POST %s: it exists", s.Name)
		child := spec.ChildFromBatch(old)
		return StartOutcome{Err: apierrors.NewAlreadyExists(resource, s.Name), Job: &child, At: w.now}
	}
	job := spec.JobFor(w.ctl.cron, s).DeepCopy()
	w.serial++
	job.UID = types.UID(fmt.Sprintf("job-%d", w.serial))
	job.CreationTimestamp = metav1.NewTime(w.now.Truncate(time.Second))
	job.Status.StartTime = &job.CreationTimestamp
	w.logf("POST %s, due %s", s.Name, job.Annotations[batchv1.CronJobScheduledTimestampAnnotation])
	w.created = append(w.created, job)
	if w.onCreate != nil {
		w.onCreate(job)
	}
	w.setJob(s.Name, job)
	if after, how := w.run(job); after > 0 {
		w.at(w.now.Add(after), func() { w.finish(s.Name, job.UID, how) })
	}
	if err != nil {
		return StartOutcome{Err: err, At: w.now}
	}
	child := spec.ChildFromBatch(job)
	return StartOutcome{Job: &child, At: w.now}
}

// finish finishes a Job.
func (w *world) finish(name string, uid types.UID, how batchv1.JobConditionType) {
	j := w.jobs[name]
	if j == nil || j.UID != uid {
		return
	}
	j = j.DeepCopy()
	now := metav1.NewTime(w.now.Truncate(time.Second))
	j.Status.Conditions = append(j.Status.Conditions, batchv1.JobCondition{Type: how, Status: corev1.ConditionTrue, LastTransitionTime: now})
	if how == batchv1.JobComplete {
		j.Status.CompletionTime = &now
	}
	w.logf("%s ends: %s", name, how)
	w.setJob(name, j)
}

// remove deletes a Job as a user does.
func (w *world) remove(name string) {
	w.logf("user: deletes %s", name)
	w.setJob(name, nil)
	w.until(w.now.Add(w.lag))
}

// logHistory logs the run history as a command prints it.
func (w *world) logHistory() {
	c := spec.FromBatch(w.cron)
	o := Observed{CronJob: c, Rules: Read(c, time.LoadLocation, time.UTC), Now: w.now, Options: DefaultOptions()}
	for _, j := range w.jobs {
		o.Children = append(o.Children, spec.ChildFromBatch(j))
	}
	w.log = append(w.log, "history:")
	for _, t := range History(o) {
		w.log = append(w.log, "    "+row(c.Name, t))
	}
}

func row(cronJob string, t record.Tick) string {
	due := t.Due.UTC().Format("01-02 15:04:05")
	if t.Count > 1 {
		due += fmt.Sprintf(" … %s (%d times)", t.Through.UTC().Format("01-02 15:04:05"), t.Count)
	}
	cells := []string{due, t.String()}
	if t.Outcome == record.Started {
		cells = append(cells, t.Job(cronJob), "late "+t.Late.String(), "took "+t.Took.String())
	}
	if why := view.Why(t); why != "" {
		cells = append(cells, why)
	}
	return strings.Join(cells, "; ")
}

func seededFrom(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0)) }

// classify stands in for the controller's classification of API errors.
func classify(err error) ErrorClass {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	rejected := ok && status.Status().Code < 500
	return ErrorClass{Rejected: rejected, Transient: !rejected, Gone: apierrors.IsNotFound(err) || apierrors.IsConflict(err)}
}
