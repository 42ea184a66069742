// SPDX-License-Identifier: Apache-2.0

package once

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

// The names of ServiceAccounts.
const (
	droverAccount  = "drover-controller"
	builtInAccount = "cronjob-controller"
)

// adminUser is the user of the kubeconfig.
const adminUser = "admin"

// write is an entry of the API server's audit log.
type write struct {
	Verb           string
	User           struct{ Username string }
	ObjectRef      struct{ Resource, Subresource, Namespace, Name string }
	ResponseStatus struct{ Code int }
	At             time.Time `json:"requestReceivedTimestamp"`
}

// by returns the name of the user or ServiceAccount.
func (w write) by() string { return w.User.Username[strings.LastIndex(w.User.Username, ":")+1:] }

func (w write) createdJob() bool {
	return w.Verb == "create" && w.ObjectRef.Resource == "jobs" && w.ResponseStatus.Code == 201
}

func (w write) mayHaveCreatedJob() bool {
	return w.Verb == "create" && w.ObjectRef.Resource == "jobs" && w.ResponseStatus.Code == 504
}

func (w write) String() string {
	o := w.ObjectRef
	return fmt.Sprintf("%s: %s %s %s: %d", w.by(), w.Verb, filepath.Join(o.Resource, o.Subresource), o.Name, w.ResponseStatus.Code)
}

// readWrites returns the logged writes to a namespace.
func readWrites(t *testing.T, c *realcluster.Cluster, namespace string) []write {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(c.Dir, "log", "audit.log"))
	check(t, err)
	var writes []write
	for line := range bytes.Lines(content) {
		var w write
		// A line is incomplete while it is being written, or if the API server was killed then.
		if json.Unmarshal(line, &w) == nil && w.ObjectRef.Namespace == namespace {
			writes = append(writes, w)
		}
	}
	return writes
}
