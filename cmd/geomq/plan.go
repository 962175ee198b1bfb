package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/tool/plan"
)

// planFlags is a plan.Load before parsing.
type planFlags struct {
	plan.Load

	rate, size                           string
	rtt, loss, outage, catchUp, retained string
	log                                  string
}

func newPlan(a *app) *cobra.Command {
	var l planFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "Calculate bandwidth, disks, memory, retention and costs",
		Long: `plan estimates the resources that a deployment needs for a workload, how much
data would be lost with a region, and how long it takes to rebuild one. No node
is contacted.

--logs, --queues and --groups add to the memory. With --copies 3, they also give
the cost of an idle cluster. --rate is the total of all logs, and the figures
for a link assume that one link carries all of it.

With --confirm N, each publish waits for the N-th nearest other region, so pass
the round trip to that region as --rtt.

Compression ratios and link throughput are based on measurements with 437-byte
JSON events on a two-core machine. Use --compression 1 for incompressible data,
or the ratio that "geomq link show" reports for your own messages.`,
		Example: `  geomq plan --rate 5k/s --size 1KiB --rtt 80ms --outage 12h
  geomq plan --rate 300/min --size 20kB --rtt 200ms --outage 3d --regions 2 --writers 1 --price 0.02
  geomq plan --rate 5k/s --size 1KiB --rtt 80ms --outage 12h --json | jq .cost_per_month`,
		Args: arguments(),
		RunE: func(*cobra.Command, []string) error {
			if err := l.read(); err != nil {
				return &usageError{err}
			}
			p, err := plan.New(l.Load)
			if err != nil {
				return &usageError{err}
			}
			if asJSON {
				return a.printJSON(planDocument(p, &l))
			}
			return a.printLines(planLines(a.out, p, &l))
		},
	}
	f := cmd.Flags()
	f.StringVar(&l.rate, "rate", "", "publish `RATE` in each region with producers, e.g. 5k/s or 300/min (required)")
	f.StringVar(&l.size, "size", "", "average message `SIZE`, e.g. 512B or 1KiB (required)")
	f.StringVar(&l.rtt, "rtt", "", "round-trip `TIME` between regions, e.g. 80ms (required)")
	f.StringVar(&l.loss, "loss", "0", "packet loss between regions in `PERCENT`, e.g. 0.1%; 10% at most")
	f.StringVar(&l.outage, "outage", "", "longest `TIME` that a region may be down without missing messages, e.g. 12h (required)")
	f.StringVar(&l.catchUp, "catch-up", "1h", "`TIME` allowed for catching up after the outage")
	f.StringVar(&l.retained, "retention", "", "minimum retention `TIME` (default: as required by the outage)")
	f.IntVar(&l.Regions, "regions", 3, "number of `REGIONS` that hold the log")
	f.IntVar(&l.Writers, "writers", 0, "number of `REGIONS` with producers (default: all)")
	f.IntVar(&l.Copies, "copies", 1, "number of `BROKERS` per region that store each message: 3 with mode sync")
	f.IntVar(&l.Logs, "logs", 1, "number of `LOGS`")
	f.IntVar(&l.Queues, "queues", 1, "number of `QUEUES` of each log")
	f.IntVar(&l.Groups, "groups", 0, "number of consumer `GROUPS` on all logs together")
	f.IntVar(&l.Confirm, "confirm", 0, "number of other `REGIONS` that must store a message before it is acknowledged (RPO 0)")
	f.Float64Var(&l.Compression, "compression", 0, "compression ratio of links, such as 3 (default: as measured with JSON events)")
	f.Float64Var(&l.Price, "price", 0, "egress `PRICE` per gigabyte, e.g. 0.02")
	f.StringVar(&l.log, "log", "ORDERS", "name of the `LOG` in the generated configuration")
	f.BoolVar(&asJSON, "json", false, "print the plan as JSON; sizes are in bytes, and rates in bytes per second")
	return cmd
}

