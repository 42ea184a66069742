// SPDX-License-Identifier: Apache-2.0

// Package cli builds and runs the command tree of the drover binary. Each command is a subpackage, and package command
// holds what they share. It does not import the embedded control plane: main passes in the commands that need it. Start
// reading at Main.
package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-dev/drover/internal/cli/again"
	"github.com/drover-dev/drover/internal/cli/apply"
	"github.com/drover-dev/drover/internal/cli/backfill"
	"github.com/drover-dev/drover/internal/cli/cancel"
	"github.com/drover-dev/drover/internal/cli/command"
	"github.com/drover-dev/drover/internal/cli/cron"
	deletecmd "github.com/drover-dev/drover/internal/cli/delete"
	"github.com/drover-dev/drover/internal/cli/explain"
	"github.com/drover-dev/drover/internal/cli/handover"
	"github.com/drover-dev/drover/internal/cli/history"
	"github.com/drover-dev/drover/internal/cli/importcmd"
	"github.com/drover-dev/drover/internal/cli/kubectl"
	"github.com/drover-dev/drover/internal/cli/logs"
	"github.com/drover-dev/drover/internal/cli/ls"
	"github.com/drover-dev/drover/internal/cli/next"
	notifycmd "github.com/drover-dev/drover/internal/cli/notify"
	"github.com/drover-dev/drover/internal/cli/plan"
	"github.com/drover-dev/drover/internal/cli/release"
	"github.com/drover-dev/drover/internal/cli/run"
	_ "github.com/drover-dev/drover/internal/cli/startup" // makes the process start quickly
	"github.com/drover-dev/drover/internal/cli/suspend"
	"github.com/drover-dev/drover/internal/cli/target"
	"github.com/drover-dev/drover/internal/cli/tree"
	"github.com/drover-dev/drover/internal/cli/trigger"
	"github.com/drover-dev/drover/internal/cli/ui"
	"github.com/drover-dev/drover/internal/cli/vcctl"
	"github.com/drover-dev/drover/internal/cli/wait"
	"github.com/drover-dev/drover/internal/core/suggest"
)

// Name is the name of the binary, as users call it.
const Name = "drover"

// helpName is the name of cobra's command that explains the others.
const helpName = "help"

// The groups of commands in the help text.
const (
	plane = "plane" // run and inspect the standalone cluster
	work  = "work"  // everything about work
	other = "other"
)

// Deps are what main hands in.
type Deps struct {
	Version string // shown by --version; "" for a development build
	// Plugin is set for kubectl-drover, which selects the cluster by kubectl's rules.
	Plugin bool
	// Plane makes the commands that run and inspect the standalone plane. They are heavy, so main decides.
	Plane []func(*command.Factory) *cobra.Command
}

// MainAs is Main for a program that was called by that name: it is one of Volcano's tools if it is called like one.
func MainAs(ctx context.Context, program string, args []string, streams command.Streams, deps Deps) command.ExitCode {
	root := vcctl.NewCommand(program, &vcctl.Env{Streams: streams, Now: time.Now, Getenv: os.Getenv, Version: deps.Version, Config: vcctl.Config})
	if root == nil {
		return Main(ctx, args, streams, deps)
	}
	root.SetArgs(append([]string{}, args...))
	if err := withoutForeignFlags(root, func() error { return root.ExecuteContext(ctx) }); err != nil {
		_, _ = fmt.Fprintln(root.ErrOrStderr(), err)
		return command.ExitFailed
	}
	return command.ExitOK
}

// Main runs the command that args, without the name of the program, ask for, and returns the code with which to exit.
// It returns early when ctx ends.
func Main(ctx context.Context, args []string, streams command.Streams, deps Deps) command.ExitCode {
	f := command.NewFactory(streams, &target.Target{KubectlRules: deps.Plugin})
	f.Version = deps.Version
	root := NewRoot(f, deps)
	err := withoutForeignFlags(root, func() error { return execute(ctx, f, root, args) })
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return command.ExitInterrupted
	}
	err = command.Classify(f, err)
	command.Print(f, err)
	return command.CodeOf(err)
}

