// SPDX-License-Identifier: Apache-2.0

package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

func TestGettingStartedCommands(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/getting-started.md")
	noError(t, err)
	script := ""
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllSubmatch(page, -1) {
		script += string(block[1])
	}
	// A busy machine can exceed the default timeout of five seconds.
	script = strings.ReplaceAll(script, "drover status\n", "drover status --timeout "+pollLimit.String()+"\n")
	dir := filepath.Join(t.TempDir(), "data")
	t.Cleanup(func() { testcluster.Command(t, "--data-dir", dir, "down").Run() })
	shell := exec.Command("sh", "-ec", script)
	shell.Dir = "../../.."
	shell.Env = append(os.Environ(), "DROVER_DATA_DIR="+dir, "PATH="+filepath.Dir(testcluster.Binary(t))+":"+os.Getenv("PATH"))
	out := succeeds(t, shell)
	for _, want := range []string{"\nhello\n", "no such table", "BackoffLimitExceeded", "report for", "gang-worker-2", "Stopped the cluster"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func TestDocumentationLinks(t *testing.T) {
	dropped := strings.NewReplacer("'", "", ".", "") // from anchors
	pages, _ := filepath.Glob("../../../docs/*.md")
	for _, page := range append(pages, "../../../README.md", "../../../CONTRIBUTING.md") {
		text, err := os.ReadFile(page)
		noError(t, err)
		for _, link := range regexp.MustCompile(`\]\(([\w./-]+)(?:#([\w-]+))?\)`).FindAllStringSubmatch(string(text), -1) {
			target, err := os.ReadFile(filepath.Join(filepath.Dir(page), link[1]))
			heading := regexp.MustCompile(`(?im)^#+\W+` + strings.ReplaceAll(link[2], "-", `\W+`) + `\W*$`)
			if os.IsNotExist(err) || link[2] != "" && !heading.MatchString(dropped.Replace(string(target))) {
				t.Errorf("%s has a broken link: %s", page, link[0])
			}
		}
	}
}
