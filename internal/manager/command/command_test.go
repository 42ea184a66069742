// SPDX-License-Identifier: Apache-2.0

package command

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// parsed returns the options that the arguments produce.
func parsed(args ...string) (*Options, error) {
	var got *Options
	cmd := NewCommand(&bytes.Buffer{}, func(_ context.Context, o *Options, _ *slog.Logger) error { got = o; return nil })
	cmd.SetArgs(args)
	err := cmd.Execute()
	return got, err
}

func TestNamespacesFlag(t *testing.T) {
	cases := map[string]struct {
		args []string
		want []string
	}{
		"all":           {nil, nil},
		"some":          {[]string{"--namespaces=a,b"}, []string{"a", "b"}},
		"one at a time": {[]string{"--namespaces=a", "--namespaces", "b"}, []string{"a", "b"}},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			got, err := parsed(tc.args...)
			if err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(got.Controllers.Namespaces, tc.want) {
				t.Errorf("namespaces %q, want %q", got.Controllers.Namespaces, tc.want)
			}
		})
	}
}

func TestInvalidFlagIsAUsageError(t *testing.T) {
	cases := map[string]struct{ args, want string }{
		"no namespace":                      {"--namespaces=", "--namespaces: the list is empty"},
		"an invalid name":                   {"--namespaces=a,B_c", `--namespaces: "B_c" is not a valid namespace name`},
		"log format":                        {"--log-format=xml", `--log-format: unknown value "xml"`},
		"gang timeout":                      {"--gang-timeout=-1m", "--gang-timeout: -1m0s is too short"},
		"overcommit":                        {"--gang-overcommit=NaN", "--gang-overcommit: NaN is invalid"},
		"opt-in without the Job controller": {"--opt-in-webhook-bind-address=:0 --controllers=cronjob", "add job to --controllers"},
		"a pattern":                         {"--namespaces=a,*", `--namespaces: "*" is not a valid namespace name`},
		"a name with a slash":               {"--namespaces=a/b", `--namespaces: "a/b" is not a valid namespace name`},
		"a Service without its namespace":   {"--webhook-service=drover-webhook", `--webhook-service: "drover-webhook" is not of the form namespace/name`},
		"a Secret without a name":           {"--webhook-secret=a/", `--webhook-secret: "a/" is not of the form namespace/name`},
		"a deadline beyond the lease":       {"--leader-elect-renew-deadline=20s", "--leader-elect-lease-duration: 15s is not longer than --leader-elect-renew-deadline, 20s"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			_, err := parsed(strings.Fields(tc.args)...)
			if !errors.As(err, new(usageError)) || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("error %v, want %q", err, tc.want)
			}
		})
	}
}

func TestInvalidNotificationFileIsLoggedAndControllersRun(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"syntax": "targets: [", "target": "targets: {ops: {url: 'smtp://mail.test'}}"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for file, want := range map[string]string{"syntax": "the format is", "target": "targets.ops.url", "missing": "no such file"} {
		t.Run(file, func(t *testing.T) {
			var log bytes.Buffer
			ran := false
			cmd := NewCommand(&log, func(context.Context, *Options, *slog.Logger) error { ran = true; return nil })
			cmd.SetArgs([]string{"--notify-config", filepath.Join(dir, file)})
			if err := cmd.Execute(); err != nil || !ran {
				t.Errorf("the controllers did not run: %v", err)
			}
			if !strings.Contains(log.String(), "level=ERROR") || !strings.Contains(log.String(), want) {
				t.Errorf("the log lacks an error with %q:\n%s", want, &log)
			}
		})
	}
}

func TestVersionFlag(t *testing.T) {
	var out bytes.Buffer
	if code := Main([]string{"--version"}, &out, &out); code != exitOK || !strings.HasPrefix(out.String(), "drover-controller ") {
		t.Errorf("exit code %d, output %q", code, out.String())
	}
}
