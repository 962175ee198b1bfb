package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func newRetire(a *app) *cobra.Command {
	var f operationFlags
	var region string
	var undo bool
	cmd := &cobra.Command{
		Use:   "retire LOG",
		Short: "Make a log read-only",
		Long: `retire closes LOG to producers in every region, or only in --region, and waits
until all its messages are replicated. They remain readable until you delete
them, queue by queue: "geomq log purge ORDERS@us-east --keep 0". Remove the log
from the configuration files at their next change. If it is added again later,
it continues after its last offset. Until it is removed, --undo reopens it. LOG
is a log name (ORDERS).` + operationHelp,
		Example: `  geomq log retire ORDERS --dry-run
  geomq log retire ORDERS --reason "replaced by SALES" --yes
  geomq log retire ORDERS --undo`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			log := geo.LogName(args[0])
			if _, err := (api.RetireRequest{Log: log, Region: "any"}).In(); err != nil {
				return &usageError{err}
			}
			d, err := a.find(cmd.Context(), f.connectionFlags)
			if err != nil {
				return err
			}
			regions := []geo.Region{geo.Region(region)}
			if region == "" {
				st, err := fetchStatus(cmd.Context(), d, api.ScopeAll, requestTimeout)
				if err != nil {
					return err
				}
				if regions = writersOf(&st, log); len(regions) == 0 {
					return noSuchLog(&st, log)
				}
			}
			var ops []api.Operation
			for _, r := range regions {
				ops = append(ops, api.RetireRequest{Log: log, Region: r, Undo: undo, Reason: f.reason})
			}
			_, err = a.execute(cmd.Context(), d, &f, ops...)
			return err
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar(&region, "region", "", "retire the log only in `REGION` (default: in every region)")
	cmd.Flags().BoolVar(&undo, "undo", false, "reopen the log to producers")
	a.completeFirst(cmd, &f.connectionFlags, logNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}

// writersOf returns the reachable regions that write a log or used to.
func writersOf(st *api.Status, log geo.LogName) (regions []geo.Region) {
	for _, l := range slices.Concat(st.Logs, st.Retired) {
		if l.Log == log && l.Region == l.Origin {
			regions = append(regions, l.Region)
		}
	}
	slices.Sort(regions)
	return slices.Compact(regions)
}

// originsOf returns all origins of a log, including unreachable ones.
func originsOf(st *api.Status, log geo.LogName) (regions []geo.Region) {
	for _, l := range slices.Concat(st.Logs, st.Retired) {
		if l.Log == log && !l.View() {
			regions = append(regions, l.Origin)
		}
	}
	slices.Sort(regions)
	return slices.Compact(regions)
}

func noSuchLog(st *api.Status, log geo.LogName) error {
	return usagef("no reachable region has a log %s; there are %s", log, strings.Join(logNames(st), ", "))
}

func newRemoveLog(a *app) *cobra.Command {
	var f operationFlags
	var region string
	var lastCopy bool
	cmd := &cobra.Command{
		Use:   "remove LOG",
		Short: "Delete a region's copy of a log that it no longer needs",
		Long: `remove deletes LOG from the disks of --region, after the log has been removed
from that region's configuration or restricted to other regions. "geomq log ls"
shows such logs as retired. Other regions keep their copies; to delete messages
everywhere, use "geomq log purge". It is refused if this region has the only
copy of some messages, unless you give --last-copy. LOG is a log name (ORDERS)
or one CommitLog (ORDERS@us-east).` + operationHelp,
		Example: `  geomq log remove ORDERS --region ap-south --dry-run
  geomq log remove ORDERS --region ap-south --reason "may not leave Europe" --yes`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if region == "" {
				return usagef("geomq log remove needs --region REGION: the region to remove the log from")
			}
			op := api.RemoveLogRequest{Log: args[0], Region: geo.Region(region), LastCopy: lastCopy, Reason: f.reason}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar(&region, "region", "", "`REGION` to remove the log from (required)")
	cmd.Flags().BoolVar(&lastCopy, "last-copy", false, "also delete messages that no other region has")
	a.completeFirst(cmd, &f.connectionFlags, logNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}
