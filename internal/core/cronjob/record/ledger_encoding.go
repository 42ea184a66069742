// SPDX-License-Identifier: Apache-2.0

package record

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
)

// errLedger marks text that is not a valid ledger of the CronJob.
var errLedger = errors.New("no valid run history for this CronJob")

// Limits of a stored ledger. One with DefaultOptions has about 60 words, and at most 23 KiB.
const (
	maxLedgerBytes = 64 << 10
	maxLedgerWords = 512
	maxKeyBytes    = 16
)

// ledgerVersion is the first word of the text. Other versions are rejected.
const ledgerVersion = "1"

// Encode returns the ledger as words separated by spaces, about 12 bytes per run: the version, a prefix of the CronJob's UID, the
// header, ";" and the entries. Numbers are in base 36, and times are Unix seconds. Zero values are omitted.
//
// A header word is a letter and a value: A Until, B Origin, C Suspended, E Edge, F Floor, G Generation, H Adopted, I BuiltIn, K
// Key, R WasStep, and S and X for the succeeded and failed Results, as a TimeSet with commas.
//
// An entry is the seconds since the previous entry's Through, the Outcome, and then letters with values: E Edge, I Inferred, N
// Count minus one, U the seconds from Due to Through, L Late in milliseconds, R a letter for Result, T Took in seconds. A colon
// and the URL-escaped Detail come last.
func (l Ledger) Encode(uid types.UID) string {
	b := make([]byte, 0, 64+16*len(l.Ticks))
	word := func(letter byte, v int64) {
		b = append(b, ' ', letter)
		b = strconv.AppendInt(b, v, 36)
	}
	b = append(b, ledgerVersion+" "...)
	b = append(b, uidPrefix(uid)...)
	for _, h := range [...]struct {
		letter byte
		at     time.Time
	}{{'A', l.Until}, {'B', l.Origin}, {'C', l.Suspended}, {'F', l.Floor}} {
		if !h.at.IsZero() {
			word(h.letter, h.at.Unix())
		}
	}
	if l.Key != "" {
		b = append(b, " K"+l.Key...)
	}
	if l.Generation != 0 {
		word('G', l.Generation)
	}
	if l.Edge {
		word('E', 1)
	}
	if l.BuiltIn {
		word('I', 1)
	}
	if l.Adopted != 0 {
		word('H', l.Adopted)
	}
	if l.WasStep {
		word('R', 1)
	}
	if set := l.Results.Succeeded; l.WasStep && len(set) > 0 {
		b = set.appendText(append(b, " S"...), ',')
	}
	if set := l.Results.Failed; l.WasStep && len(set) > 0 {
		b = set.appendText(append(b, " X"...), ',')
	}
	b = append(b, " ;"...)
	last := int64(0)
	part := func(letter byte, v int64) {
		if v != 0 {
			b = append(b, letter)
			b = strconv.AppendInt(b, v, 36)
		}
	}
	for _, t := range l.Ticks {
		b = append(b, ' ')
		b = strconv.AppendInt(b, t.Due.Unix()-last, 36)
		b = append(b, byte(t.Outcome))
		if t.Edge {
			part('E', 1)
		}
		if t.Inferred {
			part('I', 1)
		}
		part('N', int64(t.Count)-1)
		part('U', t.Through.Unix()-t.Due.Unix())
		part('L', t.Late.Milliseconds())
		if t.Result != spec.Running {
			b = append(b, 'R', resultLetter(t.Result))
		}
		part('T', int64(t.Took/time.Second))
		if t.Detail != "" {
			b = append(b, ':')
			b = append(b, url.QueryEscape(t.Detail)...)
		}
		last = t.Through.Unix()
	}
	return string(b)
}

// uidPrefix identifies a ledger's CronJob, so that a copied manifest does not inherit the history.
func uidPrefix(uid types.UID) string {
	text := strings.ReplaceAll(string(uid), " ", "-")
	return text[:min(len(text), 8)]
}

func resultLetter(r spec.Result) byte {
	if r == spec.Replaced {
		return 'N' // for the next one
	}
	return r[0]
}

func resultOf(letter byte) (spec.Result, bool) {
	for _, r := range [...]spec.Result{spec.Complete, spec.Failed, spec.Replaced, spec.Gone} {
		if resultLetter(r) == letter {
			return r, true
		}
	}
	return spec.Running, false
}

// DecodeLedger parses the result of Encode for the CronJob with that UID. On an error it returns the zero Ledger.
func DecodeLedger(text string, uid types.UID) (Ledger, error) {
	if len(text) > maxLedgerBytes || strings.Count(text, " ") > maxLedgerWords {
		return Ledger{}, fmt.Errorf("parsing the run history: %w: it is too long", errLedger)
	}
	version, rest, _ := strings.Cut(text, " ")
	owner, rest, _ := strings.Cut(rest, " ")
	if version != ledgerVersion || owner != uidPrefix(uid) {
		return Ledger{}, errLedger
	}
	var l Ledger
	for {
		word, after, more := strings.Cut(rest, " ")
		rest = after
		if word == ";" {
			break
		}
		if err := l.decodeHead(word); err != nil {
			return Ledger{}, err
		}
		if !more {
			return Ledger{}, fmt.Errorf("parsing the run history: %w: it has no entries", errLedger)
		}
	}
	if rest == "" {
		return l, nil
	}
	last := int64(0)
	l.Ticks = make([]Tick, 0, 1+strings.Count(rest, " "))
	for rest != "" {
		word, after, _ := strings.Cut(rest, " ")
		rest = after
		t, err := decodeTick(word, last)
		if err != nil {
			return Ledger{}, err
		}
		last = t.Through.Unix()
		l.Ticks = append(l.Ticks, t)
	}
	return l, nil
}

