package main

import (
	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
)

// erasureHelp is part of the help of the commands that delete messages.
const erasureHelp = `

Their dead letters, delayed originals and records in ledgers are deleted too,
and their bytes leave the files of all running nodes within ten minutes. --wait
does that at once, and fails if a region is outstanding. Backups keep the
messages until geomq backup erase.`

// waitFlag is for operations that delete messages.
type waitFlag bool

func (w *waitFlag) flags(cmd *cobra.Command) {
	cmd.Flags().BoolVar((*bool)(w), "wait", false, "return when no file of any node has the messages")
}

// after returns the deletions from a log, followed by the wait for their erasure if the flag is set.
func (w waitFlag) after(log geo.LogName, deletions ...api.Operation) []api.Operation {
	if !w {
		return deletions
	}
	return append(deletions, api.AwaitErasureRequest{Log: log})
}

func newAwaitErasure(a *app) *cobra.Command {
	var f operationFlags
	cmd := &cobra.Command{
		Use:   "await-erasure LOG",
		Short: "Confirm that no file of any node has the messages that were deleted from a log",
		Long: `await-erasure is the --wait of log delete and log purge, for deletions that have
already been made. Run it when an outstanding region has returned. It deletes no
further message, and fails if a region cannot confirm the erasure.` + operationHelp,
		Example: `  geomq log await-erasure ORDERS --yes`,
		Args:    arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runOperation(cmd, &f, api.AwaitErasureRequest{Log: geo.LogName(args[0])})
		},
	}
	f.flags(cmd)
	return cmd
}
