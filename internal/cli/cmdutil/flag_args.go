// SPDX-License-Identifier: Apache-2.0

package cmdutil

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/drover-dev/drover/internal/core/suggest"
)

// FlagArgs returns the flags of cmd itself that the user has set, quoted for a shell. Each must take at most one value.
func FlagArgs(cmd *cobra.Command) (args []string) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		switch value := flag.Value.String(); {
		case cmd.Root().PersistentFlags().Lookup(flag.Name) != nil: // Factory.Line adds those that matter
		case flag.NoOptDefVal == "":
			args = append(args, "--"+flag.Name, suggest.Quote(value))
		case value == flag.NoOptDefVal:
			args = append(args, "--"+flag.Name)
		}
	})
	return args
}
