// SPDX-License-Identifier: Apache-2.0

package crontab

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/drover-dev/drover/internal/core/schedule"
)

// randomField returns a field and the values that it stands for.
func randomField(rng *rand.Rand, f field) (string, map[int]bool) {
	spell := func(v int) string {
		if names := strings.Fields(f.names); v-f.low < len(names) && rng.IntN(2) == 0 {
			return strings.ToUpper(names[v-f.low][:3])
		}
		return fmt.Sprintf("%02d", v)
	}
	var items []string
	values := map[int]bool{}
	for range 1 + rng.IntN(2) {
		low := f.low + rng.IntN(f.high-f.low+1)
		high, step, item := low, 1, spell(low)
		switch rng.IntN(3) {
		case 0:
			low, high, item = f.low, f.high, "*"
		case 1:
			high += rng.IntN(f.high - low + 1)
			item += "-" + spell(high)
		}
		if low < high && rng.IntN(2) == 0 {
			step += rng.IntN(8)
			item += fmt.Sprint("/", step)
		}
		for v := low; v <= high; v += step {
			values[v] = true
		}
		items = append(items, item)
	}
	return strings.Join(items, ","), values
}

// The oracle applies cron's matching rule to each day of a year, and to each minute of the first matching day.
func TestTranslatedSchedulesFireWhenCronWould(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		var text [5]string
		var has [5]map[int]bool
		for i, f := range fields {
			text[i], has[i] = randomField(rng, f)
		}
		translated, _, err := cutSchedule(strings.Join(text[:], " "))
		s, parseErr := schedule.Parse(translated.Expr, time.LoadLocation)
		if err != nil || parseErr != nil {
			t.Fatalf("%q: %v, %v", text, err, parseErr)
		}
		s = s.WithBothDays(translated.BothDays)
		check := func(from time.Time, span time.Duration, want bool) {
			next := s.Next(from.Add(-1))
			if got := !next.IsZero() && next.Sub(from) < span; got != want {
				t.Fatalf("%q as %+v: fires within %v of %v is %t", text, translated, span, from, got)
			}
		}
		minutes := 24 * 60
		for day := time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC); day.Year() == 2028; day = day.AddDate(0, 0, 1) {
			dom, dow := has[2][day.Day()], has[4][int(day.Weekday())] || day.Weekday() == time.Sunday && has[4][7]
			fires := has[3][int(day.Month())] && (dom && dow || (dom || dow) && text[2][0] != '*' && text[4][0] != '*')
			check(day, 24*time.Hour, fires)
			for fires && minutes > 0 {
				minutes--
				check(day.Add(time.Duration(minutes)*time.Minute), time.Minute, has[1][minutes/60] && has[0][minutes%60])
			}
		}
	}
}

func TestTranslatedSchedulesMatchDebianCron(t *testing.T) {
	data, err := os.ReadFile("testdata/debian-cron.txt")
	if err != nil {
		t.Fatal(err)
	}
	start := time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)
	for line := range strings.Lines(string(data)) {
		if line[0] == '#' {
			continue
		}
		text, want, _ := strings.Cut(line, "\t")
		translated, _, err := cutSchedule(text)
		s, parseErr := schedule.Parse(translated.Expr, time.LoadLocation)
		if err != nil || parseErr != nil {
			t.Fatalf("%q: %v, %v", text, err, parseErr)
		}
		s = s.WithBothDays(translated.BothDays)
		var runs, minutes int64
		for at := s.Next(start.Add(-1)); at.Year() == start.Year(); at = s.Next(at) {
			runs, minutes = runs+1, minutes+int64(at.Sub(start)/time.Minute)
		}
		if got := fmt.Sprintln(runs, minutes); got != want {
			t.Errorf("%q as %+v: got %q, want %q", text, translated, got, want)
		}
	}
}

func TestPercentSigns(t *testing.T) {
	for text, want := range map[string][2]string{
		`date +\%F`:      {"date +%F", ""},
		`cat%one%%100\%`: {"cat", "one\n\n100%\n"},
		`cat%a\\%b\\c`:   {"cat", `a\%b\\c` + "\n"},
		`cat%one%`:       {"cat", "one\n"},
		`echo \\%a\b`:    {`echo \\`, "a\\b\n"},
		`echo é\é \ `:    {`echo é\é \ `, ""},
	} {
		if command, input := splitInput(text); [2]string{command, input} != want {
			t.Errorf("%q: got %q and %q, want %q", text, command, input, want)
		}
	}
}