// read parses the flags and reports all errors.
func (f *planFlags) read() error {
	var all []error
	note := func(flag string, err error) {
		if err != nil {
			all = append(all, fmt.Errorf("--%s: %w", flag, err))
		}
	}
	needed := func(flag, text string) bool {
		if text == "" {
			all = append(all, fmt.Errorf("--%s is missing", flag))
		}
		return text != ""
	}
	var err error
	if needed("rate", f.rate) {
		f.Rate, err = plan.ParseRate(f.rate)
		note("rate", err)
	}
	if needed("size", f.size) {
		f.Size, err = configs.ParseBytes(f.size)
		note("size", err)
	}
	for _, d := range []struct {
		flag, text string
		to         *time.Duration
	}{{"rtt", f.rtt, &f.RTT}, {"outage", f.outage, &f.Outage}, {"catch-up", f.catchUp, &f.CatchUp}, {"retention", f.retained, &f.Retention}} {
		if d.flag == "retention" && d.text == "" {
			continue // it is optional
		}
		if !needed(d.flag, d.text) {
			continue
		}
		read, err := configs.ParseDuration(d.text)
		note(d.flag, err)
		*d.to = time.Duration(read)
	}
	percent, err := strconv.ParseFloat(strings.TrimSpace(strings.TrimSuffix(f.loss, "%")), 64)
	if err != nil {
		note("loss", fmt.Errorf("%.40q is not a percentage; write e.g. 0.1%%", f.loss))
	}
	f.Loss = percent / 100
	_, err = geo.ParseLogName(f.log)
	note("log", err)
	if f.Writers == 0 {
		f.Writers = f.Regions
	}
	return errors.Join(all...)
}

// planLines returns the estimates and the resulting configuration.
func planLines(out term.Output, p *plan.Plan, l *planFlags) []string {
	s := newDetailView(out)
	s.title(term.Strong, "%s messages/s of %s in %d of %d regions, %s apart", formatNumber(l.Rate), l.Size, l.Writers, l.Regions, l.rtt)
	s.title(term.Strong, "Bandwidth")
	s.pair("each link", "%s; %s to catch up within %s after %s", bits(p.Link.Steady), bits(p.Link.CatchUp), l.catchUp, l.outage)
	if p.WithoutBBR > 0 {
		s.pair("each link without BBR", "at most about %s, at %.3g %% packet loss", bits(p.WithoutBBR), 100*l.Loss)
	}
	s.pair("egress of a region with producers", "%s; %s while another one catches up", bits(p.Out.Steady), bits(p.Out.CatchUp))
	s.pair("ingress of a region", "%s; %s while it catches up", bits(p.In.Steady), bits(p.In.CatchUp))
	s.pair("compression", "%.1f times smaller in steady state, %.1f times during catch-up%s", p.Steady, p.Behind, measured(l))
	s.title(term.Strong, "Disk")
	s.pair("each broker", "%s for %s, including 10 %% free space", term.Bytes(uint64(p.Disk)), configs.Duration(p.Retention))
	if p.CompressedDisk < p.Disk {
		s.pair("with compression", "%s%s", term.Bytes(uint64(p.CompressedDisk)), measured(l))
	}
	if l.Copies > 1 {
		s.pair("each region", "%s on %d brokers", term.Bytes(uint64(p.Region)), l.Copies)
	}
	s.title(term.Strong, "Memory")
	s.pair("each broker", "%s", term.Bytes(uint64(p.Memory)))
	if p.Idle != nil {
		s.title(term.Strong, "While no messages are published")
		s.pair("each broker", "%.0f %% of a core at 2 GHz, and %s", 100*p.Idle.Cores, term.Bytes(uint64(p.Idle.Memory)))
	}
	s.title(term.Strong, "Rebuilding a region from empty disks")
	if r := p.Rebuild; l.Regions > 1 {
		s.pair("until it accepts producers", "at least %s", formatSeconds(r.OwnSeconds))
		s.pair("until it has all logs", "about %s, at %s", formatSeconds(r.AllSeconds), bits(r.Bandwidth))
	} else {
		s.pair("not possible", "no other region has the log; restore a backup")
	}
	planLoss(s, p, l)
	s.title(term.Strong, "Traffic between regions")
	s.pair("in 30 days", "%s GB of egress from all regions", formatNumber(p.Month/1e9))
	if l.Price > 0 {
		s.pair("cost in 30 days", "%s (at %g per GB)", formatNumber(p.Cost), l.Price)
	}
	s.title(term.Strong, "Configuration, on every node")
	lines := s.end()
	for line := range strings.Lines(p.YAML(l.Load, l.log)) {
		lines = append(lines, "  "+strings.TrimSuffix(line, "\n"))
	}
	for _, warning := range p.Warnings {
		lines = append(lines, out.Paint(term.Warn, "! "+warning))
	}
	return lines
}

