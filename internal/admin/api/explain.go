package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
)

// Bottleneck identifies a link's bottleneck.
type Bottleneck string

// Bottlenecks, as named in metrics.
const (
	HeldByNothing Bottleneck = "nothing" // the replica is keeping up
	HeldByHalt    Bottleneck = "halt"    // the link needs an operator
	HeldByPause   Bottleneck = "pause"   // an operator paused the link
	HeldByDisk    Bottleneck = "disk"    // the replica's disk is low on space
	HeldBySilence Bottleneck = "silence" // the origin is unreachable
	HeldByCap     Bottleneck = "cap"     // an operator's rate limit
	HeldBySession Bottleneck = "session" // no session with a holder
	HeldBySink    Bottleneck = "sink"    // the replica writes too slowly
	HeldByCredit  Bottleneck = "credit"  // credit is below the bandwidth-delay product
	HeldByPath    Bottleneck = "path"    // the network is saturated
	HeldByLoss    Bottleneck = "loss"    // TCP slows down for lost packets
	HeldByQueue   Bottleneck = "queue"   // packets wait in a long queue
	HeldByBuffers Bottleneck = "buffers" // the socket buffers are too small
	HeldBySource  Bottleneck = "source"  // the source reads too slowly
	HeldByRegion  Bottleneck = "region"  // the replica's region is unreachable
)

const (
	// originTimeout is how old the origin's last response may be.
	originTimeout = 5 * time.Second
	// caughtUpSeconds is the lag below which a replica is caught up. The lag is never zero, because the origin is
	// polled.
	caughtUpSeconds  = 2.5
	dominantFraction = 0.5
	// maxIdleSeconds is how long a log may go without a write and still be considered active.
	maxIdleSeconds = 2
	// saturatedFraction is the share of time above which the mean throughput reflects the network's capacity.
	saturatedFraction = 0.9
	// settleTime is how long the averages of a LinkFlow take to reflect a change.
	settleTime = 15 * time.Second
)

// LinkFlow has a link's statistics for about the last ten seconds. Fractions are shares of that time, from 0 to 1.
type LinkFlow struct {
	// AppliedRate and WrittenRate are the entries per second stored by the replica and by the origin. WireRate is the
	// bytes per second received.
	AppliedRate float64 `json:"applied_rate"`
	WrittenRate float64 `json:"written_rate"`
	WireRate    float64 `json:"wire_rate"`
	// Capped is the fraction blocked by a rate limit. Unapplied is the fraction during which at least half of the
	// credit was waiting to be written.
	Capped    float64 `json:"capped"`
	Unapplied float64 `json:"unapplied"`
	// Starved is the fraction during which the source had data but no credit, or nil if it does not report that.
	Starved *float64 `json:"starved,omitempty"`
}

// Bottleneck returns the link's bottleneck. at must come from the clock of the link's node.
func (l *Link) Bottleneck(at time.Time) Bottleneck {
	switch {
	case l.State == LinkHalted:
		return HeldByHalt
	case l.Cause == LinkPaused:
		return HeldByPause
	case l.Cause == LinkDiskFull:
		return HeldByDisk
	case l.Silent(at) && (l.receivingFromOrigin() || l.backfilling()):
		return l.bottleneck()
	case l.Silent(at):
		return HeldBySilence
	case l.LagSeconds != nil && *l.LagSeconds < caughtUpSeconds:
		return HeldByNothing
	case l.State != LinkStreaming:
		return HeldBySession
	}
	return l.bottleneck()
}

// Silent reports whether the origin's last offset has not been reported recently.
func (l *Link) Silent(at time.Time) bool {
	return l.OriginAsked.IsZero() || at.Sub(l.OriginAsked) > originTimeout
}

// receivingFromOrigin reports whether data arrives from the origin. A session ends after a few missed heartbeats, so the
// origin is then reachable, even if the queries for its last offset time out in the queue of a saturated path.
func (l *Link) receivingFromOrigin() bool {
	return l.State == LinkStreaming && l.From == l.Origin && l.rate() > 0
}

// backfilling reports whether the replica has a large backlog at a source other than the origin.
func (l *Link) backfilling() bool {
	return l.State == LinkStreaming && l.From != l.Origin && l.Flow != nil && l.LagEntries != nil &&
		float64(*l.LagEntries) > l.Flow.AppliedRate*caughtUpSeconds
}

// bottleneck returns why a streaming link is lagging.
func (l *Link) bottleneck() Bottleneck {
	f := l.Flow
	switch {
	case f == nil:
		return HeldByPath
	case f.Capped > dominantFraction:
		return HeldByCap
	case f.Unapplied > dominantFraction:
		return HeldBySink
	case l.creditLimited():
		return HeldByCredit
	case l.Path.bottleneck() != "":
		return l.Path.bottleneck()
	case f.Starved != nil && *f.Starved < dominantFraction && l.backlogInFlight():
		return HeldByPath
	case f.Starved != nil && *f.Starved < dominantFraction:
		return HeldBySource
	}
	return HeldByPath
}

