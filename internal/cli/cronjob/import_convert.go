// SPDX-License-Identifier: Apache-2.0

package cronjob

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	batchapply "k8s.io/client-go/applyconfigurations/batch/v1"
	coreapply "k8s.io/client-go/applyconfigurations/core/v1"

	"github.com/drover-dev/drover/internal/core/cronjob/spec"
	"github.com/drover-dev/drover/internal/core/crontab"
	"github.com/drover-dev/drover/internal/core/podstate"
)

const (
	importedLabel, importedValue = "drover.dev/imported-from", "crontab"
	// sourceAnnotation names the crontab that a CronJob belongs to: an absolute path, "user:NAME", or the value of --source.
	sourceAnnotation      = "drover.dev/imported-source"
	descriptionAnnotation = "kubernetes.io/description"
)

// converter turns the entries of one crontab into CronJobs.
type converter struct {
	*importOptions
	daemon cronDaemon
	notes  sets.Set[string]
}

// importedLine is a line of the crontab and its CronJob.
type importedLine struct {
	number int
	// config has only the fields that are set, and is what is printed. assignNames completes it.
	config *batchapply.CronJobApplyConfiguration
	job    cronEntry
	// plainName depends only on the user, the schedule and the command. Imports without a sourceAnnotation have it.
	plainName string
	name      string           // for a new CronJob
	live      *batchv1.CronJob // nil if the cluster has none for this line
}

func (c *converter) convert(e *crontab.Entry) (*importedLine, error) {
	owner, err := c.owner(e)
	if err != nil {
		return nil, err
	}
	zone := cmp.Or(e.Env["CRON_TZ"], c.Zone)
	if err := checkZone(zone); err != nil {
		return nil, fmt.Errorf("CRON_TZ: %w", err)
	}
	annotations, err := c.annotations(e)
	if err != nil {
		return nil, err
	}
	cron := batchapply.CronJobSpec().WithSchedule(e.Schedule.Expr).WithJobTemplate(
		batchapply.JobTemplateSpec().WithSpec(batchapply.JobSpec().WithBackoffLimit(0).WithTemplate(c.podTemplate(e, owner))))
	if zone != "" {
		cron.WithTimeZone(zone)
	}
	c.addNotes(e)
	line := &importedLine{number: e.Line, config: new(batchapply.CronJobApplyConfiguration).WithAPIVersion("batch/v1").WithKind("CronJob").
		WithLabels(map[string]string{importedLabel: importedValue}).WithAnnotations(annotations).WithSpec(cron)}
	identity := []string{owner.name, e.Schedule.Expr, e.Command, e.Input}
	line.plainName = hashedName(e.Command, identity)
	for _, name := range slices.Sorted(maps.Keys(e.Env)) {
		if !commonVariables.Has(name) {
			identity = append(identity, name+"="+e.Env[name])
		}
	}
	if c.Zone != "" {
		identity = append(identity, zone)
	}
	line.name = hashedName(e.Command, identity)
	typed, err := line.cronJob()
	if err == nil {
		line.job = c.entryOf(typed)
	}
	return line, err
}

func (l *importedLine) cronJob() (*batchv1.CronJob, error) {
	data, err := json.Marshal(l.config)
	if err != nil {
		return nil, err
	}
	var typed batchv1.CronJob
	return &typed, json.Unmarshal(data, &typed)
}

func (c *converter) acceptedCodes(e *crontab.Entry) []int {
	return slices.Concat(c.AcceptedCodes, e.AcceptedCodes)
}

func (c *converter) owner(e *crontab.Entry) (account, error) {
	if word := e.FirstWord(); e.User == "" && c.System == nil && word != e.Command {
		if _, err := c.lookupUser(word); err == nil {
			if _, err := exec.LookPath(word); err != nil {
				return account{}, fmt.Errorf("%q is a user: pass --system if the crontab has a user column, or --system=false if this is a command", word)
			}
		}
	}
	owner, err := c.lookupUser(cmp.Or(e.User, c.User))
	if err != nil && sixthField.MatchString(e.User) {
		return owner, fmt.Errorf("%q looks like a sixth schedule field, but cron has five: remove the seconds or the year", e.User)
	}
	if err != nil {
		return owner, fmt.Errorf("%w: run the import on the machine that has this user", err)
	}
	return owner, nil
}

