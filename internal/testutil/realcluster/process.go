// SPDX-License-Identifier: Apache-2.0

package realcluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

// TryLeader returns the pod that holds the Lease of drover-controller, and its process.
func (c *Cluster) TryLeader() (pod string, process *os.Process, err error) {
	lease, err := c.Client.CoordinationV1().Leases(Namespace).Get(c.tb.Context(), "drover-controller", metav1.GetOptions{})
	if err != nil {
		return "", nil, err
	}
	pod, _, _ = strings.Cut(ptr.Deref(lease.Spec.HolderIdentity, ""), "_")
	process, err = c.TryProcess(Namespace, pod)
	return pod, process, err
}

// Leader is TryLeader, repeated until there is a leader.
func (c *Cluster) Leader() (pod string, process *os.Process) {
	c.tb.Helper()
	c.Eventually(func() (err error) {
		pod, process, err = c.TryLeader()
		return err
	})
	return pod, process
}

// TryProcess returns the first process of a pod's first container, for sending it signals.
func (c *Cluster) TryProcess(namespace, name string) (*os.Process, error) {
	pod, err := c.Client.CoreV1().Pods(namespace).Get(c.tb.Context(), name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	if statuses := pod.Status.ContainerStatuses; len(statuses) > 0 && statuses[0].State.Running != nil {
		// A container's cgroup is named after its ID.
		id := strings.TrimPrefix(statuses[0].ContainerID, "containerd://")
		files, _ := filepath.Glob("/proc/[0-9]*/cgroup") // the pattern is valid
		for _, file := range files {
			cgroups, _ := os.ReadFile(file) // fails if the process has exited
			if strings.Contains(string(cgroups), "/"+id+"\n") && isInit(filepath.Dir(file)) {
				pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
				return os.FindProcess(pid)
			}
		}
	}
	return nil, fmt.Errorf("the container of pod %s/%s is not running", namespace, name)
}

// isInit reports whether the process in a directory of /proc has the ID 1 in its own PID namespace.
func isInit(dir string) bool {
	status, _ := os.ReadFile(filepath.Join(dir, "status")) // fails if the process has exited
	for line := range strings.Lines(string(status)) {
		if strings.HasPrefix(line, "NSpid:") {
			return strings.HasSuffix(line, "\t1\n")
		}
	}
	return false
}