// creditLimited reports whether the source waits for credit, most of which is on the network.
func (l *Link) creditLimited() bool {
	starved := l.Flow.Starved == nil || *l.Flow.Starved >= dominantFraction
	return starved && l.bandwidthDelayProduct() > float64(l.Credit)/2 && !l.backlogInFlight()
}

// backlogInFlight reports whether the whole backlog fits in the credit, in which case an idle source has already sent
// it. The lag is unknown while heartbeats are queued behind frames.
func (l *Link) backlogInFlight() bool { return l.LagBytes == nil || *l.LagBytes <= l.Credit }

// bandwidthDelayProduct returns the uncompressed bytes per round trip at the current rate.
func (l *Link) bandwidthDelayProduct() float64 {
	if l.RTTSeconds == nil || l.WireBytes == 0 {
		return 0
	}
	return l.Flow.WireRate * float64(l.RawBytes) / float64(l.WireBytes) * *l.RTTSeconds
}

// Explanation describes the bottleneck of replication from one region to another, based on the log that lags most.
type Explanation struct {
	From geo.Region `json:"from"`
	To   geo.Region `json:"to"`
	Log  string     `json:"log"` // that log's stream
	By   Bottleneck `json:"by"`
	// Text is a one-sentence diagnosis. Evidence lists the supporting measurements.
	Text     string   `json:"text"`
	Evidence []string `json:"evidence"`
	// Command is a suggested fix, if any.
	Command string `json:"command,omitempty"`
	// GoneSeconds estimates the time to catch up at the current rates. It is nil if unknown or if the replica is not
	// catching up.
	GoneSeconds *float64 `json:"gone_seconds,omitempty"`
}

// Explain diagnoses replication from one region to another. It returns nil if there is no such link.
func (s *Status) Explain(from, to geo.Region) *Explanation {
	all := *s
	all.Links = slices.Concat(s.Links, s.unreachableLinks())
	return all.explain(from, to)
}

func (s *Status) explain(from, to geo.Region) *Explanation {
	var worst, worstReceiving *Link
	for i := range s.Links {
		l := &s.Links[i]
		if l.Origin != from || l.To != to || l.Log.Internal() {
			continue
		}
		if worst == nil || l.worse(worst) {
			worst = l
		}
		if l.receivingFromOrigin() && l.HeldBack != HeldByNothing && (worstReceiving == nil || l.worse(worstReceiving)) {
			worstReceiving = l
		}
	}
	if worst == nil {
		return nil
	}
	if worst.HeldBack == HeldBySilence && worst.State != LinkStreaming && worstReceiving != nil {
		worst = worstReceiving // its data fills the path, so that the other link's session has timed out
	}
	now := *worst // on a slow network the link's head is stale, and its rates are averages
	origin := s.findLog(now.Stream, from)
	CountLag(&now, origin, s.findLog(now.Stream, to))
	if now.Flow != nil && origin != nil && origin.IdleSeconds != nil && *origin.IdleSeconds > maxIdleSeconds {
		flow := *now.Flow
		flow.WrittenRate = 0
		now.Flow = &flow
	}
	e := &Explanation{From: from, To: to, Log: now.Stream, By: now.HeldBack, GoneSeconds: now.catchUpSeconds()}
	e.Text, e.Command = Diagnose(s, worst, e.By, e.Log)
	together, _ := s.sharedThroughput(worst)
	e.Text += worst.workaround()
	e.Evidence = slices.Concat(now.evidence(e.GoneSeconds, together), worst.pathEvidence())
	return e
}

// sharedThroughput returns the combined bytes per second of all links between l's two regions. contended reports
// whether prioritizing one log would help: the network limits several logs, and they would share one rate limit.
func (s *Status) sharedThroughput(l *Link) (together float64, contended bool) {
	lagging := map[geo.LogName]bool{}
	contended = l.fillsPath(s.At)
	for i := range s.Links {
		o := &s.Links[i]
		if o.Origin != l.Origin || o.To != l.To || o.Log.Internal() || o.State != LinkStreaming {
			continue
		}
		together += o.rate()
		if o.HeldBack == HeldByPath {
			lagging[o.Log] = true
		}
		contended = contended && o.From == l.From && o.scope("max-rate") == ""
	}
	return together, contended && len(lagging) > 1
}

