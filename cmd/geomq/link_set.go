package main

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
)

func newLinkSet(a *app) *cobra.Command {
	var f operationFlags
	var op api.SetLinksRequest
	var period time.Duration
	cmd := &cobra.Command{
		Use:   "set FROM:TO",
		Short: "Set rate limits, priorities and other link settings",
		Long: `set overrides settings of the links that replicate FROM's logs to region TO.
Overrides survive restarts. An override for one log takes precedence over one
for all logs, and a newer one over an older one. geomq link show lists the
effective settings and their sources.

--max-rate limits all these links together, including headers, and the repairs,
recoveries and detours that fetch from FROM. Logs listed in --first, and then
also confirmed logs, get that bandwidth until they have caught up; the others
get 5 % of it meanwhile. A log with its own rate limit does not count towards
the shared one.
Both flags take effect within a second.

A limit below the write rate is refused if no other region has FROM's newest
messages, because they would be lost with FROM. --anyway overrides this.

--credit and --compression restart the links, which takes five round trips.
Control messages are never rate-limited.` + operationHelp,
		Example: `  geomq link set us-east:ap-south --max-rate 5MB/s --for 4h --reason "backup window"
  geomq link set us-east:ap-south --max-rate 5MB/s --first ORDERS
  geomq link set us-east:ap-south --log AUDIT --compression zstd --yes
  geomq link unset us-east:ap-south`,
		Args: arguments("FROM:TO"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if op.Empty() {
				return usagef("specify a setting, such as --max-rate 5MB/s; geomq link unset removes settings")
			}
			if err := checkPeriod(cmd, period); err != nil {
				return err
			}
			op.Seconds = uint64(period / time.Second)
			return a.setLinks(cmd, &f, op, args[0])
		},
	}
	cmd.Flags().Var((*rateFlag)(&op.MaxRate), "max-rate", "maximum bytes per second, such as 5MB/s")
	cmd.Flags().Var((*logsFlag)(&op.First), "first", "`LOG,…` to prioritize")
	cmd.Flags().Var((*bytesFlag)(&op.Credit), "credit", "maximum bytes in flight per link, 1MiB to 1GiB")
	cmd.Flags().Var((*bytesFlag)(&op.Frame), "frame", "frame size before compression, 64KiB to 256KiB")
	cmd.Flags().StringVar(&op.Compression, "compression", "", "`CODEC`: zstd, s2 or none")
	ignoreCase(cmd, "compression")
	periodFlags(cmd, &period, "duration of the override, such as 4h or 2d (default: until unset)")
	a.setFlags(cmd, &f, &op)
	return cmd
}

func newLinkUnset(a *app) *cobra.Command {
	var f operationFlags
	var op api.SetLinksRequest
	cmd := &cobra.Command{
		Use:   "unset FROM:TO",
		Short: "Remove the overrides made with link set",
		Long: `unset returns links to their configured settings. It removes all overrides
between the two regions, including those of single logs. With --log it removes
only the overrides of that log.` + operationHelp,
		Example: `  geomq link unset us-east:ap-south
  geomq link unset us-east:ap-south --last --yes`,
		Args: arguments("FROM:TO"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.setLinks(cmd, &f, op, args[0]) },
	}
	cmd.Flags().BoolVar(&op.Last, "last", false, "remove only the newest override, which restores the previous one")
	a.setFlags(cmd, &f, &op)
	return cmd
}

func (a *app) setFlags(cmd *cobra.Command, f *operationFlags, op *api.SetLinksRequest) {
	f.flags(cmd)
	f.reasonFlag(cmd)
	cmd.Flags().StringVar((*string)(&op.Log), "log", "", "only `LOG` (default: all logs of FROM)")
	a.completeFlag(cmd, "log", &f.connectionFlags, logNames)
	cmd.Flags().BoolVar(&op.Anyway, "anyway", false, "apply the limit even if no other region has the newest messages")
}

func (a *app) setLinks(cmd *cobra.Command, f *operationFlags, op api.SetLinksRequest, path string) (err error) {
	if op.From, op.To, err = fromTo(path); err != nil {
		return err
	}
	if op.Log, err = logOf(op.Log, op.From); err != nil {
		return err
	}
	for i, log := range op.First {
		if op.First[i], err = logOf(log, op.From); err != nil {
			return err
		}
	}
	op.Reason = f.reason
	return a.runOperation(cmd, f, op)
}

