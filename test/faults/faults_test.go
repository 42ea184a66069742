// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/drover-dev/drover/internal/testutil/simulate"
)

const (
	failover  = 15 * time.Second // the default lease duration
	cacheLag  = 20 * time.Second
	lateDelay = 12 * time.Second // from the failover until the old leader's writes arrive
)

// fault is something that goes wrong at one write.
type fault struct {
	name   string
	inject func(r *run, w *request)
}

// basicFaults are combined into pairs. The others vary one of them, and are injected only on their own.
var (
	basicFaults = []fault{
		{"crash-before", func(r *run, w *request) { r.failOver(w.from) }},
		{"crash-after", func(r *run, w *request) {
			r.execute(w)
			r.failOver(w.from)
		}},
		{"lost-response", func(r *run, w *request) {
			r.execute(w)
			w.response <- simulate.ErrorResponse(apierrors.NewTimeoutError("the response was lost", 0))
		}},
		{"conflict", (*run).conflict},
		{"stale-cache", func(r *run, w *request) {
			r.lag(w, func(resource *simulate.Resource) bool { return resource == w.Resource })
		}},
		{"second-leader", func(r *run, w *request) { r.pause(w, true) }},
	}
	lateWrite        = fault{"late-write", func(r *run, w *request) { r.pause(w, false) }}
	staleOtherCaches = fault{"stale-other-caches", func(r *run, w *request) {
		r.lag(w, func(resource *simulate.Resource) bool { return resource != w.Resource })
	}}
)

// releases hand the adopted CronJobs back to the built-in controller while the write is in flight.
var releases = []fault{
	{"release", func(r *run, w *request) {
		r.release()
		w.response <- r.execute(w)
	}},
	{"release-and-crash", func(r *run, w *request) {
		r.release()
		r.execute(w)
		r.failOver(w.from)
	}},
	{"release-unseen", func(r *run, w *request) { // Drover's cache shows an adopted CronJob for 20 s more
		r.release()
		r.lag(w, func(resource *simulate.Resource) bool { return resource.Kind == "CronJob" })
	}},
}

// injection is a fault at one write.
type injection struct {
	fault

	at write
	n  int // the position of that write in the run from which it was taken, counted from 1
}

func (i injection) String() string { return fmt.Sprintf("%s@%d", i.name, i.n) }

// write identifies a write across runs. Its position would not: concurrent syncs can change their order.
type write struct {
	Request    string // without the generated parts of names
	Occurrence int    // of that request in the run, counted from 1
}

var generatedPart = regexp.MustCompile(`(pods/.*)-[a-z0-9]{5}$|-uid-\d+|-pvc-\w+`)

// recordWrite adds a leader's write to the result.
func (r *run) recordWrite(w *request) write {
	next := write{generatedPart.ReplaceAllString(w.String(), "$1"), 1}
	for _, earlier := range r.writes {
		if earlier.Request == next.Request {
			next.Occurrence++
		}
	}
	r.writes = append(r.writes, next)
	return next
}

// failOver kills the leader, and starts the next one when its lease has expired. It returns the writes that were on their way.
func (r *run) failOver(leader *process) (inFlight []*request) {
	r.pending = slices.DeleteFunc(r.pending, func(w *request) bool {
		if w.from == leader {
			inFlight = append(inFlight, w)
		}
		return w.from == leader
	})
	leader.kill()
	r.after(failover, r.startLeader)
	return inFlight
}

// conflict lets another client update the object just before the write. A create has no object yet, and loses the race for a
// ResourceQuota instead.
func (r *run) conflict(w *request) {
	if w.Method == http.MethodPost {
		r.rejectedCreate = true
		quotas := schema.GroupResource{Resource: "resourcequotas"}
		w.response <- simulate.ErrorResponse(apierrors.NewConflict(quotas, "quota", errors.New("the object has been modified")))
		return
	}
	if o := r.server.Target(w.Request); o != nil {
		r.must(r.server.Patch(o, fmt.Sprintf("metadata: {annotations: {touched: '%d'}}", r.steps), ""))
	}
	w.response <- r.execute(w)
}

// lag executes a write, and holds back the events of some resources from then on.
func (r *run) lag(w *request, affects func(*simulate.Resource) bool) {
	w.from.lags = append(w.from.lags, lag{affects, time.Now().Add(cacheLag)})
	r.after(cacheLag, func() { r.lastWrite = time.Now() }) // the events need their own quiet period
	w.response <- r.execute(w)
}

// pause stops the leader while w and its concurrent writes are in flight. They arrive lateDelay after the next leader has
// started or, if race is set, just before that leader's first write, which was decided without them. The old leader sends
// nothing more, because its transport checks the age of the lease.
func (r *run) pause(w *request, race bool) {
	inFlight := append([]*request{w}, r.failOver(w.from)...)
	arrive := func() {
		for _, w := range inFlight {
			r.execute(w)
		}
		inFlight = nil
	}
	r.after(failover+lateDelay, arrive)
	if race {
		r.beforeNextWrite = arrive
	}
}
