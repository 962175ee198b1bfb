package main

import (
	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func newOpenRegion(a *app) *cobra.Command {
	var f operationFlags
	cmd := &cobra.Command{
		Use:   "open REGION",
		Short: "Open a region's empty logs although other regions do not respond",
		Long: `open lets a region that has started on empty disks accept publishes although
other regions do not respond.

If neither the region nor any that responds has a record of a log, the log may
be new, or its messages may be in an unreachable region. It therefore stays
closed until all regions have responded. Start them if you can.

Otherwise this command opens such logs at an offset of about 18 billion. If a
region returns with their earlier messages, those go to its ledger. Its link may
halt until you run "geomq log repair".` + operationHelp,
		Example: `  geomq region open us-east --dry-run
  geomq region open us-east --reason "eu-west has no power" --yes`,
		Args: arguments("REGION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.runOperation(cmd, &f, api.OpenRegionRequest{Region: geo.Region(args[0]), Reason: f.reason})
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	a.completeFirst(cmd, &f.connectionFlags, regionNames)
	return cmd
}
