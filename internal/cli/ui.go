// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"

	"github.com/drover-dev/drover/internal/cli/action"
	"github.com/drover-dev/drover/internal/cli/cmdutil"
	"github.com/drover-dev/drover/internal/kubeclient/readcache"
	"github.com/drover-dev/drover/internal/query"
	"github.com/drover-dev/drover/internal/web"
)

const pingTimeout = 3 * time.Second

type uiOptions struct {
	*cmdutil.Factory
	port     uint16
	readOnly bool
}

func newCmdUI(f *cmdutil.Factory) *cobra.Command {
	o := &uiOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Serve the web dashboard",
		Long: `Serve the web dashboard on 127.0.0.1 until Ctrl-C, and print its URL. The URL contains a token that is new at each start;
a browser with the token acts with your permissions. It includes the run archive of the standalone cluster or of drover-server.

` + cmdutil.ExitCodesHelp(cmdutil.ExitOK, cmdutil.ExitFailed, cmdutil.ExitUsage),
		Example: "  drover ui\n  drover ui --context production --read-only --port 8080",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context()) },
	}
	cmd.Flags().Uint16Var(&o.port, "port", 0, "Port to listen on (0: any free port)")
	cmd.Flags().BoolVar(&o.readOnly, "read-only", false, "Disable trigger, backfill, suspend, resume, retry and cancel")
	return cmd
}

func (o *uiOptions) run(ctx context.Context) error {
	d := Dashboard{Factory: o.Factory, Token: rand.Text(), ReadOnly: o.readOnly}
	if err := d.ping(ctx, time.Minute); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", o.port))
	if err != nil {
		return &cmdutil.Error{Err: err, Try: []string{"another --port, or none"}, Code: cmdutil.ExitFailed}
	}
	return d.Serve(ctx, listener, func() {
		fmt.Fprintf(o.Streams.Out, "http://%s/?token=%s\n", listener.Addr(), d.Token)
		o.Printf("Open this URL in a browser. Ctrl-C stops the dashboard.\n")
	})
}

// Dashboard is a dashboard for one user, who has the permissions of Factory.
type Dashboard struct {
	Factory  *cmdutil.Factory
	Token    string
	ReadOnly bool
}

// Serve serves on a loopback listener until ctx is canceled, and closes it. It calls ready once the caches have synced.
func (d Dashboard) Serve(ctx context.Context, listener net.Listener, ready func()) error {
	defer func() { _ = listener.Close() }() // the server may have closed it
	cluster, err := d.Factory.Cluster()
	if err != nil {
		return err
	}
	source, err := cmdutil.OpenSource(d.Factory)
	if err != nil {
		return err
	}
	defer source.Close()
	reads, err := readcache.New(cluster.Config, clock.RealClock{})
	if err != nil {
		return err
	}
	cached := rest.CopyConfig(cluster.Config)
	cached.Wrap(reads.Wrap)
	if source.Client, err = cmdutil.NewFactoryForConfig(cached, cluster.DataDir).Kubernetes(); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	running.Go(func() { reads.Run(ctx) })
	index, err := query.NewIndex(ctx, source, cluster.Namespace)
	if err != nil {
		return err
	}
	defer index.Stop()

	cfg := web.Config{Source: index, Token: d.Token, Cluster: cluster.Config.Host}
	cfg.Ping = func(ctx context.Context) error { return ping(ctx, source.Client, pingTimeout) }
	if cluster.DataDir != "" {
		cfg.Cluster = "Standalone cluster"
	}
	if runner := (action.Runner{Factory: d.Factory}); !d.ReadOnly {
		cfg.Act, cfg.Backfill = runner.Act, runner.Backfill
	}
	server := &http.Server{
		Handler: web.SelfAccess(source.Client, web.NewHandler(cfg)), ReadHeaderTimeout: 10 * time.Second,
		BaseContext: func(net.Listener) context.Context { return readcache.Allow(context.WithoutCancel(ctx)) }, // actions use d.Factory
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	ready()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func (d Dashboard) ping(ctx context.Context, timeout time.Duration) error {
	client, err := d.Factory.Kubernetes()
	if err != nil {
		return err
	}
	return ping(ctx, client, timeout)
}

func ping(ctx context.Context, client kubernetes.Interface, timeout time.Duration) error {
	return client.Discovery().RESTClient().Get().AbsPath("/version").Timeout(timeout).Do(ctx).Error()
}
