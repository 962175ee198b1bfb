package main

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func newPurge(a *app) *cobra.Command {
	var f operationFlags
	var before, keep uint64
	var subject string
	var wait waitFlag
	cmd := &cobra.Command{
		Use:   "purge LOG",
		Short: "Delete the oldest messages of a log, or those of a subject, in every region",
		Long: `purge permanently deletes messages of LOG in every region: those before an
offset, all but the newest N, or those whose subject matches a filter. LOG is
one CommitLog (ORDERS@us-east). With --subject, ORDERS@us-east means all current
and former queues of the log in us-east, and ORDERS means those of all regions.
The deletion is recorded first, so that it is not mistaken for data loss.
Regions that are down or removed are listed as outstanding, and apply it when
they return. Messages published after the command are kept. If such a region
cannot compare clocks then, this assumes that they differ by less than a second.` + erasureHelp + operationHelp,
		Example: `  geomq log purge ORDERS@us-east --before 120000 --dry-run
  geomq log purge ORDERS@us-east --keep 1000000 --yes
  geomq log purge ORDERS --subject 'orders.*.4711' --wait --reason "erasure request 12"`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if log, err := geo.ParseLogName(args[0]); err == nil && subject != "" {
				return a.purgeEverywhere(cmd.Context(), &f, api.PurgeRequest{Subject: subject, Reason: f.reason, AcceptLoss: f.acceptLoss()}, log, wait)
			}
			log, err := parseCommitLogArg(args[0])
			if err != nil {
				return err
			}
			op := api.PurgeRequest{Log: log.Stream(), Before: geo.Offset(before), Subject: subject, Reason: f.reason, AcceptLoss: f.acceptLoss()}
			if cmd.Flags().Changed("keep") {
				op.Keep = &keep
			}
			return a.runOperation(cmd, &f, wait.after(log.Log, op)...)
		},
	}
	f.flags(cmd)
	wait.flags(cmd)
	f.reasonFlag(cmd)
	f.acceptLossFlag(cmd)
	cmd.Flags().Uint64Var(&before, "before", 0, "delete the messages before `OFFSET`")
	cmd.Flags().Uint64Var(&keep, "keep", 0, "delete all but the newest `N` messages")
	cmd.Flags().StringVar(&subject, "subject", "", "delete the messages whose subject matches `FILTER`")
	a.completeFirst(cmd, &f.connectionFlags, streamNames)
	return cmd
}

// purgeEverywhere applies a purge to every origin of log.
func (a *app) purgeEverywhere(ctx context.Context, f *operationFlags, op api.PurgeRequest, log geo.LogName, wait waitFlag) error {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	st, err := fetchStatus(ctx, d, api.ScopeAll, requestTimeout)
	if err != nil {
		return err
	}
	var ops []api.Operation
	for _, origin := range originsOf(&st, log) {
		op.Log = geo.CommitLog{Log: log, Queue: geo.SoleQueue, Origin: origin}.Stream()
		ops = append(ops, op)
	}
	if len(ops) == 0 {
		return noSuchLog(&st, log)
	}
	_, err = a.execute(ctx, d, f, wait.after(log, ops...)...)
	return err
}

