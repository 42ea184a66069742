// SPDX-License-Identifier: Apache-2.0

package server

import (
	"bytes"
	"os/exec"
	"testing"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

func (f *fixture) testDocumentedPermissions(t *testing.T, run deletedRun) {
	t.Helper()
	token := f.token(t, "default", "documented")
	for _, route := range []string{"GET /api/logs", "GET /api/logs/merged", "GET /api/logs/download"} {
		want(t, f.call(t, route, run, bearer(token)), `(?s)^200 .*private-output`)
	}
	want(t, f.call(t, "GET /api/detail", run, bearer(token)), `^200 .*"attempts":\[{.*"events":\[\]`)
	want(t, plugin(t, f.kubeconfig(t, token), "logs -n team-a "+run.name+" --history-url "+f.url), `(?sm)\A0 .*private-output$`)
}

func (f *fixture) testIdentityWarnings(t *testing.T) {
	overage := f.provider.IDToken("grace", map[string]any{
		"_claim_names":   map[string]string{"groups": "src1"},
		"_claim_sources": map[string]any{"src1": map[string]string{"endpoint": "https://graph.invalid/getMemberObjects"}},
	})
	want(t, send(t, "GET", f.url+"/api/session", "", bearer(overage)), `^200 .*left your groups out`)

	config, err := clientcmd.LoadFromFile(f.Kubeconfig)
	must(t, err)
	for _, user := range config.AuthInfos {
		user.Impersonate = "system:serviceaccount:default:viewer"
	}
	path := t.TempDir() + "/kubeconfig"
	must(t, clientcmd.WriteToFile(*config, path))
	got := plugin(t, path, "ls -n team-a --since 1h --history-url "+f.url, "DROVER_HISTORY_TOKEN="+f.token(t, "default", "viewer"))
	want(t, got, `^0 Warning: .* does not impersonate "system:serviceaccount:default:viewer"`)
}

func (f *fixture) testFilters(t *testing.T, run deletedRun) {
	t.Helper()
	token := f.token(t, "default", "viewer")
	ls, kubeconfig := "ls -n team-a jobs --no-headers --history-url "+f.url, f.kubeconfig(t, token)
	const listed, none = `(?s)^0 .*private-cron`, `^0 No `
	for flags, pattern := range map[string]string{
		" --from -1h --sort longest -l team=data": listed,
		" --sort oldest -l team=other":            none,
		" --from 2020-01-01 --to 2020-01-31":      none,
		" --sort name":                            `^64 Error: --sort "name": use newest`,
		" --from 2020-01-02 --to 2020-01-01":      `^64 Error: --to "2020-01-01" must not be before`,
	} {
		want(t, plugin(t, kubeconfig, ls+flags), pattern)
	}
	for query, pattern := range map[string]string{
		"labels=team%3Ddata&sort=shortest": `^200 .*"total":1\b`,
		"labels=team%3Dother":              `^200 .*"total":0\b`,
		"to=2020-01-01T00:00:00Z":          `^200 .*"total":0\b`,
		"labels=%3D":                       `^400 .*label selector`,
		"sort=name":                        `^400 .*order`,
	} {
		want(t, send(t, "GET", f.url+"/api/runs?"+query, "", bearer(token)), pattern)
	}
}

// testExport copies the archive of the running server.
func (f *fixture) testExport(t *testing.T) {
	run := func(in []byte, args ...string) (out []byte, message string, code int) {
		var stderr bytes.Buffer
		cmd := exec.Command(testcluster.Binary(t)+"-server", args...)
		cmd.Env, cmd.Stdin, cmd.Stderr = []string{}, bytes.NewReader(in), &stderr
		out, _ = cmd.Output()
		return out, stderr.String(), cmd.ProcessState.ExitCode()
	}
	export, message, _ := run(nil, "export", "--data-dir", f.dataDir)
	want(t, message, `^Exported 1 run, 1 pod and 1 log from `)
	if _, message, code := run(export[:len(export)-1], "import", "--dry-run"); code != 1 {
		t.Errorf("a truncated export: exit code %d, %s", code, message)
	}
	dir := t.TempDir()
	if _, message, code := run(nil, "export", "--data-dir", dir); code != 1 {
		t.Errorf("exporting an empty directory: exit code %d, %s", code, message)
	}
	_, message, _ = run(export, "import", "--data-dir", dir)
	want(t, message, `^Imported 1 run, 1 pod and 1 log into `)
	usage, message, _ := run(nil, "usage", "--data-dir", dir)
	want(t, string(usage)+message, `^NAMESPACE .*\nteam-a +1 .*\n$`)
}
