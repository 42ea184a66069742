// SPDX-License-Identifier: Apache-2.0

// Package e2e tests the built binary as a user runs it, and needs `make build` first. Each *.txtar file is a script
// with its input files and expected output. The scripts share one standalone cluster, each in its own namespace.
// CHECKLIST.md maps Volcano's end-to-end cases to these tests.
//
// Scripts can use these commands in addition to those of package testscript:
//
//	drover ARGS...          run drover in the namespace of the script
//	exits CODE ARGS...      the same, and drover exits with CODE
//	until PATTERN ARGS...   the same, repeated until the output matches PATTERN, for at most four minutes;
//	                        ^ and $ match at each line, so \A\z is the pattern for no output
//	paste CODE FILE PATTERN run in a shell the one command that the output in FILE advises and that matches PATTERN;
//	                        it exits with CODE
//	expand FILE...          replace $WORK in files by the directory of the script
//	ports FILE WORD...      replace words in a file by free ports; $WORD is then the port, and later files get the same one
//	release POD FILE        create the file that a pod waits for before it exits
package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"

	"github.com/drover-dev/drover/internal/kubeclient/volcano/client"
	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

// until polls with backoff, because each poll starts the binary.
const firstUntilPause, maxUntilPause = 200 * time.Millisecond, 1500 * time.Millisecond

// clientEnv spares each short-lived client its garbage collections, which are a third of its CPU time.
const clientEnv = "GOGC=1000"

// scriptSlots limits the scripts that run concurrently.
var scriptSlots = make(chan struct{}, 6)

// waitingScripts mostly wait for a schedule or a timeout. They start first and need no slot, so that they do not finish last.
var waitingScripts = []string{"cronjob-night", "jobflow-published", "vcjob-cron", "vcjob-minutes", "vcjob-edge-cases"}

func TestScripts(t *testing.T) {
	p := testcluster.Start(t, testcluster.Options{})
	binary, kube := testcluster.Binary(t), p.Client()
	vc, err := client.New(p.Config)
	if err != nil {
		t.Fatal(err)
	}
	awaitAdmission(t, vc)
	// The subtest waits for the parallel scripts, so that t.Context stays valid for them.
	t.Run("script", func(t *testing.T) {
		testscript.Run(t, testscript.Params{
			Dir: ".",
			Setup: func(env *testscript.Env) error {
				script := strings.TrimPrefix(filepath.Base(env.WorkDir), "script-")
				if !slices.Contains(waitingScripts, script) {
					scriptSlots <- struct{}{}
					env.Defer(func() { <-scriptSlots })
				}
				namespace := "e2e-" + script
				env.Vars = append(env.Vars, clientEnv)
				env.Setenv("PATH", filepath.Dir(binary)+string(os.PathListSeparator)+env.Getenv("PATH"))
				env.Setenv("DROVER_DATA_DIR", p.Dir)
				env.Setenv("NAMESPACE", namespace)
				return makeNamespace(t.Context(), kube, namespace)
			},
			Condition: func(name string) (bool, error) {
				if name != "root" {
					return false, fmt.Errorf("unknown condition %q", name)
				}
				return os.Geteuid() == 0, nil
			},
			Cmds: map[string]func(*testscript.TestScript, bool, []string){
				"drover": drover, "exits": exits, "until": until, "expand": expand, "ports": ports, "release": release, "paste": paste,
			},
		})
	})
}

// makeNamespace creates a namespace and waits for its default ServiceAccount, which pods need.
func makeNamespace(ctx context.Context, kube kubernetes.Interface, name string) error {
	if _, err := kube.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}, metav1.CreateOptions{}); err != nil {
		return err
	}
	return wait.PollUntilContextTimeout(ctx, pollEvery, outcomeLimit, true, func(ctx context.Context) (bool, error) {
		_, err := kube.CoreV1().ServiceAccounts(name).Get(ctx, "default", metav1.GetOptions{})
		return err == nil, nil
	})
}

var triedPorts atomic.Int32

// freePort returns an unused port below the ephemeral range, so that no connection takes it before a pod does. The script holds the UDP
// port of that number as a lock, because another run of these tests on the machine tries the same ports.
func freePort(ts *testscript.TestScript) string {
	for {
		port := strconv.Itoa(20_000 + int(triedPorts.Add(1)))
		lock, err := net.ListenPacket("udp", "127.0.0.1:"+port)
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		ts.Check(err)
		ts.Defer(func() { _ = lock.Close() })
		listener, err := net.Listen("tcp", ":"+port)
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		ts.Check(err)
		ts.Check(listener.Close())
		return port
	}
}

