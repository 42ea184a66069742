// SPDX-License-Identifier: Apache-2.0

package publish

import (
	"flag"
	"testing"

	"github.com/drover-dev/drover/internal/testutil/realcluster"
)

var arm64Flag = flag.String("arm64", "", "absolute path of drover-controller for linux/arm64, to skip building it")

func TestTheControllerForARM64RunsAJob(t *testing.T) {
	controller := *arm64Flag
	if controller == "" {
		controller = t.TempDir() + "/drover-controller"
		run(t, "env", "GOARCH=arm64", "CGO_ENABLED=0", "OUT="+controller, root+"/hack/build.sh", "./cmd/drover-controller")
	}
	run(t, root+"/hack/need.sh", "qemu-user")
	c := realcluster.Start(t, realcluster.Options{Release: realcluster.None})
	// The process ends with the node. Under emulation on a busy machine, it could miss the renewal of a lease.
	c.Run("exec", "sh", "-c", `setsid qemu-aarch64 "$@" >/var/log/drover-controller.log 2>&1 &`, "sh",
		controller, "--kubeconfig", c.Dir+"/config/node.kubeconfig", "--manage=marked", "--controllers=job", "--leader-elect=false")
	runJob(c, "arm64")
}