// planLoss shows what the loss of a region costs, and the price of avoiding that with the option confirm.
func planLoss(s *detailView, p *plan.Plan, l *planFlags) {
	s.title(term.Strong, "Data loss if a region's disks are destroyed")
	c := p.Confirm
	if c == nil {
		s.pair("normally", "the last %s", messages(p.Lost))
		s.pair("after a network partition of "+l.outage, "%s", messages(p.LostCutOff))
		return
	}
	s.pair("normally", "no acknowledged message (RPO 0)")
	s.pair("after a network partition of "+l.outage, "no acknowledged message: a region that is cut off refuses publishes")
	s.title(term.Strong, "Confirmation by %s", plural(l.Confirm, "other region"))
	s.pair("publish latency", "at least %s, one round trip", c.Latency)
	s.pair("messages in flight", "at least %s in each region with producers, to reach the rate", formatNumber(c.InFlight))
	if c.SpareRegions == 0 {
		s.pair("if a region fails", "the others refuse publishes")
	} else {
		s.pair("if a region fails", "the others continue while at most %d of %d are down, and may wait for a more distant region", c.SpareRegions, l.Regions)
	}
}

func measured(l *planFlags) string {
	if l.Compression != 0 {
		return ""
	}
	return ", as measured with JSON events"
}

// bits formats a rate in bits per second.
func bits(bytesPerSecond float64) string {
	value, units := bytesPerSecond*8, []string{"bit/s", "kbit/s", "Mbit/s", "Gbit/s", "Tbit/s"}
	at := 0
	for value >= 1000 && at < len(units)-1 {
		value, at = value/1000, at+1
	}
	return fmt.Sprintf("%.3g %s", value, units[at])
}

// formatNumber formats small values with three significant digits, and large ones as integers.
func formatNumber(value float64) string {
	if value < 100 {
		return fmt.Sprintf("%.3g", value)
	}
	return term.Count(uint64(value + 0.5))
}

// formatSeconds formats an estimate, which may exceed the range of time.Duration.
func formatSeconds(seconds float64) string {
	const day = 24 * 60 * 60
	if seconds >= 100*day {
		return formatNumber(seconds/day) + " days"
	}
	return term.Duration(time.Duration(seconds * float64(time.Second)))
}

func messages(n float64) string {
	if n < 1 {
		return "message, if any"
	}
	return formatNumber(n) + " messages"
}

func planDocument(p *plan.Plan, l *planFlags) map[string]any {
	both := func(b plan.Bandwidth) map[string]float64 {
		return map[string]float64{"steady": rounded(b.Steady, 0), "catch_up": rounded(b.CatchUp, 0)}
	}
	document := map[string]any{
		"link": both(p.Link), "out": both(p.Out), "in": both(p.In),
		"compression": map[string]float64{"steady": rounded(p.Steady, 2), "catch_up": rounded(p.Behind, 2)},
		"disk_bytes":  p.Disk, "region_disk_bytes": p.Region, "retention_seconds": p.Retention.Seconds(), "credit_bytes": p.Credit,
		"memory_bytes": rounded(p.Memory, 0), "compressed_disk_bytes": p.CompressedDisk,
		"rebuild": map[string]float64{
			"own_log_seconds": rounded(p.Rebuild.OwnSeconds, 0), "all_logs_seconds": rounded(p.Rebuild.AllSeconds, 0), "bandwidth": rounded(p.Rebuild.Bandwidth, 0),
		},
		"lost_messages": rounded(p.Lost, 1), "lost_messages_after_outage": rounded(p.LostCutOff, 0),
		"bytes_per_month": rounded(p.Month, 0), "cost_per_month": rounded(p.Cost, 2),
		"configuration": p.YAML(l.Load, l.log), "doubts": orEmpty(p.Warnings),
	}
	if p.WithoutBBR > 0 {
		document["link_without_bbr"] = rounded(p.WithoutBBR, 0)
	}
	if p.Idle != nil {
		document["idle"] = map[string]float64{"cores": rounded(p.Idle.Cores, 3), "memory_bytes": rounded(p.Idle.Memory, 0)}
	}
	if c := p.Confirm; c != nil {
		document["confirm"] = map[string]any{"latency_seconds": c.Latency.Seconds(), "in_flight_messages": c.InFlight, "spare_regions": c.SpareRegions}
	}
	return document
}
