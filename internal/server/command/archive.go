// SPDX-License-Identifier: Apache-2.0

package command

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"text/tabwriter"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/drover-dev/drover/internal/archive"
)

// Streams are the standard streams of the process.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// archiveCommand is a subcommand that needs the database, but no cluster. It uses only the standard streams, because the image has no
// shell and may have no writable directory.
type archiveCommand struct {
	help     string
	addFlags func(*archiveOptions, *pflag.FlagSet) // may be nil
	run      func(*archiveOptions, context.Context) error
}

var archiveCommands = map[string]archiveCommand{
	"export": {
		help: `Write a consistent copy of the run archive to standard output. The server may be running.

Usage:
  drover-server export --data-dir DIR > runs.jsonl.gz`,
		run: (*archiveOptions).export,
	},
	"import": {
		help: `Add the runs and logs of an export, from standard input, to the run archive. The server may be running. Nothing is removed, and an
import that failed can be repeated.

Usage:
  drover-server import --database-url URL < runs.jsonl.gz
  drover-server import --dry-run < runs.jsonl.gz`,
		addFlags: func(o *archiveOptions, flags *pflag.FlagSet) {
			flags.BoolVar(&o.dryRun, "dry-run", false, "Only check that the export is complete and intact; needs no database")
		},
		run: (*archiveOptions).importExport,
	},
	"usage": {
		help: `Print how much of the run archive each namespace uses, the largest first. The sizes are estimates.

Usage:
  drover-server usage --data-dir DIR`,
		addFlags: func(o *archiveOptions, flags *pflag.FlagSet) {
			flags.StringVarP(&o.output, "output", "o", "", "Output format: json (default: a table)")
		},
		run: (*archiveOptions).printUsage,
	},
}

type archiveOptions struct {
	Streams
	dataDir, databaseURL string
	dryRun               bool
	output               string

	store *archive.Store // nil with dryRun
}

func (c archiveCommand) main(ctx context.Context, name string, args []string, streams Streams) int {
	o, flags := &archiveOptions{Streams: streams}, pflag.NewFlagSet(name, pflag.ContinueOnError)
	flags.SortFlags = false
	flags.SetOutput(io.Discard)
	flags.StringVar(&o.dataDir, "data-dir", "", "Directory of the SQLite archive")
	flags.StringVar(&o.databaseURL, "database-url", "", "PostgreSQL database of the archive (default $"+databaseURLEnv+")")
	if c.addFlags != nil {
		c.addFlags(o, flags)
	}
	err := flags.Parse(args)
	if errors.Is(err, pflag.ErrHelp) {
		fmt.Fprintf(o.Out, "%s\n\nExit codes: 0 complete, 1 failed or incomplete, 2 invalid usage.\n\nFlags:\n%s", c.help, flags.FlagUsages())
		return exitOK
	}
	if err == nil {
		err = o.complete(flags)
	}
	if err != nil {
		fmt.Fprintf(o.Err, "drover-server %s: %v\nTry drover-server %[1]s --help.\n", name, err)
		return exitUsage
	}
	if err := c.run(o, ctx); err != nil {
		fmt.Fprintf(o.Err, "drover-server %s: %v\n", name, err)
		return exitError
	}
	return exitOK
}

// complete rejects two databases instead of preferring one as the server does: the wrong one would be exported with success.
func (o *archiveOptions) complete(flags *pflag.FlagSet) (err error) {
	if !flags.Changed("database-url") {
		o.databaseURL = os.Getenv(databaseURLEnv)
	}
	switch {
	case flags.NArg() > 0:
		return fmt.Errorf("unexpected argument %q: exports go through standard output and standard input", flags.Arg(0))
	case o.output != "" && o.output != "json":
		return fmt.Errorf("--output=%s: use json", o.output)
	case o.dryRun:
		return nil
	case o.dataDir == "" && o.databaseURL == "":
		return errors.New("set --data-dir for SQLite, or --database-url for PostgreSQL")
	case o.dataDir != "" && o.databaseURL != "":
		return errors.New("both --data-dir and a database URL are set: omit --data-dir for PostgreSQL, or add --database-url= for SQLite")
	}
	o.store, err = newStore(o.dataDir, o.databaseURL)
	return err
}

func (o *archiveOptions) export(ctx context.Context) error {
	if isTerminal(o.Out) { // it would also rewrite the newlines
		return errors.New("the output is binary: redirect it to a file, and do not give kubectl exec the flag -t")
	}
	reader := o.store.NewReader()
	defer func() { _ = reader.Close() }() // read-only
	out := bufio.NewWriterSize(o.Out, 64<<10)
	contents, err := reader.Export(ctx, out)
	if err == nil {
		err = out.Flush()
	}
	if err != nil {
		return fmt.Errorf("%w; the output is not usable", err)
	}
	fmt.Fprintf(o.Err, "Exported %s from %s.\n", describe(contents), o.store.Name)
	return nil
}

func (o *archiveOptions) importExport(ctx context.Context) error {
	if isTerminal(o.In) {
		return errors.New("redirect an export to standard input, and give kubectl exec the flag -i without -t")
	}
	export, err := archive.OpenExport(interruptible(ctx, o.In))
	if err != nil {
		return err
	}
	if o.dryRun {
		contents, err := export.Verify()
		if err == nil {
			fmt.Fprintf(o.Err, "The export is complete, with %s. Nothing was imported.\n", describe(contents))
		}
		return err
	}
	contents, err := o.store.Import(ctx, export)
	if err != nil {
		return fmt.Errorf("%w; the import is incomplete: repeat it once the cause is fixed", err)
	}
	fmt.Fprintf(o.Err, "Imported %s into %s.\n", describe(contents), o.store.Name)
	return nil
}

// interruptible returns a reader that fails when ctx is canceled. Its goroutine can outlive that, because nothing ends a read of
// standard input.
func interruptible(ctx context.Context, in io.Reader) io.Reader {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(ctx.Err()) })
	go func() {
		_, err := io.Copy(w, in)
		w.CloseWithError(err)
	}()
	return r
}

func (o *archiveOptions) printUsage(ctx context.Context) error {
	reader := o.store.NewReader()
	defer func() { _ = reader.Close() }() // read-only
	usage, err := reader.Usage(ctx)
	if err != nil {
		return err
	}
	if o.output == "json" {
		return json.NewEncoder(o.Out).Encode(append([]archive.Usage{}, usage...))
	}
	table := tabwriter.NewWriter(o.Out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "NAMESPACE\tRUNS\tRUN SIZE\tLOG SIZE\tTOTAL")
	size := func(bytes int64) string { return humanize.IBytes(uint64(max(0, bytes))) }
	for _, u := range usage {
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\n", u.Namespace, u.Runs, size(u.RunBytes), size(u.LogBytes), size(u.RunBytes+u.LogBytes))
	}
	return table.Flush()
}

func describe(c archive.Contents) string {
	count := func(n int64, noun string) string { return english.Plural(int(n), noun, "") }
	return fmt.Sprintf("%s, %s and %s", count(c.Runs, "run"), count(c.Pods, "pod"), count(c.Logs, "log"))
}

func isTerminal(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
