// SPDX-License-Identifier: Apache-2.0

package standalone

import (
	"cmp"
	"fmt"
)

// defaultRuntime is the runtime of a data directory that has never selected one.
const defaultRuntime = "host"

// NodeOptions are the settings of the node; see machine.Config.
type NodeOptions struct {
	Runtime         string // "": the one stored in the data directory
	RegistryMirrors []string
	HidePaths       []string
	MaxLogBytes     int64
	PIDLimit        int64
	ResolvConf      string
}

// nodeOptions returns the configured options with the runtime resolved.
func (r *run) nodeOptions() NodeOptions {
	o := r.config.Node
	o.Runtime = cmp.Or(o.Runtime, r.dir.format.Runtime, defaultRuntime)
	return o
}

// storeRuntime records the runtime once the cluster is ready, so that one that cannot start never becomes the default.
func (r *run) storeRuntime() error {
	if r.env.Node.Runtime == cmp.Or(r.dir.format.Runtime, defaultRuntime) {
		return nil
	}
	r.dir.format.Runtime = r.env.Node.Runtime
	if err := writeJSON(r.dir.Dir.format(), r.dir.format); err != nil {
		return fmt.Errorf("storing the runtime: %w", err)
	}
	return nil
}
