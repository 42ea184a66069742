// SPDX-License-Identifier: Apache-2.0

package command

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/component-base/cli/flag"

	"github.com/drover-dev/drover/internal/core/job"
	"github.com/drover-dev/drover/internal/manager"
	"github.com/drover-dev/drover/internal/manager/config"
	"github.com/drover-dev/drover/internal/notify"
)

// Values of --log-format.
const (
	formatText = "text"
	formatJSON = "json"
)

// Options holds the values of the flags.
type Options struct {
	manager.Manager
	Kubeconfig, Context string
	LogFormat           string
	Verbose             bool

	gates          map[string]bool
	cronJobMetrics bool
}

// addSharedFlags adds the flags that the subcommands also take.
func (o *Options) addSharedFlags(f *pflag.FlagSet) {
	f.StringVar(&o.Kubeconfig, "kubeconfig", "", "Path to the kubeconfig (default $KUBECONFIG, ~/.kube/config, then in-cluster credentials)")
	f.StringVar(&o.Context, "context", "", "Kubeconfig context to use")
	f.StringSliceVar(&o.Controllers.Namespaces, "namespaces", nil, "Namespaces to reconcile, such as a,b (default all); cluster-scoped resources are still read")
	f.StringVar(&o.OptIn.Name, "opt-in-webhook-name", config.OptInWebhookName, "Name of the namespace opt-in webhook configuration")
}

func (o *Options) addControllerFlags(f *pflag.FlagSet) {
	c := &o.Controllers
	f.StringVar((*string)(&c.Manage), "manage", string(config.ManageAll), "Jobs and CronJobs to reconcile: all, or marked (those that opted in, as with spec.managedBy: "+job.MarkedManager+")")
	f.StringSliceVar(&c.Enabled, "controllers", []string{"*"}, "Controllers to run ("+strings.Join(config.ControllerNames, ", ")+"); * means all, -name disables one")
	f.BoolVar(&o.ConflictCheck, "conflict-check", true, "Exit if another controller reconciles the same objects; keeps inert objects named drover-canary in the lease namespace")
	f.IntVar(&c.JobWorkers, "concurrent-job-syncs", 0, "Number of Jobs to reconcile concurrently, not counting those that only write a status; if unset, it grows while the API server keeps up (default 48)")
	f.DurationVar(&c.JobBatchPeriod, "job-batch-period", 0, "Longest time that changes to a Job's pod counters are coalesced (default 1s)")
	f.IntVar(&c.CronJobWorkers, "concurrent-cron-job-syncs", 0, "Number of CronJobs to reconcile concurrently, not counting those that only write a status; if unset, it grows while the API server keeps up (default 16)")
	f.BoolVar(&o.cronJobMetrics, "cronjob-metrics", true, "Export the drover_cronjob_* metrics, which have a series per CronJob")
	f.IntVar(&c.VCJobWorkers, "concurrent-vcjob-syncs", 0, "Number of Volcano Jobs to reconcile concurrently, not counting those that only write a status; if unset, it grows while the API server keeps up (default 48)")
	f.StringVar((*string)(&c.Gang), "gang", string(config.GangVolcano), "Gang backend: volcano (the Volcano scheduler), native (Drover admits, kube-scheduler schedules gangs; needs the GenericWorkload feature gate) or none (Drover admits, pods are scheduled individually)")
	c.GangOvercommit = f.Float64("gang-overcommit", config.DefaultGangOvercommit, "With --gang=native, admit gangs up to this multiple of the cluster's capacity; 0 disables the capacity check, for autoscaled clusters")
	f.DurationVar(&c.GangTimeout, "gang-timeout", 0, "With --gang=native or none, how long kube-scheduler may reject an admitted gang "+
		"before it returns to its queue (default 1m, or 10m without the capacity check)")
	f.StringVar(&c.SchedulerName, "scheduler-name", "", "Default scheduler of Volcano Jobs; plain pods that name it get a PodGroup (default volcano)")
	f.BoolVar(&c.InstallKinds, "install-crds", false, "Create missing Drover and Volcano CRDs, and the queues root and default")
	f.StringVar(&c.NotifyConfig, "notify-config", "", "File that defines notification targets; reloaded when it changes")
	f.StringVar(&c.NotifyStateSecret, "notify-state-secret", "", "Secret (namespace/name) that holds undelivered notifications (default drover-notify-state in the lease namespace)")
	f.StringVar(&c.ExternalURL, "external-url", "", "URL of the dashboard, for links in notifications")
	f.StringVar(&c.ClusterName, "cluster-name", "", "Name of this cluster in notifications (default: the API server's address)")
	f.Float32Var(&c.QPS, "kube-api-qps", 0, "Client-side limit of API requests per second; 0 relies on API Priority and Fairness")
	f.Var(flag.NewMapStringBool(&o.gates), "feature-gates", "Feature gates of the Job controller: "+config.GateWorkloadWithJob+"=true creates a Workload and a PodGroup for each Job")
}