// fillsPath reports whether the link has waited for the network long enough for the mean throughput to reflect its capacity.
func (l *Link) fillsPath(now time.Time) bool {
	if l.Flow != nil && l.Flow.Starved != nil && *l.Flow.Starved >= saturatedFraction {
		return true
	}
	// A source that spends time on compression waits for credit less often, although its kernel reports a full path.
	lagging := l.LagSeconds != nil && *l.LagSeconds >= settleTime.Seconds()
	return lagging && now.Sub(l.Since) >= settleTime && l.Path.bottleneck() == HeldByPath
}

// findLog returns a region's copy of a stream, or nil if it is not reported.
func (s *Status) findLog(stream string, region geo.Region) *Log {
	for i := range s.Logs {
		if s.Logs[i].Stream == stream && s.Logs[i].Region == region {
			return &s.Logs[i]
		}
	}
	return nil
}

func (s *Status) region(name geo.Region) Region {
	at := slices.IndexFunc(s.Regions, func(r Region) bool { return r.Name == name })
	if at < 0 {
		return Region{Name: name, State: RegionUnknown}
	}
	return s.Regions[at]
}

// worse reports whether l is in a worse state, or lags more, than the other link.
func (l *Link) worse(than *Link) bool {
	if a, b := slices.Index(linkStates, l.State), slices.Index(linkStates, than.State); a != b {
		return a < b
	}
	return than.LagSeconds != nil && (l.LagSeconds == nil || *l.LagSeconds > *than.LagSeconds)
}

// catchUpSeconds estimates the time to catch up at the current rates.
func (l *Link) catchUpSeconds() *float64 {
	var seconds float64
	switch {
	case l.Flow == nil || l.LagEntries == nil:
		return nil
	case *l.LagEntries == 0 && l.HeldBack == HeldBySilence: // the origin may have more
		return nil
	case *l.LagEntries == 0:
	case l.Flow.AppliedRate <= l.Flow.WrittenRate:
		return nil
	default:
		seconds = float64(*l.LagEntries) / (l.Flow.AppliedRate - l.Flow.WrittenRate)
	}
	return &seconds
}

// Diagnose describes the bottleneck by of l, a link of s that replicates stream. It also suggests a command, if one helps.
func Diagnose(s *Status, l *Link, by Bottleneck, stream string) (text, command string) {
	path := fmt.Sprintf("%s:%s", l.Origin, l.To)
	switch by {
	case HeldByNothing:
		return fmt.Sprintf("%s keeps up with %s.", l.To, l.Origin), ""
	case HeldByHalt:
		return fmt.Sprintf("The link is halted and needs an operator: %s.", l.Reason), fmt.Sprintf("geomq link show %s --region %s", stream, l.To)
	case HeldByPause:
		return fmt.Sprintf("The link is paused: %s.", l.Reason), "geomq link resume " + path + l.scope("pause")
	case HeldByRegion:
		return l.Reason + ".", "geomq region ls"
	case HeldByDisk:
		return fmt.Sprintf("%s is out of disk space: %s.", l.To, l.Reason), fmt.Sprintf("geomq log purge %s --keep 1000000 --dry-run", stream)
	case HeldBySilence:
		origin := s.region(l.Origin)
		if origin.State == RegionUp || origin.State == RegionSlow {
			return fmt.Sprintf("Network partition: %s cannot reach %s, although that region is up.", l.To, l.Origin), "geomq region ls"
		}
		return origin.unreachableText() + ".", "geomq region ls"
	case HeldByCap:
		return fmt.Sprintf("An operator has limited the rate to %s per second%s.", FormatSize(float64(l.MaxRate)), l.until("max-rate")), l.raise(s.At)
	case HeldBySession:
		return fmt.Sprintf("The link is %s: %s.", l.State, cmp.Or(l.Reason, "it is looking for a source")), fmt.Sprintf("geomq link show %s --region %s", stream, l.To)
	case HeldBySink:
		return fmt.Sprintf("%s cannot write messages as fast as they arrive: its disk or CPUs are busy.", l.To), ""
	case HeldByCredit:
		return fmt.Sprintf("The network has spare capacity, but the credit allows only %s in flight.", FormatSize(float64(l.Credit))), l.set("credit", fmt.Sprintf("%dMiB", min(4*l.Credit>>20, 1024)))
	case HeldByLoss, HeldByQueue, HeldByBuffers:
		if l.Path != nil {
			return l.Path.diagnose(by, l.To)
		}
	case HeldBySource:
		// Weaker compression would slow down a path that is only filling up.
		return fmt.Sprintf("%s sends less than the credit allows: its disk or CPUs are busy, or the connection is still ramping up.", l.From), ""
	}
	return s.diagnoseNetwork(l)
}

