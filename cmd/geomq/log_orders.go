package main

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/geo"
)

func newPurge(a *app) *cobra.Command {
	var f orderFlags
	var before, keep uint64
	var subject string
	cmd := &cobra.Command{
		Use:   "purge LOG",
		Short: "Remove the oldest entries of a log, or those of a subject, in every region",
		Long: `purge removes entries of LOG for good, in every region: those before an offset,
all but the newest N, or those whose subject matches a filter. LOG is one
CommitLog (ORDERS@us-east). With --subject that stands for all queues that the
log has or had in us-east, and ORDERS for those of all regions. The origin
records what is removed before it is, so that nobody takes it for lost.` + orderHelp,
		Example: `  geomq log purge ORDERS@us-east --before 120000 --dry-run
  geomq log purge ORDERS@us-east --keep 1000000 --yes
  geomq log purge ORDERS --subject 'orders.*.4711' --reason "erasure request 12"`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if log, err := geo.ParseLogName(args[0]); err == nil && subject != "" {
				return a.purgeEverywhere(cmd.Context(), &f, admin.PurgeOrder{Subject: subject, Reason: f.reason, AcceptLoss: f.acceptLoss()}, log)
			}
			log, err := oneLog(args[0])
			if err != nil {
				return err
			}
			order := admin.PurgeOrder{Log: log.Stream(), Before: geo.Offset(before), Subject: subject, Reason: f.reason, AcceptLoss: f.acceptLoss()}
			if cmd.Flags().Changed("keep") {
				order.Keep = &keep
			}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	f.acceptLossFlag(cmd)
	cmd.Flags().Uint64Var(&before, "before", 0, "remove what lies before `OFFSET`")
	cmd.Flags().Uint64Var(&keep, "keep", 0, "remove all but the newest `N` entries")
	cmd.Flags().StringVar(&subject, "subject", "", "remove entries whose subject matches `FILTER`")
	a.completeFirst(cmd, &f.where, streamNames)
	return cmd
}

// purgeEverywhere purges what producers of each region have written to log.
func (a *app) purgeEverywhere(ctx context.Context, f *orderFlags, order admin.PurgeOrder, log geo.LogName) error {
	d, err := a.find(ctx, f.where)
	if err != nil {
		return err
	}
	st, err := ask(ctx, d, admin.ScopeAll, askTimeout)
	if err != nil {
		return err
	}
	var orders []planned
	for _, origin := range originsOf(&st, log) {
		one := order
		one.Log = geo.CommitLog{Log: log, Queue: geo.SoleQueue, Origin: origin}.Stream()
		orders = append(orders, func(dry bool) admin.Order { one.DryRun = dry; return one })
	}
	if len(orders) == 0 {
		return noSuchLog(&st, log)
	}
	_, err = a.carryOut(ctx, d, f, orders...)
	return err
}

func newDelete(a *app) *cobra.Command {
	var f orderFlags
	cmd := &cobra.Command{
		Use:   "delete LOG OFFSETS",
		Short: "Remove single entries of a log in every region",
		Long: `delete removes the entries at OFFSETS for good, in every region: 7, 5-9, or
several of them parted by commas. LOG is one CommitLog (ORDERS@us-east). The
origin records the digests of what is removed before it is, so that the rest of
the log can still be proved.` + orderHelp,
		Example: `  geomq log delete ORDERS@us-east 4711 --reason "erasure request 12"
  geomq log delete ORDERS@us-east 17,20-25 --dry-run --json`,
		Args: arguments("LOG", "OFFSETS"),
		RunE: func(cmd *cobra.Command, args []string) error {
			log, err := oneLog(args[0])
			if err != nil {
				return err
			}
			ranges, err := parseRanges(args[1:])
			if err != nil {
				return &usageError{err}
			}
			order := admin.DeleteOrder{Log: log.Stream(), Offsets: ranges, Reason: f.reason, AcceptLoss: f.acceptLoss()}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	f.acceptLossFlag(cmd)
	a.completeFirst(cmd, &f.where, streamNames)
	return cmd
}

func newRepair(a *app) *cobra.Command {
	var f orderFlags
	var region, from string
	cmd := &cobra.Command{
		Use:   "repair LOG",
		Short: "Make what a region holds of a log right again, from another holder",
		Long: `repair mends what a region holds of LOG: damaged blocks and lacking entries are
fetched again, and a replica that contradicts its origin is made anew. What only
this region holds is kept in its ledger first; see "geomq ledger ls". LOG is one
CommitLog (ORDERS@us-east).` + orderHelp,
		Example: `  geomq log repair ORDERS@us-east --region eu-west --dry-run
  geomq log repair ORDERS@us-east --region eu-west --from ap-south --yes`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			log, err := oneLog(args[0])
			if err != nil {
				return err
			}
			if region == "" {
				return usagef("geomq log repair needs --region REGION: the one whose copy is to be repaired")
			}
			order := admin.RepairOrder{Log: log.Stream(), Region: geo.Region(region), From: geo.Region(from)}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "`REGION` whose copy is repaired (required)")
	cmd.Flags().StringVar(&from, "from", "", "`REGION` to go by (default: the origin, or while it is down one that has everything)")
	a.completeFirst(cmd, &f.where, streamNames)
	a.completeFlag(cmd, "region", &f.where, regionNames)
	a.completeFlag(cmd, "from", &f.where, regionNames)
	return cmd
}

func newAdmit(a *app) *cobra.Command {
	var f orderFlags
	var period time.Duration
	cmd := &cobra.Command{
		Use:   "admit LOG",
		Short: "Let producers write a log for a while although other regions are behind",
		Long: `admit lets producers write LOG again that were refused or slowed because more of
its entries than max_unreplicated allows are in too few other regions. Whatever
comes in is lost with the region until links have caught up. It ends after
--for, or when the node is started again. LOG is one CommitLog (ORDERS@us-east).` + orderHelp,
		Example: `  geomq log admit ORDERS@us-east --for 1h --reason "the cable is being mended"`,
		Args:    arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			log, err := oneLog(args[0])
			if err != nil {
				return err
			}
			order := admin.AdmitOrder{Log: log.Stream(), Seconds: uint64(max(period, 0).Seconds()), Reason: f.reason}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().DurationVar(&period, "for", time.Hour, "for how long, 24h at most")
	a.completeFirst(cmd, &f.where, streamNames)
	return cmd
}

func newEven(a *app) *cobra.Command {
	var f orderFlags
	var region string
	cmd := &cobra.Command{
		Use:   "even LOG",
		Short: "Spread the queues of a log evenly over the brokers of a region",
		Long: `even moves queues of LOG between the brokers of a region until each keeps as
many as the others, after a broker was added. With mode: sync three or five
brokers keep each queue, and one copy moves at a time; with multi-master one
does. What a broker that is away keeps can't be moved. Producers and readers go
on meanwhile. LOG is a name (ORDERS).` + orderHelp,
		Example: `  geomq log even ORDERS --region us-east --dry-run
  geomq log even ORDERS --region us-east --yes`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if region == "" {
				return usagef("geomq log even needs --region REGION: the one whose brokers share the queues")
			}
			order := admin.EvenOrder{Log: geo.LogName(args[0]), Region: geo.Region(region)}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "`REGION` whose brokers share the queues (required)")
	a.completeFirst(cmd, &f.where, logNames)
	a.completeFlag(cmd, "region", &f.where, regionNames)
	return cmd
}

func newQueues(a *app) *cobra.Command {
	var f orderFlags
	var region, header string
	var token int
	cmd := &cobra.Command{
		Use:   "queues LOG NUMBER",
		Short: "Give a log another number of queues while it is written",
		Long: `queues spreads what producers of a region write to LOG over NUMBER queues, or
by another key. Producers wait for a moment and nothing acknowledged is lost;
"geomq sub" shows the entries of before first, in every region. Queues that are
left over are closed and stay readable. Plain consumers read one queue each:
give the new ones consumers, too. Write the number into the configuration of
all nodes as well: a region that has lost its disks begins with that.` + orderHelp,
		Example: `  geomq log queues ORDERS 6 --region us-east --dry-run
  geomq log queues ORDERS 6 --region us-east --key-token 3 --yes`,
		Args: arguments("LOG", "NUMBER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			number, err := strconv.Atoi(args[1])
			if err != nil {
				return usagef("%q is not a number of queues", args[1])
			}
			if region == "" {
				return usagef("geomq log queues needs --region REGION: the one whose producers write the queues")
			}
			order := admin.QueuesOrder{Log: geo.LogName(args[0]), Region: geo.Region(region), Queues: number}
			if cmd.Flags().Changed("key-token") {
				order.KeyToken = &token
			}
			if order.KeyHeader = header; header == "" && cmd.Flags().Changed("key-header") {
				return usagef("--key-header needs the name of a header; --key-token 0 makes the whole subject the key")
			}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "`REGION` whose producers write the queues (required)")
	cmd.Flags().IntVar(&token, "key-token", 0, "which token of the subject is the key; 0: all of it (default: as it is)")
	cmd.Flags().StringVar(&header, "key-header", "", "`NAME` of the header that is the key, instead")
	a.completeFirst(cmd, &f.where, logNames)
	a.completeFlag(cmd, "region", &f.where, regionNames)
	return cmd
}

func newAcceptGap(a *app) *cobra.Command {
	var f orderFlags
	var region string
	var offsets []string
	cmd := &cobra.Command{
		Use:   "accept-gap LOG",
		Short: "Let a halted replica go on without entries that nobody has",
		Long: `accept-gap gives up offsets of LOG for the replica of one region, so that its
link goes on behind them. They stay missing there; the replica says so, and does
not serve the stretch to others. Without --offsets it gives up what the link
says is missing ("geomq link ls"). LOG is one CommitLog (ORDERS@us-east).` + orderHelp,
		Example: `  geomq link accept-gap ORDERS@us-east --region eu-west --dry-run
  geomq link accept-gap ORDERS@us-east --region eu-west --offsets 5-9 --reason "expired"`,
		Args: arguments("LOG"),
		RunE: func(cmd *cobra.Command, args []string) error {
			log, err := oneLog(args[0])
			if err != nil {
				return err
			}
			if region == "" {
				return usagef("geomq link accept-gap needs --region REGION: the one whose replica is to go on")
			}
			ranges, err := parseRanges(offsets)
			if err != nil {
				return usagef("--offsets: %w", err)
			}
			order := admin.AcceptGapOrder{Log: log.Stream(), Region: geo.Region(region), Ranges: ranges, Reason: f.reason}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar(&region, "region", "", "`REGION` whose replica goes on (required)")
	cmd.Flags().StringSliceVar(&offsets, "offsets", nil, "`OFFSETS` to give up, e.g. 5-9 (default: what the link misses)")
	a.completeFirst(cmd, &f.where, streamNames)
	a.completeFlag(cmd, "region", &f.where, regionNames)
	return cmd
}

// order carries out a single order, which is checked before anything is asked.
func (a *app) order(cmd *cobra.Command, f *orderFlags, order admin.Order, make planned) error {
	if _, err := order.In(); err != nil {
		return &usageError{err}
	}
	d, err := a.find(cmd.Context(), f.where)
	if err != nil {
		return err
	}
	_, err = a.carryOut(cmd.Context(), d, f, make)
	return err
}