func (o *Options) addWebhookFlags(f *pflag.FlagSet) {
	server := func(a *config.Admission, prefix, subject, name string) {
		f.StringVar(&a.Listen, prefix+"-bind-address", "", "Address of the server for "+subject+"; empty disables it")
		f.StringVar(&a.Service, prefix+"-service", "", "Service (namespace/name) for "+subject+"; if empty, the API server calls the bind address")
		f.StringVar(&a.Secret, prefix+"-secret", "", "TLS Secret (namespace/name) for "+subject+" (default kube-system/"+name+"-webhook)")
	}
	server(&o.Admission, "webhook", "the Volcano webhooks", config.WebhooksName)
	server(&o.OptIn, "opt-in-webhook", "the namespace opt-in webhook", config.OptInWebhookName)
	f.StringVar(&o.Admission.Name, "webhook-name", "", "Name of the Volcano webhook configurations, unique to each installation (default "+config.WebhooksName+")")
	f.StringVar(&o.Admission.Owner, "webhook-owner", "", "ClusterRole whose deletion also deletes the configurations, policies and Secret of the Volcano webhooks")
	f.StringVar(&o.OptIn.Owner, "opt-in-webhook-owner", "", "ClusterRole whose deletion also deletes the Secret of the namespace opt-in webhook")
	f.BoolVar(&o.Admission.ExternalCertificate, "webhook-external-certificate", false, "Only read the webhook Secrets (tls.crt, tls.key, ca.crt), for example when cert-manager maintains them")
	f.DurationVar(&o.Admission.ShutdownDelay, "webhook-shutdown-delay", 5*time.Second, "How long webhooks behind a Service keep serving after SIGTERM")
}

func (o *Options) addProcessFlags(f *pflag.FlagSet) {
	lease := manager.DefaultLease("kube-system")
	f.BoolVar(&o.LeaderElect, "leader-elect", true, "Reconcile only while holding a lease, so that other replicas can stand by")
	f.StringVar(&o.Lease.Namespace, "leader-elect-namespace", lease.Namespace, "Namespace of the lease and the canary objects")
	f.StringVar(&o.Lease.Name, "leader-elect-name", lease.Name, "Name of the lease")
	f.DurationVar(&o.Lease.Duration, "leader-elect-lease-duration", lease.Duration, "How long a standby waits after the last renewal before it takes over")
	f.DurationVar(&o.Lease.Renew, "leader-elect-renew-deadline", lease.Renew, "How long the leader retries a renewal before it exits")
	f.DurationVar(&o.Lease.Retry, "leader-elect-retry-period", lease.Retry, "Interval between attempts to acquire or renew the lease")
	f.StringVar(&o.MetricsAddress, "metrics-bind-address", "127.0.0.1:0", "Address of /metrics, /healthz and /readyz; port 0 picks a free port, empty disables them")
	f.DurationVar(&o.SyncTimeout, "liveness-sync-timeout", 30*time.Minute, "Fail /healthz when one reconcile has been running for this long; 0 disables the check")
	f.BoolVar(&o.Profiling, "profiling", false, "Serve /debug/pprof on the metrics address")
	f.StringVar(&o.LogFormat, "log-format", formatText, "Log format: text or json")
	f.BoolVarP(&o.Verbose, "verbose", "v", false, "Log at debug level, including why a reconcile changed nothing")
}

// complete derives the remaining settings from the flags, and validates all of them.
func (o *Options) complete(f *pflag.FlagSet) error {
	o.Controllers.NoCronJobMetrics = !o.cronJobMetrics
	if o.Controllers.NotifyConfig != "" && o.Controllers.NotifyStateSecret == "" {
		o.Controllers.NotifyStateSecret = o.Lease.Namespace + "/drover-notify-state"
	}
	errs := []error{
		o.Controllers.SetGates(o.gates), o.Controllers.Validate(), o.Admission.Validate("--webhook"), o.OptIn.Validate("--opt-in-webhook"), o.Lease.Validate(),
	}
	if len(o.Controllers.Namespaces) == 0 && f.Changed("namespaces") {
		errs = append(errs, errors.New("--namespaces: the list is empty; omit the flag to reconcile all namespaces"))
	}
	if o.OptIn.Listen != "" && !o.Controllers.Runs("job") {
		errs = append(errs, errors.New("--opt-in-webhook-bind-address: opted-in Jobs would never run; add job to --controllers"))
	}
	if o.LogFormat != formatText && o.LogFormat != formatJSON {
		errs = append(errs, fmt.Errorf("--log-format: unknown value %q; use %q or %q", o.LogFormat, formatText, formatJSON))
	}
	if err := notify.CheckExternalURL(o.Controllers.ExternalURL); err != nil {
		errs = append(errs, fmt.Errorf("--external-url: %w", err))
	}
	if o.SyncTimeout < 0 {
		errs = append(errs, fmt.Errorf("--liveness-sync-timeout: %v is negative; 0 disables the check", o.SyncTimeout))
	}
	return errors.Join(errs...)
}

// checkNotifyConfig reports an invalid or missing targets file, also in a standby. It is not fatal: a mistake in a Secret would
// otherwise stop every Job at the next restart. The notifier reloads the file when it changes.
func (o *Options) checkNotifyConfig(log *slog.Logger) {
	if o.Controllers.NotifyConfig == "" {
		return
	}
	if _, err := notify.LoadTargets(o.Controllers.NotifyConfig); err != nil {
		log.Error("Some or all notifications are off until the --notify-config file is corrected; no restart is needed", "err", err)
	}
}

func (o *Options) newLogger(w io.Writer) *slog.Logger {
	options := &slog.HandlerOptions{Level: slog.LevelInfo}
	if o.Verbose {
		options.Level = slog.LevelDebug
	}
	if o.LogFormat == formatJSON {
		return slog.New(slog.NewJSONHandler(w, options))
	}
	return slog.New(slog.NewTextHandler(w, options))
}
