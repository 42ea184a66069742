// SPDX-License-Identifier: Apache-2.0

package notify

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// maxOutbox limits the undelivered digests, and maxOutboxWithLogs those that keep log lines.
	maxOutbox         = 1000
	maxOutboxWithLogs = 100
	// maxOutboxAge is how long a digest is retried after its latest event.
	maxOutboxAge = 72 * time.Hour
	// When more than maxSeparate digests are due for a target, up to maxCombined share one message.
	maxSeparate = 5
	maxCombined = 25
)

// digest is the undelivered events of one subject for one target.
type digest struct {
	Target  string  `json:"target"`
	Subject subject `json:"subject"`
	Entries []entry `json:"entries"` // one for each kind of event, the latest first
	Updated int64   `json:"updated"`
}

// entry is Count events of one kind, with the details of the latest.
type entry struct {
	Event Event  `json:"event"`
	Count int    `json:"count"`
	Text  string `json:"text"`
	Log   string `json:"log,omitempty"`
}

func (s *state) find(target string, of subject) *digest {
	for _, d := range s.Outbox {
		if d.Target == target && d.Subject == of {
			return d
		}
	}
	return nil
}

func (s *state) enqueue(target string, of subject, e entry, now time.Time) {
	d := s.find(target, of)
	if d == nil {
		d = &digest{Target: target, Subject: of}
		s.Outbox = append(s.Outbox, d)
	}
	if e.Count = d.count(e.Event) + 1; len(s.Outbox) > maxOutboxWithLogs {
		e.Log = ""
	}
	d.Entries = slices.Insert(slices.DeleteFunc(d.Entries, func(old entry) bool { return old.Event == e.Event }), 0, e)
	d.Updated, s.dirty = now.Unix(), true
}

func (d *digest) count(event Event) int {
	for _, e := range d.Entries {
		if e.Event == event {
			return e.Count
		}
	}
	return 0
}

func (d *digest) sentKey(event Event) string {
	return keyOf(d.Target + " " + d.Subject.String() + " " + string(event))
}

// due returns copies of the digests for a target's next message. A digest is due unless all its events are recent repeats.
func (s *state) due(name string, target Target, now time.Time) (batch []digest) {
	for _, d := range s.Outbox {
		if d.Target == name && target.allows(d.Subject.Namespace) && len(batch) < maxCombined && slices.ContainsFunc(d.Entries, func(e entry) bool {
			return now.Sub(time.Unix(s.Sent[d.sentKey(e.Event)], 0)) >= target.repeatInterval()
		}) {
			batch = append(batch, digest{Target: name, Subject: d.Subject, Entries: slices.Clone(d.Entries)})
		}
	}
	if len(batch) > maxSeparate {
		return batch
	}
	return batch[:min(1, len(batch))]
}

// delivered removes the events of batch. Those that arrived during its delivery stay.
func (s *state) delivered(batch []digest, now time.Time) {
	for _, sent := range batch {
		for _, e := range sent.Entries {
			s.Sent[sent.sentKey(e.Event)] = now.Unix()
		}
		if d := s.find(sent.Target, sent.Subject); d != nil {
			for i := range d.Entries {
				d.Entries[i].Count -= sent.count(d.Entries[i].Event)
			}
			d.Entries = slices.DeleteFunc(d.Entries, func(e entry) bool { return e.Count <= 0 })
		}
	}
	s.Outbox, s.dirty = slices.DeleteFunc(s.Outbox, func(d *digest) bool { return len(d.Entries) == 0 }), true
}

// postpone moves a digest to the end, so that a message that its target rejects does not block the others.
func (s *state) postpone(failed digest) {
	if d := s.find(failed.Target, failed.Subject); d != nil {
		s.Outbox = append(slices.DeleteFunc(s.Outbox, func(other *digest) bool { return other == d }), d)
	}
}

// expire drops digests beyond the limits of the outbox and returns their number.
func (s *state) expire(now time.Time) int {
	before := len(s.Outbox)
	s.Outbox = slices.DeleteFunc(s.Outbox[max(0, before-maxOutbox):], func(d *digest) bool { return d.Updated < now.Add(-maxOutboxAge).Unix() })
	s.dirty = s.dirty || len(s.Outbox) < before
	return before - len(s.Outbox)
}

var phrases = map[Event]string{Failed: "failed", Missed: "missed a run", LongRunning: "is running longer than expected", Recovered: "recovered"}

func (d *digest) title() string {
	latest := d.Entries[0]
	if latest.Count > 1 {
		return fmt.Sprintf("%s %s (%d times)", d.Subject, phrases[latest.Event], latest.Count)
	}
	return d.Subject.String() + " " + phrases[latest.Event]
}

func render(batch []digest, target Target) Message {
	var body strings.Builder
	if len(batch) > 1 {
		for _, d := range batch {
			_, cause, _ := strings.Cut(d.Entries[0].Text, "\n")
			fmt.Fprintf(&body, "%s. %.80s\n", d.title(), strings.ReplaceAll(cause, "\n", " "))
		}
		count := strconv.Itoa(len(batch))
		return Message{Title: "[drover] Notifications for " + count + " workloads", Body: body.String(), Fields: map[string]string{"event": "summary", "count": count}}
	}
	d := batch[0]
	for _, e := range d.Entries {
		if e.Count > 1 {
			fmt.Fprintf(&body, "The latest of %d: ", e.Count)
		}
		body.WriteString(e.Text + "\n\n")
		if log := lastLines(e.Log, target.LogLines); log != "" { // the target may allow fewer by now
			body.WriteString("Last log lines:\n" + log + "\n\n")
		}
	}
	fmt.Fprintf(&body, "Details: drover -n %s explain %s/%s\n", d.Subject.Namespace, d.Subject.Kind, d.Subject.Name)
	return Message{Title: "[drover] " + d.title(), Body: body.String(), Fields: map[string]string{
		"event": string(d.Entries[0].Event), "count": strconv.Itoa(d.Entries[0].Count), "kind": d.Subject.Kind, "namespace": d.Subject.Namespace, "name": d.Subject.Name,
	}}
}