func ports(ts *testscript.TestScript, _ bool, args []string) {
	if len(args) < 2 {
		ts.Fatalf("usage: ports FILE WORD...")
	}
	text := ts.ReadFile(args[0])
	for _, word := range args[1:] {
		if ts.Getenv(word) == "" {
			ts.Setenv(word, freePort(ts))
		}
		text = strings.ReplaceAll(text, word, ts.Getenv(word))
	}
	ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(text), 0o600))
}

func inNamespace(ts *testscript.TestScript, args []string) []string {
	return append([]string{"--namespace", ts.Getenv("NAMESPACE")}, args...)
}

func drover(ts *testscript.TestScript, neg bool, args []string) {
	err := ts.Exec("drover", inNamespace(ts, args)...)
	if neg != (err != nil) {
		ts.Fatalf("drover %q: %v", args, err)
	}
}

// release only logs a failure, because the pod may exit first and kill the command. The script must wait for the effect.
func release(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 2 {
		ts.Fatalf("usage: release POD FILE")
	}
	if err := ts.Exec("drover", inNamespace(ts, []string{"kubectl", "exec", args[0], "--", "touch", args[1]})...); err != nil {
		ts.Logf("creating %s in pod %s: %v", args[1], args[0], err)
	}
}

func exits(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: exits CODE ARGS...")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	if got := exitCode(ts, ts.Exec("drover", inNamespace(ts, args[1:])...)); got != want {
		ts.Fatalf("drover %q: exit code %d, want %d", args[1:], got, want)
	}
}

func exitCode(ts *testscript.TestScript, err error) int {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	ts.Check(err)
	return 0
}

// advisedCommand matches a command line from its program to the end of the line, with any comment.
var advisedCommand = regexp.MustCompile(`(?m)\bdrover -.*$`)

func paste(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 3 {
		ts.Fatalf("usage: paste CODE FILE PATTERN")
	}
	want, err := strconv.Atoi(args[0])
	ts.Check(err)
	pattern, err := regexp.Compile(args[2])
	ts.Check(err)
	lines := advisedCommand.FindAllString(ts.ReadFile(args[1]), -1)
	if lines = slices.DeleteFunc(lines, func(line string) bool { return !pattern.MatchString(line) }); len(lines) != 1 {
		ts.Fatalf("%d advised commands match %s, want 1: %q", len(lines), args[2], lines)
	}
	if got := exitCode(ts, ts.Exec("sh", "-c", lines[0])); got != want {
		ts.Fatalf("%s: exit code %d, want %d", lines[0], got, want)
	}
}

func until(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: until PATTERN ARGS...")
	}
	pattern, err := regexp.Compile("(?m)" + args[0])
	ts.Check(err)
	ctx, cancel := context.WithTimeout(context.Background(), outcomeLimit)
	defer cancel()
	for pause := firstUntilPause; ; pause = min(pause*5/4, maxUntilPause) {
		cmd := exec.CommandContext(ctx, "drover", inNamespace(ts, args[1:])...)
		cmd.Path = filepath.Join(strings.SplitN(ts.Getenv("PATH"), string(os.PathListSeparator), 2)[0], "drover")
		cmd.Dir = ts.Getenv("WORK")
		cmd.Env = append(os.Environ(), clientEnv, "DROVER_DATA_DIR="+ts.Getenv("DROVER_DATA_DIR"))
		cmd.Err = nil // it is not in the PATH of the test itself
		output, err := cmd.Output()
		if err == nil && pattern.Match(output) {
			return
		}
		select {
		case <-ctx.Done():
			ts.Fatalf("drover %q still does not print %s after %s, but (%v):\n%s", args[1:], args[0], outcomeLimit, err, output)
		case <-time.After(pause):
		}
	}
}

func expand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: expand FILE...")
	}
	for _, file := range args {
		text := strings.ReplaceAll(ts.ReadFile(file), "$WORK", ts.Getenv("WORK"))
		ts.Check(os.WriteFile(ts.MkAbs(file), []byte(text), 0o644))
	}
}
