// SPDX-License-Identifier: Apache-2.0

// Package testpostgres runs Debian's PostgreSQL for tests, on a Unix socket in a temporary directory. hack/test.sh installs it.
package testpostgres

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

const (
	startTimeout = 2 * time.Minute
	// nobody runs the server if the tests run as root, which PostgreSQL rejects.
	nobody = 65534
)

// Server is a PostgreSQL server.
type Server struct {
	bin, dir string
	schemas  atomic.Int64
	process  *os.Process
	exited   chan error
}

// Start starts a server that stops when the test finishes.
func Start(tb testing.TB) *Server {
	tb.Helper()
	s, err := create()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(s.remove)
	return s
}

// Shared is one server for the tests of a package. It starts on first use, and TestMain must call Run.
type Shared struct {
	once   sync.Once
	server *Server
	err    error
}

// Get returns the server. It is safe for concurrent use.
func (s *Shared) Get(tb testing.TB) *Server {
	tb.Helper()
	if s.once.Do(func() { s.server, s.err = create() }); s.err != nil {
		tb.Fatal(s.err)
	}
	return s.server
}

// Run runs the tests, stops the server and returns the exit code.
func (s *Shared) Run(m *testing.M) int {
	code := m.Run()
	if s.server != nil {
		s.server.remove()
	}
	return code
}

func create() (_ *Server, err error) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // the pattern is valid
	if path, err := exec.LookPath("initdb"); err == nil && len(found) == 0 {
		found = append(found, path)
	}
	if len(found) == 0 {
		return nil, errors.New("PostgreSQL is not installed: run hack/need.sh postgresql")
	}
	s := &Server{bin: filepath.Dir(found[len(found)-1])}
	if err = s.createDir(); err == nil {
		err = s.run("initdb", "--pgdata=data", "--username=drover", "--auth=trust", "--no-sync", "--encoding=UTF8", "--locale=C")
	}
	if err == nil {
		err = s.Start()
	}
	if err != nil {
		s.remove()
		return nil, err
	}
	return s, nil
}

// createDir does not use TMPDIR: the path of a socket must be short, and reachable for another user.
func (s *Server) createDir() (err error) {
	if s.dir, err = os.MkdirTemp("/tmp", "drover-postgres"); err == nil && os.Geteuid() == 0 {
		err = os.Chown(s.dir, nobody, nobody)
	}
	return err
}

func (s *Server) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(filepath.Join(s.bin, name), args...)
	cmd.Dir, cmd.Env = s.dir, []string{"PGHOST=" + s.dir, "PGUSER=drover", "PGDATABASE=postgres"}
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	if os.Geteuid() == 0 {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: nobody, Gid: nobody}
	}
	return cmd
}

func (s *Server) run(name string, args ...string) error {
	if output, err := s.command(name, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("running %s: %w: %s", name, err, output)
	}
	return nil
}

// Start starts a stopped server, and waits until it accepts connections.
func (s *Server) Start() error {
	var log bytes.Buffer
	cmd := s.command("postgres", "-D", "data", "-k", s.dir, "-c", "listen_addresses=", "-c", "fsync=off", "-c", "dynamic_shared_memory_type=mmap")
	cmd.Stderr, cmd.SysProcAttr.Pdeathsig = &log, syscall.SIGQUIT
	started, exited := make(chan error), make(chan error, 1)
	go func() {
		runtime.LockOSThread() // the signal is sent when this thread exits
		err := cmd.Start()
		if started <- err; err == nil {
			exited <- cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return err
	}
	s.process, s.exited = cmd.Process, exited
	for timeout := time.After(startTimeout); s.run("pg_isready") != nil; {
		select {
		case err := <-exited:
			s.process = nil
			return fmt.Errorf("PostgreSQL exited: %w: %s", err, &log)
		case <-timeout:
			return errors.New("PostgreSQL did not become ready")
		case <-time.After(50 * time.Millisecond):
		}
	}
	return nil
}

// Stop disconnects all clients and waits for the server to exit.
func (s *Server) Stop() {
	if s.process != nil {
		_ = s.process.Signal(syscall.SIGINT) // fails only if it has exited
		<-s.exited                           //nolint:errcheck // it was told to exit
		s.process = nil
	}
}

func (s *Server) remove() {
	s.Stop()
	_ = os.RemoveAll(s.dir)
}

// Exec runs SQL statements as the superuser.
func (s *Server) Exec(tb testing.TB, statements string) {
	tb.Helper()
	if err := s.run("psql", "--no-psqlrc", "--command", statements); err != nil {
		tb.Fatal(err)
	}
}

// NewSchema creates an empty schema, and returns a connection URL that uses it.
func (s *Server) NewSchema(tb testing.TB) string {
	tb.Helper()
	name := fmt.Sprint("test", s.schemas.Add(1))
	s.Exec(tb, "CREATE SCHEMA "+name)
	return "postgres://drover@/postgres?" + url.Values{"host": {s.dir}, "search_path": {name}}.Encode()
}

// StartStandby starts a streaming replica of s, which stops when the test finishes.
func (s *Server) StartStandby(tb testing.TB) *Server {
	tb.Helper()
	standby := &Server{bin: s.bin}
	err := standby.createDir()
	tb.Cleanup(standby.remove)
	if err == nil {
		err = standby.run("pg_basebackup", "--pgdata=data", "--host="+s.dir, "--write-recovery-conf", "--checkpoint=fast", "--no-sync")
	}
	if err == nil {
		err = standby.Start()
	}
	if err != nil {
		tb.Fatal(err)
	}
	return standby
}

// Host returns the server's value for the parameter "host" of a connection URL.
func (s *Server) Host() string { return s.dir }