// withoutForeignFlags lets root be used by do while pflag.CommandLine is empty. Libraries of the control plane put flags
// there for their own binaries, and cobra adds what it finds there to every command. When a command begins to run, they
// are back, as these libraries look them up.
func withoutForeignFlags(root *cobra.Command, do func() error) error {
	foreign := pflag.CommandLine
	restore := func() { pflag.CommandLine = foreign }
	defer restore()
	pflag.CommandLine = pflag.NewFlagSet(Name, pflag.ContinueOnError)
	before := root.PersistentPreRun
	root.PersistentPreRun = func(cmd *cobra.Command, args []string) {
		if cmd.Name() != helpName { // which shows the flags of others
			restore()
		}
		if before != nil {
			before(cmd, args)
		}
	}
	return do()
}

func execute(ctx context.Context, f *command.Factory, root *cobra.Command, args []string) error {
	if handled, err := completeKubectl(ctx, f, args); handled {
		return err
	}
	args, err := splitKubectl(root, args)
	if err != nil {
		return err
	}
	if err := unknownCommand(root, args); err != nil {
		return err
	}
	root.SetArgs(append([]string{}, args...)) // cobra takes nil for the arguments of the process
	return root.ExecuteContext(ctx)
}

// NewRoot returns the drover command with all its commands.
func NewRoot(f *command.Factory, deps Deps) *cobra.Command {
	root := &cobra.Command{
		Use:   Name,
		Short: "Run batch workloads on Kubernetes or on a single machine",
		Long: `Drover runs Kubernetes Jobs, CronJobs and Volcano Jobs, in a cluster or on a single machine.

"drover up" starts a standalone cluster here, with the real Kubernetes API. All other commands connect to it, unless
--kubeconfig or --context names another cluster.`,
		Version:       release.Name(Name, deps.Version),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          cobra.ArbitraryArgs,
		PersistentPreRun: func(cmd *cobra.Command, _ []string) {
			if cmd.GroupID == work {
				command.QuietLibraries()
			}
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	if deps.Plugin {
		root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: "kubectl " + Name}
		root.Long = "Run and inspect Jobs, CronJobs and Volcano Jobs in the cluster of kubectl's current context."
	}
	root.SetIn(f.Streams.In)
	root.SetOut(f.Streams.Out)
	root.SetErr(f.Streams.ErrOut)
	help := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) { // also that of a command which has begun to run
		foreign := pflag.CommandLine
		defer func() { pflag.CommandLine = foreign }()
		pflag.CommandLine = pflag.NewFlagSet(Name, pflag.ContinueOnError)
		help(cmd, args)
	})
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return &command.Error{Err: err, Try: []string{cmd.CommandPath() + " --help"}, Code: command.ExitUsage}
	})
	f.Target.AddFlags(root.PersistentFlags())

	group := func(id, title string, commands ...*cobra.Command) {
		if len(commands) == 0 {
			return
		}
		root.AddGroup(&cobra.Group{ID: id, Title: title})
		for _, cmd := range commands {
			cmd.GroupID = id
		}
		root.AddCommand(commands...)
	}
	var planes []*cobra.Command
	for _, make := range deps.Plane {
		planes = append(planes, make(f))
	}
	group(plane, "Standalone cluster:", planes...)
	group(work, "Workloads:",
		run.NewCommand(f, run.RunUnread),
		apply.NewCommand(f, apply.Run),
		ls.NewCommand(f, ls.Run),
		logs.NewCommand(f, logs.Run),
		wait.NewCommand(f, wait.Run),
		suspend.NewCommand(f, suspend.Run),
		suspend.NewResumeCommand(f, suspend.Run),
		again.NewRetry(f, again.Run),
		again.NewRerun(f, again.Run),
		cancel.NewCommand(f, cancel.Run),
		deletecmd.NewCommand(f, deletecmd.Run),
		tree.NewCommand(f, tree.Run),
		explain.NewCommand(f, explain.Run),
		next.NewCommand(f, next.Run),
		history.NewCommand(f, history.Run),
		trigger.NewCommand(f, trigger.Run),
		handover.NewAdoptCommand(f, handover.Run),
		handover.NewReleaseCommand(f, handover.Run),
		backfill.NewCommand(f, backfill.Run),
		plan.NewCommand(f, plan.Run),
		importcmd.NewCommand(f, importcmd.Run),
		ui.NewCommand(f),
		cron.NewCommand(f, cron.RunLint),
	)
	group(other, "Other:", kubectl.NewCommand(f, kubectl.Run), notifycmd.NewCommand(f.Target.PlaneDir), newVersion(f))
	root.SetHelpCommandGroupID(other)
	root.InitDefaultHelpCmd()
	for _, cmd := range root.Commands() {
		if cmd.Name() == helpName { // cobra's own takes anything, and ends well
			cmd.Long = "Show a command's arguments, flags and exit codes.\n\n" + command.ExitCodesHelp(command.ExitOK, command.ExitUsage)
			cmd.Example = "  drover help wait"
			cmd.Args = func(_ *cobra.Command, args []string) error { return unknownCommand(root, args) }
		}
	}
	root.SetCompletionCommandGroupID(other)
	root.AddCommand(&cobra.Command{
		Use:   "exit-codes",
		Short: "Exit codes of the commands",
		Long:  command.ExitCodesHelp() + "\n\"drover kubectl\" returns kubectl's exit codes.",
	})
	checkUsage(root)
	return root
}

