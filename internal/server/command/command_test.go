// SPDX-License-Identifier: Apache-2.0

package command

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-dev/drover/internal/certs"
)

func TestInvalidFlagsAreUsageErrors(t *testing.T) {
	t.Setenv(databaseURLEnv, "")
	dir := t.TempDir()
	for args, want := range map[string]string{
		"--data-dir=":                          "set --data-dir for SQLite, or --database-url",
		"extra":                                `unexpected argument "extra"`,
		"--listen=:8080":                       "--allow-plain-http",
		"--listen=0.0.0.0:8080":                "--tls-cert-file",
		"--listen=8080":                        "use HOST:PORT",
		"--tls-cert-file=a":                    "must be set together",
		"--tls-self-signed --allow-plain-http": "remove one",
		"--external-url=https://a.test/drover": "without a path",
		"--namespaces=a,B":                     `"B" is not a namespace name`,
		"--archive-retention=0":                "positive duration",
		"--archive-max-size=2":                 "at least 1Mi",
		"--oidc-client-id=a":                   "must be set together",
		"--oidc-client-id=a --oidc-issuer-url=http://a.test":                                  "unencrypted",
		"--oidc-client-id=a --oidc-issuer-url=https://a.test --oidc-groups-prefix=system:":    "reserves",
		"--oidc-client-id=a --oidc-issuer-url=https://a.test --listen=:443 --tls-self-signed": "needs --external-url",
	} {
		var stderr bytes.Buffer
		all := append([]string{"--data-dir", dir, "--kubeconfig", filepath.Join(dir, "missing")}, strings.Fields(args)...)
		code := Main(t.Context(), all, Streams{Out: io.Discard, Err: &stderr}, nil)
		if code != exitUsage || !strings.Contains(stderr.String(), want) {
			t.Errorf("%s: exit code %d and %q, want %q", args, code, &stderr, want)
		}
	}
}

func TestSessionKeySurvivesARestart(t *testing.T) {
	o, log := &options{dataDir: t.TempDir()}, slog.New(slog.DiscardHandler)
	first, _ := o.sessionKey(log)
	if second, err := o.sessionKey(log); err != nil || len(first) < 32 || !bytes.Equal(first, second) {
		t.Errorf("keys %q and %q, error %v", first, second, err)
	}
}

func TestRenewedCertificateIsServed(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	files := &certificateFiles{certFile: filepath.Join(dir, "crt"), keyFile: filepath.Join(dir, "key")}
	want := func(name string) {
		t.Helper()
		now = now.Add(certificateReload)
		if got, err := files.get(now); err != nil || got.Leaf.Subject.CommonName != name {
			t.Fatalf("the certificate is not %q: %v", name, err)
		}
	}
	for _, name := range []string{"old", "new"} {
		pair, _ := certs.NewCA(name, now)
		certPEM, keyPEM, _ := pair.PEM()
		os.WriteFile(files.certFile, certPEM, 0o600)
		if name == "new" {
			want("old") // the key does not match yet
		}
		os.WriteFile(files.keyFile, keyPEM, 0o600)
		want(name)
	}
}
