// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/drover-dev/drover/internal/server/history"
)

const (
	historyURLEnv   = "DROVER_HISTORY_URL"
	historyTokenEnv = "DROVER_HISTORY_TOKEN"
	// noHistory is the value of --history-url that disables the server.
	noHistory = "none"
	// historyProbeTimeout is how long a command waits for a server before it continues without deleted runs.
	historyProbeTimeout = 10 * time.Second
)

// AddHistoryFlag adds --history-url.
func (f *Factory) AddHistoryFlag(flags *pflag.FlagSet) {
	flags.StringVar(&f.historyURL, "history-url", "",
		"URL of the drover-server that has deleted runs, or "+noHistory+" (default $"+historyURLEnv+", else the one that the cluster names)")
}

// openHistory returns the client of a working drover-server, or nil. A server that the user named must work. One that was discovered
// is optional, so its failure is a warning.
func (f *Factory) openHistory(cluster *Cluster) (*history.Client, error) {
	token := strings.TrimSpace(os.Getenv(historyTokenEnv))
	server, err := f.findHistory(cluster, token)
	if as := cluster.Config.Impersonate.UserName; server != nil && as != "" {
		f.Printf("Warning: %s does not impersonate %q: deleted runs and logs are read with the permissions of your own token\n", server.Name, as)
	}
	return server, err
}

func (f *Factory) findHistory(cluster *Cluster, token string) (*history.Client, error) {
	address := cmp.Or(f.historyURL, os.Getenv(historyURLEnv))
	if address == noHistory || address == "" && cluster.DataDir != "" {
		return nil, nil
	}
	if address == "" {
		return f.discoverHistory(cluster, token)
	}
	server, err := history.ForURL(address, cluster.Config, token)
	if err != nil {
		return nil, &Error{Doing: "reading --history-url", Err: err, Code: ExitUsage}
	}
	if err := probeHistory(server); err != nil {
		return nil, &Error{Err: err, Try: []string{"--history-url=" + noHistory + " to see only the runs that still exist"}, Code: ExitFailed}
	}
	return server, nil
}

func (f *Factory) discoverHistory(cluster *Cluster, token string) (*history.Client, error) {
	client, err := f.Kubernetes()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute) // a credential plugin may prompt
	defer cancel()
	server, problem := history.Discover(ctx, client, cluster.Config, token)
	if server != nil {
		problem = probeHistory(server)
	}
	if problem == nil {
		return server, nil
	}
	if !errors.As(problem, new(*history.LookupError)) { // the command's own request reports a failing API server
		f.Printf("Warning: deleted runs are not shown: %v\n", problem)
	}
	return nil, nil
}

func probeHistory(server *history.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), historyProbeTimeout)
	defer cancel()
	switch err := server.Check(ctx); {
	case errors.Is(err, history.ErrNoToken):
		return fmt.Errorf("%s needs a bearer token, and the kubeconfig has none: set $%s to one", server.Name, historyTokenEnv)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s did not respond within %s", server.Name, historyProbeTimeout)
	default:
		return err
	}
}
