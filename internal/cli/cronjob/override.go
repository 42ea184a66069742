// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/query/workload"
)

// OverridesAnnotation lists the parts of the Job template that a trigger has replaced, so that a retry can keep them.
const OverridesAnnotation = "drover.dev/overrides"

// MarkOverride sets OverridesAnnotation on the Job of a trigger, unless override is nil. It has a line for each, such as
// "command=main" or "env=LOG_LEVEL". It omits the values, because annotations are archived and a value may be a secret.
func MarkOverride(job workload.Object, override *spec.Override) {
	if override == nil {
		return
	}
	var entries []string
	switch containers := containersOf(job); {
	case len(override.Command) == 0 || len(containers) == 0:
	case override.Container != "":
		entries = append(entries, "command="+override.Container)
	default: // admission may insert a sidecar before the first container, so its name is needed to find the command again
		entries = append(entries, "first-command="+containers[0].Name)
	}
	for _, v := range override.Env {
		entries = append(entries, "env="+v.Name)
	}
	job.GetAnnotations()[OverridesAnnotation] = strings.Join(entries, "\n")
}

// OverrideOf reverses MarkOverride, with the values that job has. It returns nil for a Job without overrides.
func OverrideOf(job workload.Object) *spec.Override {
	text := job.GetAnnotations()[OverridesAnnotation]
	if text == "" {
		return nil
	}
	containers, override := containersOf(job), &spec.Override{}
	for entry := range strings.SplitSeq(text, "\n") {
		switch field, name, _ := strings.Cut(entry, "="); field {
		case "command":
			override.Container = name
			override.Command = commandOf(containers, name)
		case "first-command":
			override.Command = commandOf(containers, name)
		case "env":
			override.Env = append(override.Env, variableOf(containers, name)...)
		}
	}
	return override
}

func containersOf(job workload.Object) (containers []corev1.Container) {
	for _, template := range workload.PodTemplates(job) {
		containers = append(containers, template.Spec.Containers...)
	}
	return containers
}

// commandOf returns the command of the named container.
func commandOf(containers []corev1.Container, name string) []string {
	for _, c := range containers {
		if c.Name == name {
			return c.Command
		}
	}
	return nil
}

// variableOf returns the first variable of that name, or none.
func variableOf(containers []corev1.Container, name string) []corev1.EnvVar {
	for _, c := range containers {
		if i := slices.IndexFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == name }); i >= 0 {
			return c.Env[i : i+1]
		}
	}
	return nil
}