// checkUsage has wrong arguments exit like wrong flags, also where cobra finds them.
func checkUsage(cmd *cobra.Command) {
	if args := cmd.Args; args != nil {
		cmd.Args = func(cmd *cobra.Command, given []string) error {
			err := args(cmd, given)
			if err == nil || command.CodeOf(err) != command.ExitFailed {
				return err
			}
			return &command.Error{Err: err, Try: []string{cmd.CommandPath() + " --help"}, Code: command.ExitUsage}
		}
	}
	for _, c := range cmd.Commands() {
		checkUsage(c)
	}
}

func newVersion(f *command.Factory) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Long: `Print the version of this binary. "drover kubectl version" prints that of the cluster.

` + command.ExitCodesHelp(command.ExitOK, command.ExitUsage),
		Example: "  drover version",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprintln(f.Streams.Out, release.Name(Name, f.Version))
			return err
		},
	}
}

// unknownCommand returns the error for a command that does not exist. Cobra would complain about its flags instead.
func unknownCommand(root *cobra.Command, args []string) error {
	cmd, _, err := root.Find(args)
	if err != nil || cmd != root {
		return err
	}
	at := commandAt(root, args)
	if at < 0 || isBuiltIn(args[at]) {
		return nil // cobra knows what to say
	}
	unknown := args[at]
	var names []string
	for _, c := range root.Commands() {
		names = append(names, append(c.Aliases, c.Name())...)
	}
	problem := &command.Error{Err: fmt.Errorf("unknown command %q", unknown), Meant: suggest.Near(unknown, names), Code: command.ExitUsage}
	switch {
	case kubectl.Knows(unknown):
		problem.Meant, problem.Try = nil, []string{strings.Join(slices.Concat([]string{Name, kubectl.Name}, args[at:]), " ")}
	case len(problem.Meant) == 0:
		problem.Try = []string{Name + " --help   # lists the commands"}
	}
	return problem
}

// isBuiltIn reports whether cobra adds the command itself, at the last moment.
func isBuiltIn(name string) bool {
	return slices.Contains([]string{helpName, "completion", cobra.ShellCompRequestCmd, cobra.ShellCompNoDescRequestCmd}, name)
}

// takesValue reports whether the argument is one of root's flags whose value is the next argument.
func takesValue(root *cobra.Command, arg string) bool {
	name, isLong := strings.CutPrefix(arg, "--")
	if strings.Contains(arg, "=") {
		return false
	}
	flags := root.PersistentFlags()
	if isLong {
		f := flags.Lookup(name)
		return f != nil && f.NoOptDefVal == ""
	}
	if len(arg) != 2 {
		return false
	}
	f := flags.ShorthandLookup(arg[1:])
	return f != nil && f.NoOptDefVal == ""
}
