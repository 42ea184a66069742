// SPDX-License-Identifier: Apache-2.0

package archive

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	reasonSetAside = "a run, pod or log could not be stored; the recorder's log names it"
	// setAsideWindow is how long one gap covers the further records of a namespace that are set aside.
	setAsideWindow = time.Hour
)

// SetAside is a record that can never be stored.
type SetAside struct {
	Namespace, Name string // of the run or pod; empty for any other write
	Err             error
}

// UpdateEach applies changes in one transaction. A change that fails because of its data is left out, except for the position that it
// sets, and its namespace gets a gap. Retrying it would stop the recording of all namespaces. Changes can be called twice.
func (w *Writer) UpdateEach(ctx context.Context, changes []func(*Tx) error) (setAside []SetAside, err error) {
	err = rejectPanic(func() error {
		return w.Update(ctx, func(t *Tx) error {
			for _, change := range changes {
				if err := change(t); err != nil {
					return err
				}
			}
			return nil
		})
	})
	if !isRejection(err) {
		return nil, err
	}
	// Savepoints are too slow for the usual case.
	err = w.Update(ctx, func(t *Tx) error {
		for _, change := range changes {
			t.subject = nil
			rejection, err := t.attempt(func() error { return change(t) })
			if err == nil && rejection != nil {
				record := SetAside{Err: rejection}
				if t.subject != nil {
					record.Namespace, record.Name = t.subject.GetNamespace(), t.subject.GetName()
				}
				setAside, err = append(setAside, record), t.markSetAside(record.Namespace)
			}
			if err != nil {
				return err
			}
		}
		return t.diagnoseEach()
	})
	if err != nil {
		return nil, err
	}
	return setAside, nil
}

// diagnoseEach leaves a run without a diagnosis if that cannot be computed, for example from a pod that an earlier release stored.
func (t *Tx) diagnoseEach() error {
	for run := range t.undiagnosed {
		rejection, err := t.attempt(func() error { return t.storeDiagnosis(run) })
		if err == nil && rejection != nil {
			_, err = t.exec("UPDATE runs SET diagnosis = 'null' WHERE uid = $1 AND diagnosis IS NULL", run) // or readers would try again
		}
		if err != nil {
			return err
		}
	}
	clear(t.undiagnosed)
	return nil
}

// attempt undoes a write that fails because of its data, and returns that failure separately.
func (t *Tx) attempt(write func() error) (rejection, err error) {
	if _, err := t.exec("SAVEPOINT record"); err != nil {
		return nil, err
	}
	if err = t.store.classify(rejectPanic(write)); isRejection(err) {
		rejection = err
		clear(t.buckets) // it may have created one
		_, err = t.exec("ROLLBACK TO SAVEPOINT record")
	}
	if err == nil {
		_, err = t.exec("RELEASE SAVEPOINT record")
	}
	return rejection, err
}

func (t *Tx) markSetAside(namespace string) error {
	now := time.Now()
	extended, err := t.exec("UPDATE gaps SET finished = $1 WHERE namespace = $2 AND reason = $3 AND finished >= $4",
		now.Unix()+1, namespace, reasonSetAside, now.Add(-setAsideWindow).Unix())
	if err != nil || extended > 0 {
		return err
	}
	return t.insertGap(Gap{From: now, To: now.Add(time.Second), Namespace: namespace, Reason: reasonSetAside})
}

func isRejection(err error) bool {
	_, unreadable := errors.AsType[decodeError](err)
	return unreadable || errors.Is(err, ErrRejected)
}

func rejectPanic(do func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: panic: %v", ErrRejected, p)
		}
	}()
	return do()
}