func newDelete(a *app) *cobra.Command {
	var f operationFlags
	var wait waitFlag
	var missing bool
	cmd := &cobra.Command{
		Use:   "delete LOG OFFSETS",
		Short: "Delete individual messages of a log in every region",
		Long: `delete permanently deletes the messages at OFFSETS in every region. OFFSETS is
an offset (7), a range (5-9), or a comma-separated list of them. LOG is one
CommitLog (ORDERS@us-east). The origin records the digests of the messages
first, so that the rest of the log can still be verified.

It also records the loss of missing or corrupt messages that cannot be repaired,
so that their readers continue. That requires --accept-loss damage. With
--missing, it deletes no other message.` + erasureHelp + operationHelp,
		Example: `  geomq log delete ORDERS@us-east 4711 --reason "erasure request 12"
  geomq log delete ORDERS@us-east 17,20-25 --dry-run --json`,
		Args: arguments("LOG", "OFFSETS"),
		RunE: func(cmd *cobra.Command, args []string) error {
			log, err := parseCommitLogArg(args[0])
			if err != nil {
				return err
			}
			ranges, err := parseRanges(args[1:])
			if err != nil {
				return &usageError{err}
			}
			op := api.DeleteRequest{Log: log.Stream(), Offsets: ranges, Missing: missing, Reason: f.reason, AcceptLoss: f.acceptLoss()}
			return a.runOperation(cmd, &f, wait.after(log.Log, op)...)
		},
	}
	f.flags(cmd)
	wait.flags(cmd)
	f.reasonFlag(cmd)
	f.acceptLossFlag(cmd)
	cmd.Flags().BoolVar(&missing, "missing", false, "delete only the messages that can be neither read nor repaired")
	a.completeFirst(cmd, &f.connectionFlags, streamNames)
	return cmd
}

