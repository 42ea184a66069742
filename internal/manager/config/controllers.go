// SPDX-License-Identifier: Apache-2.0

// Package config holds the settings of the controllers and webhooks, with their defaults and validation.
// The command line fills them in, and package manager builds the components from them.
package config

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"
)

// Manage selects the Jobs and CronJobs that the controllers reconcile.
type Manage string

const (
	// ManageAll selects every Job and CronJob. The built-in controllers must be disabled.
	ManageAll Manage = "all"
	// ManageMarked selects only objects that opted in, such as Jobs with spec.managedBy: drover.dev/job-controller.
	ManageMarked Manage = "marked"
)

// Feature gates of Kubernetes.
const (
	GateWorkloadWithJob = "WorkloadWithJob" // sets Controllers.Groups
	GateGenericWorkload = "GenericWorkload" // required by GangNative
)

// DefaultGangOvercommit is the default of Controllers.GangOvercommit.
const DefaultGangOvercommit = 1.2

// SetGates applies feature gates. It fails on a gate that does not affect the controllers.
func (c *Controllers) SetGates(gates map[string]bool) error {
	for name, on := range gates {
		if name != GateWorkloadWithJob {
			return fmt.Errorf("--feature-gates: unknown feature gate %q; use %s", name, GateWorkloadWithJob)
		}
		c.Groups = on
	}
	return nil
}

// ControllerNames are the controllers that can be enabled, in the order in which they start.
var ControllerNames = []string{"job", "cronjob", "vcjob", "queue", "podgroup", "jobflow", "cronvcjob"}

// volcanoNames are the controllers of Volcano resources, which have no opt-in marker.
var volcanoNames = []string{"vcjob", "queue", "podgroup", "jobflow", "cronvcjob"}

// Controllers configures the controllers, wherever they run.
type Controllers struct {
	Manage Manage // default ManageAll
	// Enabled lists controllers by name; "*" means all and "-name" disables one. Default: all.
	Enabled []string
	// Namespaces limits the controllers to these namespaces; empty means all. It does not apply to cluster-scoped resources.
	Namespaces []string
	// JobWorkers is the number of Jobs to reconcile concurrently; 0 means the default.
	JobWorkers int
	// JobBatchPeriod is the minimum interval between counter-only status updates of a Job; 0 means the default.
	JobBatchPeriod time.Duration
	// CronJobWorkers is the number of CronJobs to reconcile concurrently; 0 means the default.
	CronJobWorkers int
	// NoCronJobMetrics disables the metrics that have a series per CronJob.
	NoCronJobMetrics bool
	// MaxPendingPods limits the Pending pods of one Job; 0 means no limit. The standalone cluster sets it.
	MaxPendingPods int
	// Groups creates Workloads and PodGroups for Jobs, like the WorkloadWithJob feature gate.
	Groups bool
	// VCJobWorkers is the number of Volcano Jobs to reconcile concurrently; 0 means the default.
	VCJobWorkers int
	// Gang selects the component that admits Volcano PodGroups; default GangVolcano.
	Gang Gang
	// GangOvercommit is the multiple of the cluster's capacity up to which gangs are admitted.
	// nil means DefaultGangOvercommit, and 0 disables the capacity check.
	GangOvercommit *float64
	// GangTimeout is how long kube-scheduler may reject an admitted gang; 0 means the default.
	GangTimeout time.Duration
	// SchedulerName selects the plain pods that get a PodGroup; "" means volcano.
	SchedulerName string
	// InstallKinds creates missing Drover and Volcano CRDs, and the queues root and default.
	InstallKinds bool
	// InstallDroverCRDs creates the missing CRDs of drover.dev. InstallKinds implies it.
	InstallDroverCRDs bool
	// NotifyConfig is the file that defines notification targets; "" disables notifications.
	NotifyConfig string
	// NotifyStateSecret is the "namespace/name" of the Secret that holds undelivered notifications.
	NotifyStateSecret string
	// ExternalURL is the dashboard that notifications link to, and ClusterName the name that they give this cluster. Both are optional.
	ExternalURL, ClusterName string
	// QPS limits the requests a second to the API server; 0 means no limit, as API Priority and Fairness protects it.
	QPS float32
	// MaxRequestLimit caps the adaptive limit of concurrent requests; 0 means the default. Tests lower it to make requests queue.
	MaxRequestLimit int
}

