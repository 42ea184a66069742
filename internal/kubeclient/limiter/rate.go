// SPDX-License-Identifier: Apache-2.0

package limiter

import (
	"context"
	"time"

	"golang.org/x/time/rate"
)

// tokens limits the requests per second. A permit comes with a token, so that tokens follow the classes and the namespaces' turns.
// client-go's own bucket would serve requests in order of arrival, before they reach the Limiter.
type tokens struct {
	bucket *rate.Limiter

	// Guarded by the Limiter's lock.
	passed [numClasses]int // tokens that went to other classes since this one began to wait or was last served
	armed  bool            // a timer grants the next permit
}

// LimitRate allows perSecond requests a second, in bursts of up to twice that many. Watches are exempt. It must be called before the
// first request.
func (l *Limiter) LimitRate(perSecond float64) {
	l.rate = &tokens{bucket: rate.NewLimiter(rate.Limit(perSecond), max(1, int(2*perSecond)))}
}

// takeToken reports whether a request of that class may start now. If not, it calls grant again when there is a token.
func (l *Limiter) takeToken(class Class) bool {
	t := l.rate
	if t == nil {
		return true
	}
	if t.bucket.Allow() {
		for other := range numClasses {
			if t.passed[other]++; other == class || len(l.turns[other]) == 0 {
				t.passed[other] = 0
			}
		}
		return true
	}
	if !t.armed {
		t.armed = true
		seconds := min((1-t.bucket.Tokens())/float64(t.bucket.Limit()), time.Hour.Seconds())
		time.AfterFunc(max(time.Microsecond, time.Duration(seconds*float64(time.Second))), func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			t.armed = false
			l.grant()
		})
	}
	return false
}

// isOwedTo reports whether a class needs the next token to get its minimum share. t may be nil.
func (t *tokens) isOwedTo(class Class) bool { return t != nil && t.passed[class] >= minShareDivisor-1 }

// wait takes a token for a request that has no permit of its own, ahead of those that wait for one. t may be nil.
func (t *tokens) wait(ctx context.Context) error {
	if t == nil {
		return nil
	}
	return t.bucket.Wait(ctx)
}