func (c *converter) annotations(e *crontab.Entry) (map[string]string, error) {
	a := map[string]string{spec.AnnotationCatchUp: string(spec.CatchUpNone)}
	if e.Comment != "" {
		a[descriptionAnnotation] = e.Comment
	}
	if e.Schedule.FixedTime {
		a[spec.AnnotationDST] = "once"
	}
	if e.Schedule.BothDays {
		a[spec.AnnotationDayMatch] = "both"
	}
	if delay := e.Env["RANDOM_DELAY"]; delay != "" && delay != "0" {
		if minutes, err := strconv.Atoi(delay); err != nil || minutes < 1 || minutes > 24*60 {
			return nil, fmt.Errorf("RANDOM_DELAY %q: use 0 to 1440 minutes", delay)
		}
		a[spec.AnnotationSpread] = delay + "m"
	}
	if target := slug(e.Env["MAILTO"]); target != "" {
		a[spec.AnnotationNotify] = target
		c.notes.Insert(fmt.Sprintf("MAILTO=%s became the notification target %q, which you must define. It reports failed and missed runs, not every output.", e.Env["MAILTO"], target))
	}
	return a, nil
}

// shellArgs returns "SHELL -c COMMAND", or "/bin/sh -c WRAPPER SHELL COMMAND [INPUT]" for a line that needs more. entryOf reads both.
func shellArgs(shell string, e *crontab.Entry, accepted []int) []string {
	if e.Input == "" && len(accepted) == 0 {
		return []string{shell, "-c", e.Command}
	}
	wrapper, args := `"$0" -c "$1"`, []string{shell, e.Command}
	if e.Input != "" {
		wrapper, args = `printf %s "$2" | `+wrapper, append(args, e.Input)
	}
	if len(accepted) > 0 {
		var codes []string
		for _, code := range accepted {
			codes = append(codes, strconv.Itoa(code))
		}
		wrapper += `; code=$?; case $code in ` + strings.Join(codes, "|") + `) echo "drover: accepted exit code $code" >&2;; *) exit $code;; esac`
	}
	return append([]string{"/bin/sh", "-c", wrapper}, args...)
}

func (c *converter) podTemplate(e *crontab.Entry, owner account) *coreapply.PodTemplateSpecApplyConfiguration {
	env := c.daemon.environment(owner, e.Env)
	args := shellArgs(cmp.Or(env["SHELL"], "/bin/sh"), e, c.acceptedCodes(e))
	// The host runtime pulls no image.
	container := coreapply.Container().WithName("main").WithImage("host").WithWorkingDir(env["HOME"])
	for _, arg := range args {
		container.WithCommand(literal(arg))
	}
	for _, name := range slices.Sorted(maps.Keys(env)) {
		container.WithEnv(coreapply.EnvVar().WithName(name).WithValue(literal(env[name])))
	}
	return coreapply.PodTemplateSpec().WithAnnotations(map[string]string{podstate.HostProcessAnnotation: "true"}).WithSpec(
		coreapply.PodSpec().WithRestartPolicy(corev1.RestartPolicyNever).WithHostPID(true).WithEnableServiceLinks(false).WithContainers(container).
			WithSecurityContext(coreapply.PodSecurityContext().WithRunAsUser(owner.uid).WithRunAsGroup(owner.gid).WithSupplementalGroups(owner.groups...)))
}

var (
	expandable = regexp.MustCompile(`\$+[$([:^ascii:]]`)
	nonName    = regexp.MustCompile(`[^a-z0-9]+`)
	// preamble matches what precedes the program that a command is named after.
	preamble = regexp.MustCompile(`^((cd|test|\[|\.|sleep) .*?(&&|\|\||;)\s*|[({]\s*|\w+=\S*\s+|(\S*/)?(sh|bash|python3?|php|perl|nice|env|-\S+)\s+)*`)
)

// literal keeps Kubernetes from expanding "$(NAME)", reducing "$$", and garbling a non-ASCII character after "$".
func literal(text string) string {
	return expandable.ReplaceAllStringFunc(text, func(match string) string { return strings.ReplaceAll(match, "$", "$$") })
}

// hashedName combines the program with a hash, so that a line gets the same name wherever it has moved.
func hashedName(command string, identity []string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", identity))
	return fmt.Sprintf("%s-%x", programName(command), sum[:4])
}

func programName(command string) string {
	program, _, _ := strings.Cut(preamble.ReplaceAllString(command, ""), " ")
	return cmp.Or(slug(strings.TrimSuffix(path.Base(program), path.Ext(program))), "cron")
}

// slug returns text as a DNS label that leaves room for a suffix within a CronJob name's 52 characters.
func slug(text string) string {
	const maxLength = 38
	text = nonName.ReplaceAllString(strings.ToLower(text), "-")
	return strings.Trim(text[:min(len(text), maxLength)], "-")
}

func checkZone(name string) error {
	if _, err := time.LoadLocation(name); err != nil || strings.EqualFold(name, "local") {
		return fmt.Errorf("unknown time zone %q: use a name such as Europe/Berlin", name)
	}
	return nil
}
