package main

import (
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func newGroupReset(a *app) *cobra.Command {
	var f operationFlags
	var to, region string
	op := api.ResetGroupRequest{}
	cmd := &cobra.Command{
		Use:   "reset NAME --to POSITION",
		Short: "Move a group to another position",
		Long: `reset moves the group NAME to another position, on all its logs or on the one
given by --log. POSITION is one of:

  beginning             the oldest retained message
  now                   the next message to be published
  OFFSET                this offset of the log given by --log
  2026-03-01T09:30:00Z  the first message stored by its origin since then
  90m                   the same, as a duration before now
  REGION                the group's position in that region (--scope everywhere)

Messages that are being processed are redelivered if they come after POSITION.` + operationHelp,
		Example: `  geomq group reset BILLING --to 2h --dry-run
  geomq group reset BILLING --to 120000 --log ORDERS@us-east --yes
  geomq group reset CACHES --to eu-west --region ap-south`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := parseResetTarget(&op, to, a.now()); err != nil {
				return err
			}
			op.Name, op.Region = args[0], geo.Region(region)
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&to, "to", "", "continue at `POSITION` (required)")
	cmd.Flags().StringVar(&op.Log, "log", "", "only on `LOG`, one CommitLog (ORDERS@us-east)")
	cmd.Flags().StringVar(&region, "region", "", "only in `REGION` (--scope everywhere)")
	ignoreCase(cmd, "to")
	a.completeGroup(cmd, &f.connectionFlags)
	a.completeFlag(cmd, "log", &f.connectionFlags, streamNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}

// parseResetTarget parses the value of --to into op.
func parseResetTarget(op *api.ResetGroupRequest, position string, now time.Time) error {
	switch position {
	case "beginning":
		op.Beginning = true
		return nil
	case "now":
		op.Now = true
		return nil
	}
	if offset, at, ok := parsePosition(position, now); ok {
		op.Offset = offset
		if offset == 0 {
			op.Time = &at
		}
		return nil
	}
	region, err := geo.ParseRegion(position)
	if err != nil || region == "0" {
		return usagef("--to must be beginning, now, an offset, a time such as 2026-03-01T09:30:00Z or 90m, or a region; not %q", position)
	}
	op.Like = region
	return nil
}

// parsePosition parses an offset, a timestamp, or a duration before now.
func parsePosition(text string, now time.Time) (offset geo.Offset, at time.Time, ok bool) {
	if offset, err := strconv.ParseUint(strings.ReplaceAll(text, ",", ""), 10, 64); err == nil && offset > 0 {
		return geo.Offset(offset), at, true
	}
	if ago, err := time.ParseDuration(text); err == nil && ago > 0 {
		return 0, now.Add(-ago), true
	}
	at, err := time.Parse(time.RFC3339, text)
	return 0, at, err == nil
}
