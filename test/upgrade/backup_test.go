// SPDX-License-Identifier: Apache-2.0

package upgrade

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/drover-dev/drover/internal/testutil/testcluster"
)

func TestBackupWithArchiveSchema1RestoresWhole(t *testing.T) {
	t.Parallel()
	restoreFixture(t, "testdata/backup-1.tar.gz") // written by commit 14f0c3a
}

func TestBackupWithArchiveSchema2RestoresWhole(t *testing.T) {
	t.Parallel()
	restoreFixture(t, "testdata/backup-2.tar.gz") // written by commit 4c8c9ba
}

// restoreFixture checks a file of testdata/write-backup.sh. The Job "unarchived" was deleted before it was archived.
func restoreFixture(t *testing.T, file string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	run(t, testcluster.Binary(t), "--data-dir", dir, "restore", file)
	testcluster.Start(t, testcluster.Options{Dir: dir, Durable: true})
	for args, pattern := range map[string]string{
		"kubectl get configmap settings -o jsonpath={.data.greeting}": `^grüß dich$`,
		"kubectl get jobtemplates -o name":                            `/step\n`,
		"kubectl get pods --no-headers":                               `^kept-\S+ +0/1 +Completed.*\n$`,

		"logs kept":               `^kept output\n$`,
		"logs cronjob/nightly":    `disk is full`,
		"logs jobflow/flow":       `step output`,
		"logs unarchived":         `unarchived output`,
		"explain cronjob/nightly": `exited with code 3`,
		"explain unarchived":      `unarchived is Complete`,
	} {
		var out []byte
		matches := func() bool {
			out, _ = testcluster.Command(t, append([]string{"--data-dir", dir}, strings.Fields(args)...)...).CombinedOutput()
			return regexp.MustCompile(pattern).Match(out)
		}
		for deadline := time.Now().Add(time.Minute); !matches(); time.Sleep(200 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("drover %s does not print %q:\n%s", args, pattern, out)
			}
		}
	}
}