func newRepair(a *app) *cobra.Command {
	var f operationFlags
	var region, from string
	cmd := &cobra.Command{
		Use:   "repair LOG",
		Short: "Repair a region's copy of a log from another region",
		Long: `repair repairs one region's copy of LOG. Corrupt blocks and missing messages are
fetched again, and a replica that has diverged from its origin is rebuilt.
Messages that only this region has are saved to its ledger first; see "geomq
ledger ls". LOG is one CommitLog (ORDERS@us-east).` + operationHelp,
		Example: `  geomq log repair ORDERS@us-east --region eu-west --dry-run
  geomq log repair ORDERS@us-east --region eu-west --from ap-south --yes`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			log, err := parseCommitLogArg(args[0])
			if err != nil {
				return err
			}
			if region == "" {
				return usagef("geomq log repair needs --region REGION: the region whose copy to repair")
			}
			op := api.RepairRequest{Log: log.Stream(), Region: geo.Region(region), From: geo.Region(from)}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "`REGION` whose copy to repair (required)")
	cmd.Flags().StringVar(&from, "from", "", "`REGION` to copy from (default: the origin or, if it is down, a complete replica)")
	a.completeFirst(cmd, &f.connectionFlags, streamNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	a.completeFlag(cmd, "from", &f.connectionFlags, regionNames)
	return cmd
}

func newAdmit(a *app) *cobra.Command {
	var f operationFlags
	var period time.Duration
	cmd := &cobra.Command{
		Use:   "admit LOG",
		Short: "Temporarily accept messages that other regions do not have",
		Long: `admit lets producers write to LOG although too few other regions have its
messages. Until the links catch up, they would be lost with the region.
LOG names a log and its region, such as ORDERS@us-east.

A log with the option confirm continues asynchronously whenever it would refuse
publishes. That applies to all of its queues in the region, survives restarts,
and ends after --for. To end it earlier, repeat the command with --for 1s.

A log that exceeds max_unreplicated stops slowing or rejecting producers. That
applies to one queue, and ends after --for or when the node restarts.` + operationHelp,
		Example: `  geomq log admit ORDERS@us-east --for 1h --reason "the cable is being repaired"`,
		Args:    arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			log, err := parseCommitLogArg(args[0])
			if err != nil {
				return err
			}
			op := api.AdmitRequest{Log: log.Stream(), Seconds: uint64(max(period, 0).Seconds()), Reason: f.reason}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().DurationVar(&period, "for", time.Hour, "duration, at most 24h")
	a.completeFirst(cmd, &f.connectionFlags, streamNames)
	return cmd
}

func newRebalance(a *app) *cobra.Command {
	var f operationFlags
	var region string
	cmd := &cobra.Command{
		Use:   "even LOG",
		Short: "Rebalance the queues of a log across the brokers of a region",
		Long: `even moves queues of LOG between the brokers of a region until all have the same
number. Use it after adding a broker. With mode: sync, each queue has three or
five copies, which move one at a time; with multi-master it has one. Queues on
an unreachable broker cannot be moved. Producers and consumers keep running. LOG
is a log name (ORDERS).` + operationHelp,
		Example: `  geomq log even ORDERS --region us-east --dry-run
  geomq log even ORDERS --region us-east --yes`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if region == "" {
				return usagef("geomq log even needs --region REGION: the region to rebalance")
			}
			op := api.RebalanceRequest{Log: geo.LogName(args[0]), Region: geo.Region(region)}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "`REGION` to rebalance (required)")
	a.completeFirst(cmd, &f.connectionFlags, logNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}

func newQueues(a *app) *cobra.Command {
	var f operationFlags
	var region, header string
	var token int
	cmd := &cobra.Command{
		Use:   "queues LOG NUMBER",
		Short: "Change the number of queues of a log without downtime",
		Long: `queues repartitions a region's writes to LOG over NUMBER queues, or by another
key. Producers pause briefly, and no acknowledged message is lost. In every
region, "geomq sub" delivers the messages from before the change first. Surplus
queues are closed and remain readable. A plain JetStream consumer reads one
queue, so create consumers for the new ones. Also update the number in the
configuration of all nodes: a region that has lost its disks starts with the
configured number.` + operationHelp,
		Example: `  geomq log queues ORDERS 6 --region us-east --dry-run
  geomq log queues ORDERS 6 --region us-east --key-token 3 --yes`,
		Args: arguments("LOG", "NUMBER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := strconv.Atoi(args[1])
			if err != nil {
				return usagef("%q is not a number of queues", args[1])
			}
			if region == "" {
				return usagef("geomq log queues needs --region REGION: the region whose queues to change")
			}
			op := api.QueuesRequest{Log: geo.LogName(args[0]), Region: geo.Region(region), Queues: number}
			if cmd.Flags().Changed("key-token") {
				op.KeyToken = &token
			}
			op.KeyHeader = header
			if header == "" && cmd.Flags().Changed("key-header") {
				return usagef("--key-header needs the name of a header; --key-token 0 makes the whole subject the key")
			}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "`REGION` whose queues to change (required)")
	cmd.Flags().IntVar(&token, "key-token", 0, "position of the subject token to use as the key; 0 is the whole subject (default: unchanged)")
	cmd.Flags().StringVar(&header, "key-header", "", "use the header `NAME` as the key instead")
	a.completeFirst(cmd, &f.connectionFlags, logNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}

func newAcceptGap(a *app) *cobra.Command {
	var f operationFlags
	var region string
	var offsets []string
	cmd := &cobra.Command{
		Use:   "accept-gap LOG",
		Short: "Let a halted replica skip messages that no region has",
		Long: `accept-gap makes one region's replica of LOG skip offsets, so that its link can
resume after them. They remain missing there: the replica reports the gap and
does not serve that range to other regions. Without --offsets it skips the
offsets that "geomq link ls" lists as missing. LOG is one CommitLog
(ORDERS@us-east).` + operationHelp,
		Example: `  geomq link accept-gap ORDERS@us-east --region eu-west --dry-run
  geomq link accept-gap ORDERS@us-east --region eu-west --offsets 5-9 --reason "expired"`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			log, err := parseCommitLogArg(args[0])
			if err != nil {
				return err
			}
			if region == "" {
				return usagef("geomq link accept-gap needs --region REGION: the region of the halted replica")
			}
			ranges, err := parseRanges(offsets)
			if err != nil {
				return usagef("--offsets: %w", err)
			}
			op := api.AcceptGapRequest{Log: log.Stream(), Region: geo.Region(region), Ranges: ranges, Reason: f.reason}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar(&region, "region", "", "`REGION` of the halted replica (required)")
	cmd.Flags().StringSliceVar(&offsets, "offsets", nil, "`OFFSETS` to skip, e.g. 5-9 (default: the link's missing offsets)")
	a.completeFirst(cmd, &f.connectionFlags, streamNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}