// fromTo parses FROM:TO.
func fromTo(path string) (from, to geo.Region, err error) {
	before, after, ok := strings.Cut(path, ":")
	if !ok {
		return "", "", usagef("%q is not FROM:TO, such as us-east:ap-south", path)
	}
	return geo.Region(before), geo.Region(after), nil
}

// logOf accepts a CommitLog name as geomq link ls prints it (ORDERS@us-east) in place of a log name, if its origin is
// from.
func logOf(name geo.LogName, from geo.Region) (geo.LogName, error) {
	id, err := geo.ParseCommitLog(string(name))
	switch {
	case err != nil: // the server checks whether the log exists
		return name, nil
	case id.Origin != from:
		return "", usagef("%s is a log of %s, but the operation applies to the logs of %s: use %s", name, id.Origin, from, id.Log)
	case id.Queue != geo.SoleQueue:
		return "", usagef("%s is one queue, but the operation applies to whole logs: use %s", name, id.Log)
	}
	return id.Log, nil
}

// periodFlag is a duration in the syntax of the configuration, which includes days.
type periodFlag time.Duration

func (p *periodFlag) Type() string { return "TIME" }

func (p *periodFlag) String() string {
	if *p == 0 {
		return ""
	}
	return configs.Duration(*p).String()
}

func (p *periodFlag) Set(text string) error {
	period, err := configs.ParseDuration(text)
	*p = periodFlag(period)
	return err
}

// periodFlags adds --for and --until.
func periodFlags(cmd *cobra.Command, period *time.Duration, usage string) {
	cmd.Flags().Var((*periodFlag)(period), "for", usage)
	cmd.Flags().Var((*untilFlag)(period), "until", "end time as a `TIMESTAMP`, such as 2026-01-02T06:00:00Z, instead of --for")
}

func checkPeriod(cmd *cobra.Command, period time.Duration) error {
	ends, lasts := cmd.Flags().Changed("until"), cmd.Flags().Changed("for")
	switch {
	case ends && lasts:
		return usagef("--for and --until are mutually exclusive")
	case ends && period < time.Second:
		return usagef("--until must be in the future")
	case lasts && period < time.Second:
		return usagef("--for must be at least 1s")
	}
	return nil
}

// untilFlag is a duration that is given as its end time.
type untilFlag time.Duration

func (u *untilFlag) Type() string { return "MOMENT" }

func (u *untilFlag) String() string { return "" }

func (u *untilFlag) Set(text string) error {
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return fmt.Errorf("use the format 2026-01-02T06:00:00Z")
	}
	left := min(time.Until(at), math.MaxInt64-time.Second)         // time.Until saturates; leave room for rounding up
	*u = untilFlag((left + time.Second - 1).Truncate(time.Second)) // operations last whole seconds
	return nil
}

// bytesFlag takes sizes as a configuration does, and also rounds a fractional number of bytes down.
type bytesFlag uint64

func (b *bytesFlag) Type() string { return "SIZE" }

func (b *bytesFlag) String() string {
	if *b == 0 {
		return ""
	}
	return configs.Bytes(*b).String()
}

func (b *bytesFlag) Set(text string) error {
	whole, fraction, _ := strings.Cut(text, ".")
	if unit := strings.TrimSpace(strings.TrimLeft(fraction, "0123456789")); unit == "" || strings.EqualFold(unit, "B") {
		text = whole
	}
	n, err := configs.ParseBytes(text)
	if err == nil && n <= 0 {
		err = fmt.Errorf("must be greater than 0")
	}
	*b = bytesFlag(n)
	return err
}

// rateFlag is a size per second.
type rateFlag uint64

func (r *rateFlag) Type() string { return "RATE" }

func (r *rateFlag) String() string { return (*bytesFlag)(r).String() }

func (r *rateFlag) Set(text string) error { return (*bytesFlag)(r).Set(strings.TrimSuffix(text, "/s")) }

// logsFlag is a comma-separated list of log names.
type logsFlag []geo.LogName

func (l *logsFlag) Type() string { return "LOGS" }

func (l *logsFlag) String() string { return "" }

func (l *logsFlag) Set(text string) error {
	for name := range strings.SplitSeq(text, ",") {
		if name = strings.TrimSpace(name); name == "" {
			return fmt.Errorf("expected comma-separated log names")
		}
		*l = append(*l, geo.LogName(name))
	}
	return nil
}
