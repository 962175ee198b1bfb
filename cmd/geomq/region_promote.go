package main

import (
	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func newPromote(a *app) *cobra.Command {
	var f operationFlags
	var without []string
	var stopped bool
	cmd := &cobra.Command{
		Use:   "promote REGION NODE",
		Short: "Force a node to become its region's master without a quorum",
		Long: `promote makes NODE the master of REGION, which elects one, when too few voters
are reachable for that. List the unreachable voters in --without. If they
could elect a master among themselves, verify that they are stopped and confirm
that with --stopped. Messages that only they have go to their ledgers when they
return.` + operationHelp,
		Example: `  geomq region promote us-east us-east-2 --without us-east-1 --reason "its machine is dead"`,
		Args:    arguments("REGION", "NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			op := api.PromoteRequest{Region: geo.Region(args[0]), Node: args[1], Without: without, Stopped: stopped, Reason: f.reason}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringSliceVar(&without, "without", nil, "unreachable `NODES` to proceed without (required)")
	cmd.Flags().BoolVar(&stopped, "stopped", false, "confirm that these nodes are stopped")
	a.completeFirst(cmd, &f.connectionFlags, regionNames)
	return cmd
}
