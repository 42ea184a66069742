// SPDX-License-Identifier: Apache-2.0

package ui

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-dev/drover/internal/cli/again"
	"github.com/drover-dev/drover/internal/cli/cancel"
	"github.com/drover-dev/drover/internal/cli/command"
	"github.com/drover-dev/drover/internal/cli/suspend"
	"github.com/drover-dev/drover/internal/cli/trigger"
	"github.com/drover-dev/drover/internal/query"
)

// act runs the command of the same name, so that a button and the CLI cannot differ. It returns the command's output.
func (o *options) act(ctx context.Context, action string, ref query.Ref) (string, error) {
	var out strings.Builder
	f := *o.Factory // keeps the resolved cluster, even if the kubeconfig's current context has changed
	f.Streams = command.Streams{In: strings.NewReader(""), Out: &out, ErrOut: io.Discard}
	f.Namespace = func() (string, error) { return ref.Namespace, nil }

	args := []string{ref.Kind + "/" + ref.Name}
	var cmd *cobra.Command
	switch action {
	case "trigger":
		cmd = trigger.NewCommand(&f, trigger.Run)
	case "suspend":
		cmd = suspend.NewCommand(&f, suspend.Run)
	case "resume":
		cmd = suspend.NewResumeCommand(&f, suspend.Run)
	case "cancel":
		cmd = cancel.NewCommand(&f, cancel.Run)
	case "retry":
		cmd, args = again.NewRetry(&f, again.Run), append(args, "--failed")
	default:
		return "", fmt.Errorf("unknown action %q", action)
	}
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs(args)
	// Cobra reads and sorts the process-wide flag set.
	o.acting.Lock()
	defer o.acting.Unlock()
	err := cmd.ExecuteContext(ctx)
	return strings.TrimSpace(out.String()), err
}