// diagnoseNetwork is Diagnose for a saturated network.
func (s *Status) diagnoseNetwork(l *Link) (text, command string) {
	text = fmt.Sprintf("The network from %s is saturated", l.From)
	if l.Path.bottleneck() == "" && l.Flow != nil && l.Flow.Starved != nil && *l.Flow.Starved < dominantFraction {
		text = fmt.Sprintf("The backlog of %s is in flight, delayed by the network from %s", l.To, l.From)
	}
	if l.Compression != "zstd" {
		return text + ".", l.set("compression", "zstd")
	}
	together, contended := s.sharedThroughput(l)
	if rate := uint64(0.95 * together); contended && rate >= LowestRate {
		if first := s.logsToPrioritize(l); len(first) > 0 {
			value := fmt.Sprintf("%dkB/s --first %s --for 1h", rate/1000, strings.Join(first, ","))
			return text + ", and several logs share it: let the largest backlog wait for the others.", l.set("max-rate", value)
		}
	}
	return text + ": add bandwidth or reduce the write rate.", ""
}

// set returns the command that changes a setting at the scope that currently applies to the link.
func (l *Link) set(setting, value string) string {
	return fmt.Sprintf("geomq link set %s:%s --%s %s%s", l.Origin, l.To, setting, value, l.scope(setting))
}

// raise returns the command that lifts the rate limit. Removing a per-log limit would fall back to the limit for all
// logs, which may be lower, so it is doubled for its remaining duration instead.
func (l *Link) raise(now time.Time) string {
	if l.RelayLimited {
		return fmt.Sprintf("geomq link unset %s:%s", l.From, l.To)
	}
	if l.scope("max-rate") == "" {
		return fmt.Sprintf("geomq link unset %s:%s", l.Origin, l.To)
	}
	command := l.set("max-rate", fmt.Sprintf("%dkB/s", 2*l.MaxRate/1000))
	if until := l.setting("max-rate").Until; !until.IsZero() {
		command += fmt.Sprintf(" --for %.0fm", max(1, until.Sub(now).Minutes()))
	}
	return command
}

// setting returns the named setting, or the zero value if it is not reported.
func (l *Link) setting(name string) LinkSetting {
	at := slices.IndexFunc(l.Settings, func(s LinkSetting) bool { return s.Name == name })
	if at < 0 {
		return LinkSetting{}
	}
	return l.Settings[at]
}

// scope returns the --log flag if the setting applies to this log only.
func (l *Link) scope(setting string) string {
	log := l.setting(setting).Log
	if log == "" {
		return ""
	}
	return " --log " + string(log)
}

// until describes when a setting expires, if it does.
func (l *Link) until(setting string) string {
	until := l.setting(setting).Until
	if until.IsZero() {
		return ""
	}
	return " until " + until.Format(time.RFC3339)
}

func (l *Link) rate() float64 {
	if l.Flow == nil {
		return 0
	}
	return l.Flow.WireRate
}

// evidence lists the measurements behind a diagnosis.
func (l *Link) evidence(catchUpSeconds *float64, together float64) (all []string) {
	switch {
	case l.LagSeconds == nil:
		all = append(all, "the replica's lag is unknown")
	case *l.LagSeconds < caughtUpSeconds:
		return []string{fmt.Sprintf("the lag is at most %.1f s", *l.LagSeconds)}
	default:
		all = append(all, fmt.Sprintf("the oldest unreplicated message is up to %.0f s old", *l.LagSeconds))
	}
	if l.State != LinkStreaming || l.Flow == nil {
		return all
	}
	if l.From != l.Origin {
		all = append(all, fmt.Sprintf("the source is %s, not %s", l.From, l.Origin))
	}
	f := l.Flow
	received := FormatSize(f.WireRate) + " per second received recently"
	if together > f.WireRate {
		received += fmt.Sprintf(", %s including the other logs of %s", FormatSize(together), l.Origin)
	}
	all = append(all, fmt.Sprintf("%s; messages per second: %.0f written here, %.0f in %s", received, f.AppliedRate, f.WrittenRate, l.Origin))
	waits := []string{fmt.Sprintf("blocked on the rate limit: %.0f %% of the time", 100*f.Capped), fmt.Sprintf("blocked on the local disk: %.0f %% of the time", 100*f.Unapplied)}
	if f.Starved != nil {
		waits = append(waits, fmt.Sprintf("blocked on flow-control credit: %.0f %% of the time at %s", 100**f.Starved, l.From))
	}
	all = append(all, waits...)
	switch {
	case catchUpSeconds != nil:
		all = append(all, fmt.Sprintf("at this rate it catches up in %s", FormatAge(time.Duration(*catchUpSeconds*float64(time.Second)))))
	case l.LagEntries != nil && l.HeldBack != HeldBySilence:
		all = append(all, "at this write rate it does not catch up")
	}
	return all
}