func (l *Ledger) decodeHead(word string) error {
	if len(word) < 2 {
		return fmt.Errorf("parsing %q in the run history: %w", word, errLedger)
	}
	letter, value := word[0], word[1:]
	if letter == 'K' && len(value) <= maxKeyBytes {
		l.Key = value
		return nil
	}
	if letter == 'S' || letter == 'X' {
		set, err := ParseTimeSet(value)
		switch {
		case err != nil || len(set) > maxResultStrides:
			return fmt.Errorf("parsing %.40q in the run history: %w", word, errLedger)
		case letter == 'S':
			l.Results.Succeeded = set
		default:
			l.Results.Failed = set
		}
		return nil
	}
	n, err := strconv.ParseInt(value, 36, 64)
	if err != nil || n > MaxUnix || n < 0 {
		return fmt.Errorf("parsing %q in the run history: %w", word, errLedger)
	}
	switch letter {
	case 'A':
		l.Until = time.Unix(n, 0).UTC()
	case 'B':
		l.Origin = time.Unix(n, 0).UTC()
	case 'C':
		l.Suspended = time.Unix(n, 0).UTC()
	case 'F':
		l.Floor = time.Unix(n, 0).UTC()
	case 'G':
		l.Generation = n
	case 'E':
		l.Edge = n == 1
	case 'I':
		l.BuiltIn = n == 1
	case 'H':
		l.Adopted = n
	case 'R':
		l.WasStep, l.Results.Kept = n == 1, n == 1
	default:
		return fmt.Errorf("parsing %q in the run history: %w", word, errLedger)
	}
	return nil
}

// MaxUnix is the latest time in stored state: the end of the year 9999.
const MaxUnix = 253402300799

// decodeTick parses an entry. last is the Unix time at which the previous one ends.
func decodeTick(word string, last int64) (Tick, error) {
	bad := func() (Tick, error) {
		return Tick{}, fmt.Errorf("parsing entry %q of the run history: %w", word, errLedger)
	}
	head, detail, _ := strings.Cut(word, ":")
	delta, head, err := leadingNumber(head)
	if err != nil || head == "" || delta < 0 || delta > MaxUnix || last+delta > MaxUnix || last > 0 && delta == 0 {
		return bad()
	}
	t := Tick{Due: time.Unix(last+delta, 0).UTC(), Count: 1, Outcome: Outcome(head[0])}
	t.Through = t.Due
	if strings.IndexByte("SWAPEMQXODLFZBC", head[0]) < 0 {
		return bad()
	}
	for head = head[1:]; head != ""; {
		letter := head[0]
		head = head[1:]
		if letter == 'R' {
			var ok bool
			if head == "" {
				return bad()
			}
			if t.Result, ok = resultOf(head[0]); !ok {
				return bad()
			}
			head = head[1:]
			continue
		}
		var v int64
		if v, head, err = leadingNumber(head); err != nil || v > MaxUnix || v < 0 && letter != 'L' {
			return bad()
		}
		switch letter {
		case 'E':
			t.Edge = v == 1
		case 'I':
			t.Inferred = v == 1
		case 'N':
			t.Count = int(v) + 1
		case 'U':
			t.Through = time.Unix(min(last+delta+v, MaxUnix), 0).UTC()
		case 'L':
			t.Late = time.Duration(min(max(v, -1000), MaxUnix)) * time.Millisecond
		case 'T':
			t.Took = time.Duration(min(v, int64(1e9))) * time.Second
		default:
			return bad()
		}
	}
	// Scheduled times are at least a second apart, and each start has an entry of its own.
	span := t.Through.Unix() - t.Due.Unix()
	if (t.Count > 1) != (span > 0) || int64(t.Count) > span+1 || t.Outcome == Started && t.Count > 1 {
		return bad()
	}
	if detail == "" {
		return t, nil
	}
	if t.Detail, err = url.QueryUnescape(detail); err != nil || len(t.Detail) > maxDetail {
		return bad()
	}
	t.Detail = Printable(t.Detail)
	return t, nil
}

// leadingNumber parses the lower-case base-36 number at the start of text.
func leadingNumber(text string) (n int64, rest string, err error) {
	i, sign := 0, int64(1)
	if text != "" && text[0] == '-' {
		i, sign = 1, -1
	}
	digits := i
	for ; i < len(text); i++ {
		switch c := text[i]; {
		case c >= '0' && c <= '9':
			n = n*36 + int64(c-'0')
		case c >= 'a' && c <= 'z':
			n = n*36 + int64(c-'a'+10)
		default:
			if i == digits {
				return 0, "", errLedger
			}
			return sign * n, text[i:], nil
		}
		if i-digits > 11 {
			return 0, "", errLedger
		}
	}
	if i == digits {
		return 0, "", errLedger
	}
	return sign * n, "", nil
}