// Gang selects the component that admits Volcano PodGroups.
type Gang string

const (
	// GangVolcano leaves admission and scheduling to the Volcano scheduler.
	GangVolcano Gang = "volcano"
	// GangNative admits PodGroups to their queues and uses kube-scheduler's gang scheduling
	// (scheduling.k8s.io/v1beta1, feature gate GenericWorkload).
	GangNative Gang = "native"
	// GangNone admits PodGroups to their queues; pods are scheduled individually.
	GangNone Gang = "none"
)

// Validate reports every invalid setting by its flag name.
func (c Controllers) Validate() error {
	var errs []error
	if c.Manage != "" && c.Manage != ManageAll && c.Manage != ManageMarked {
		errs = append(errs, fmt.Errorf("--manage: unknown value %q; use %q or %q", c.Manage, ManageAll, ManageMarked))
	}
	for _, name := range c.Enabled {
		if bare := strings.TrimPrefix(name, "-"); bare != "*" && !slices.Contains(ControllerNames, bare) {
			errs = append(errs, fmt.Errorf("--controllers: unknown controller %q; valid names are %s", bare, strings.Join(ControllerNames, ", ")))
		}
	}
	errs = append(errs, validateNamespaces(c.Namespaces)...)
	if c.Gang != "" && c.Gang != GangVolcano && c.Gang != GangNative && c.Gang != GangNone {
		errs = append(errs, fmt.Errorf("--gang: unknown value %q; use %q, %q or %q", c.Gang, GangVolcano, GangNative, GangNone))
	}
	if f := c.GangOvercommit; f != nil && *f != 0 && (*f < 1 || math.IsNaN(*f) || math.IsInf(*f, 0)) {
		errs = append(errs, fmt.Errorf("--gang-overcommit: %v is invalid; use a number of at least 1, or 0 to disable the capacity check", *f))
	}
	if c.GangTimeout != 0 && c.GangTimeout < time.Second {
		errs = append(errs, fmt.Errorf("--gang-timeout: %v is too short; use at least 1s", c.GangTimeout))
	}
	if c.VCJobWorkers < 0 {
		errs = append(errs, fmt.Errorf("--concurrent-vcjob-syncs: %d is negative", c.VCJobWorkers))
	}
	if c.JobWorkers < 0 {
		errs = append(errs, fmt.Errorf("--concurrent-job-syncs: %d is negative", c.JobWorkers))
	}
	if c.JobBatchPeriod < 0 {
		errs = append(errs, fmt.Errorf("--job-batch-period: %v is negative", c.JobBatchPeriod))
	}
	if c.CronJobWorkers < 0 {
		errs = append(errs, fmt.Errorf("--concurrent-cron-job-syncs: %d is negative", c.CronJobWorkers))
	}
	errs = append(errs, validateObjectKey("--notify-state-secret", c.NotifyStateSecret))
	if c.QPS < 0 {
		errs = append(errs, fmt.Errorf("--kube-api-qps: %v is negative; 0 means no limit", c.QPS))
	}
	return errors.Join(errs...)
}

func validateNamespaces(names []string) (errs []error) {
	for _, name := range names {
		for _, problem := range validation.IsDNS1123Label(name) {
			errs = append(errs, fmt.Errorf("--namespaces: %q is not a valid namespace name: %s", name, problem))
		}
	}
	return errs
}

// Runs reports whether the named controller is enabled.
func (c Controllers) Runs(name string) bool {
	volcano := slices.Contains(volcanoNames, name)
	if len(c.Enabled) == 0 {
		return !volcano || c.Manage != ManageMarked
	}
	if slices.Contains(c.Enabled, "-"+name) || slices.Contains(c.Enabled, "-*") && !slices.Contains(c.Enabled, name) {
		return false
	}
	if volcano && c.Manage == ManageMarked {
		return slices.Contains(c.Enabled, name) // these reconcile every object, so they must be named
	}
	return slices.Contains(c.Enabled, name) || slices.Contains(c.Enabled, "*")
}
