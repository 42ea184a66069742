// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// step is a command of a guide.
type step struct {
	line    int
	command string
	output  []string
}

func parseSteps(page string) []step {
	var steps []step
	var inBlock, inHereDocument, continued bool
	for i, line := range strings.Split(page, "\n") {
		switch {
		case strings.HasPrefix(line, "```"):
			inBlock = line == "```console"
		case !inBlock:
		case inHereDocument || continued:
			steps[len(steps)-1].command += "\n" + line
			inHereDocument = inHereDocument && line != "EOF"
			continued = continued && strings.HasSuffix(line, `\`)
		case strings.HasPrefix(line, "$ "):
			steps = append(steps, step{line: i + 1, command: line[2:]})
			inHereDocument, continued = strings.Contains(line, "<<'EOF'"), strings.HasSuffix(line, `\`)
		case strings.TrimSpace(line) != "":
			last := &steps[len(steps)-1]
			last.output = append(last.output, line)
		}
	}
	return steps
}

var (
	exitComment = regexp.MustCompile(`# exits with (\d+)$`)
	// A reader repeats these until the cluster has caught up. Repeating any other command could hide that it failed.
	readOnly = regexp.MustCompile(`^kubectl (-n \S+ )?(get|logs|drover (ls|history|explain|logs|tree)) `)
	// The suffixes of scheduled Jobs, and random suffixes.
	suffix = regexp.MustCompile(`-(\d{8}|[bcdfghj-np-tv-xz24-9]{5})\b`)
	// Timestamps, times of day and durations.
	times = regexp.MustCompile(`\d{4}-\d\d-\d\d[T ]\d\d:\d\d[\d:.+Z]*|\b\d\d:\d\d(:\d\d)?\b|<?\b(\d[\d.]*(ms|[smhd]))+\b`)
)

func (s step) exitCode() int {
	if match := exitComment.FindStringSubmatch(s.command); match != nil {
		code, _ := strconv.Atoi(match[1]) // it consists of digits
		return code
	}
	return 0
}

// check compares a command's result with the page.
func (s step) check(output string, code int) error {
	if code != s.exitCode() {
		return fmt.Errorf("line %d: %s\nexited with %d, want %d:\n%s", s.line, s.command, code, s.exitCode(), output)
	}
	want := s.output
	for line := range strings.Lines(output) {
		if len(want) > 0 && matches(want[0], line) {
			want = want[1:]
		}
	}
	if len(want) > 0 {
		return fmt.Errorf("line %d: %s\ndid not print %q:\n%s", s.line, s.command, want[0], output)
	}
	return nil
}

func matches(want, got string) bool {
	normalize := func(line string) string {
		line = suffix.ReplaceAllString(line, "-*") // keeps the hyphen, so that "report-..." matches
		return strings.Join(strings.Fields(times.ReplaceAllString(line, "*")), " ")
	}
	pattern := strings.ReplaceAll(regexp.QuoteMeta(normalize(want)), `\.\.\.`, ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(normalize(got))
}
