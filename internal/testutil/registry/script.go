// SPDX-License-Identifier: Apache-2.0

package registry

import (
	"fmt"
	"os"
	"slices"
)

// Main lets a program that is not a test use this package. It calls run, then the cleanup functions, and exits. The
// exit code is 1 after Fatal. The TB is not safe for concurrent use.
func Main(run func(TB)) {
	s := &script{}
	run(s)
	s.exit(0)
}

type script struct {
	cleanups []func()
}

func (*script) Helper() {}

func (s *script) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

func (s *script) Fatal(args ...any) {
	fmt.Fprintln(os.Stderr, args...)
	s.exit(1)
}

func (s *script) TempDir() string {
	dir, err := os.MkdirTemp("", "drover-")
	check(s, err)
	s.Cleanup(func() { check(s, os.RemoveAll(dir)) })
	return dir
}

func (s *script) exit(code int) {
	for i, cleanup := range slices.Backward(s.cleanups) {
		s.cleanups = s.cleanups[:i] // a cleanup function may call Fatal
		cleanup()
	}
	os.Exit(code)
}
