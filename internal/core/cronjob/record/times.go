// SPDX-License-Identifier: Apache-2.0

package record

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MaxTimes limits the length of Times that are parsed from text.
const MaxTimes = 10_000

// Times is an ascending list of times. Its text form lists the seconds from each time to the next, starting at 1970,
// with "*N" for repeats: "1767225600 3600*23" is every hour of one day.
type Times []time.Time

// MarshalText implements encoding.TextMarshaler.
func (t Times) MarshalText() ([]byte, error) {
	var words []string
	for last := int64(0); len(t) > 0; {
		step, n := t[0].Unix()-last, 0
		for ; n < len(t) && t[n].Unix()-last == step; n++ {
			last += step
		}
		words, t = append(words, strings.TrimSuffix(fmt.Sprintf("%d*%d", step, n), "*1")), t[n:]
	}
	return []byte(strings.Join(words, " ")), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *Times) UnmarshalText(text []byte) error {
	*t = nil
	var last int64
	for word := range strings.FieldsSeq(string(text)) {
		seconds, repeats, _ := strings.Cut(word, "*")
		step, stepErr := strconv.ParseInt(seconds, 10, 64)
		n, err := strconv.Atoi(cmp.Or(repeats, "1"))
		if stepErr != nil || err != nil || step < 1 || n < 1 || n > MaxTimes-len(*t) || step > (MaxUnix-last)/int64(n) {
			return fmt.Errorf("invalid times %.40q", word)
		}
		for range n {
			last += step
			*t = append(*t, time.Unix(last, 0).UTC())
		}
	}
	return nil
}

// String returns the text form.
func (t Times) String() string {
	text, _ := t.MarshalText() // never fails
	return string(text)
}

// Sorted sorts t in place, and returns it without duplicates.
func (t Times) Sorted() Times {
	slices.SortFunc(t, time.Time.Compare)
	return slices.CompactFunc(t, time.Time.Equal)
}

// Contains reports whether due is in the list.
func (t Times) Contains(due time.Time) bool {
	_, found := slices.BinarySearchFunc(t, due, time.Time.Compare)
	return found
}

// With returns a list that also has due. It does not change t.
func (t Times) With(due time.Time) Times {
	i, found := slices.BinarySearchFunc(t, due, time.Time.Compare)
	if found {
		return t
	}
	return slices.Concat(t[:i], Times{due}, t[i:])
}

// Without returns a list that lacks due. It does not change t.
func (t Times) Without(due time.Time) Times {
	switch i, found := slices.BinarySearchFunc(t, due, time.Time.Compare); {
	case !found:
		return t
	case i == 0:
		return t[1:]
	default:
		return slices.Concat(t[:i], t[i+1:])
	}
}
