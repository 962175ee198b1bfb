package admin

import (
	"fmt"
	"slices"
	"time"

	"geomq/geo"
)

// Holding is what holds a link back.
type Holding string

// All that can hold a link back, as metrics name it.
const (
	HeldByNothing Holding = "nothing" // the copy keeps up
	HeldByHalt    Holding = "halt"    // it waits for a person
	HeldByPause   Holding = "pause"   // an order has it rest
	HeldByDisk    Holding = "disk"    // the replica's region has no room
	HeldBySilence Holding = "silence" // the origin gives no answer
	HeldByCap     Holding = "cap"     // an order lets no more come
	HeldBySession Holding = "session" // it has none with a holder, or is not to have one now
	HeldBySink    Holding = "sink"    // the replica's region writes too slowly
	HeldByCredit  Holding = "credit"  // less may be under way than the path holds
	HeldByPath    Holding = "path"    // it carries no more
	HeldBySource  Holding = "source"  // the holder reads too slowly
	HeldByRegion  Holding = "region"  // the replica's region gives no answer
)

const (
	// originSilent is how old the origin's last word may be.
	originSilent = 5 * time.Second
	// keepingUp is the lag of a copy that lacks nothing: its origin was asked a moment ago.
	keepingUp = 2.5
	mostTime  = 0.5
	// writtenLately is for how many seconds a log may have got nothing while it is still written.
	writtenLately = 2
	// fullTime is from when on a mean of what came tells what the path carries.
	fullTime = 0.9
)

// LinkFlow is how a link went in about the last ten seconds. Parts are of the time, from 0 to 1.
type LinkFlow struct {
	// AppliedRate and WrittenRate are entries per second that the replica and its origin got,
	// WireRate bytes per second that came.
	AppliedRate float64 `json:"applied_rate"`
	WrittenRate float64 `json:"written_rate"`
	WireRate    float64 `json:"wire_rate"`
	// Capped is while an order let no more come, Unapplied while half of what may be under way
	// waited to be written.
	Capped    float64 `json:"capped"`
	Unapplied float64 `json:"unapplied"`
	// Starved is while the holder had something ready that might not come yet; nil where it
	// doesn't tell.
	Starved *float64 `json:"starved,omitempty"`
}

// Holding is what holds the link back, by the clock of its own node.
func (l *Link) Holding(at time.Time) Holding {
	switch {
	case l.State == LinkHalted:
		return HeldByHalt
	case l.Cause == LinkPaused:
		return HeldByPause
	case l.Cause == LinkNoRoom:
		return HeldByDisk
	case l.Silent(at) && l.fills():
		return l.slowedBy()
	case l.Silent(at):
		return HeldBySilence
	case l.LagSeconds != nil && *l.LagSeconds < keepingUp:
		return HeldByNothing
	case l.State != LinkStreaming:
		return HeldBySession
	}
	return l.slowedBy()
}

// Silent tells whether nobody says any more where the log ends at its origin.
func (l *Link) Silent(at time.Time) bool {
	return l.OriginAsked.IsZero() || at.Sub(l.OriginAsked) > originSilent
}

// fills tells whether another region than the origin has much that the replica still lacks.
func (l *Link) fills() bool {
	return l.State == LinkStreaming && l.From != l.Origin && l.Flow != nil && l.LagEntries != nil &&
		float64(*l.LagEntries) > l.Flow.AppliedRate*keepingUp
}

// slowedBy is why a link that runs is behind.
func (l *Link) slowedBy() Holding {
	f := l.Flow
	switch {
	case f == nil:
		return HeldByPath
	case f.Capped > mostTime:
		return HeldByCap
	case f.Unapplied > mostTime:
		return HeldBySink
	case f.Starved != nil && *f.Starved < mostTime && l.underWay():
		return HeldByPath
	case f.Starved != nil && *f.Starved < mostTime:
		return HeldBySource
	case l.onTheWay() > float64(l.Credit)/2 && !l.underWay():
		return HeldByCredit
	}
	return HeldByPath
}

// underWay tells whether all that the replica lacks may be: a holder that has nothing ready has sent it.
// A link that runs doesn't know its lag while the holder's beats wait behind frames on the path.
func (l *Link) underWay() bool { return l.LagBytes == nil || *l.LagBytes <= l.Credit }

// onTheWay is how many uncompressed bytes a round trip takes at the present rate.
func (l *Link) onTheWay() float64 {
	if l.RTTSeconds == nil || l.WireBytes == 0 {
		return 0
	}
	return l.Flow.WireRate * float64(l.RawBytes) / float64(l.WireBytes) * *l.RTTSeconds
}

// Explanation says what holds the copies back that a region has of another one's logs. The log
// that is furthest behind counts.
type Explanation struct {
	From geo.Region `json:"from"`
	To   geo.Region `json:"to"`
	Log  string     `json:"log"` // its stream
	By   Holding    `json:"by"`
	// Text is one sentence, Evidence what shows it.
	Text     string   `json:"text"`
	Evidence []string `json:"evidence"`
	// Command is what helps; empty where nothing has to be done.
	Command string `json:"command,omitempty"`
	// GoneSeconds is how long the copy needs to catch up as things go; nil where it doesn't, or
	// where that is not known.
	GoneSeconds *float64 `json:"gone_seconds,omitempty"`
}

// Explain is nil where no link brings From's logs into To.
func (s *Status) Explain(from, to geo.Region) *Explanation {
	all := *s
	all.Links = slices.Concat(s.Links, s.unheard())
	return all.explain(from, to)
}

func (s *Status) explain(from, to geo.Region) *Explanation {
	var worst *Link
	for i := range s.Links {
		l := &s.Links[i]
		if l.Origin != from || l.To != to || l.Control() {
			continue
		}
		if worst == nil || l.worse(worst) {
			worst = l
		}
	}
	if worst == nil {
		return nil
	}
	now := *worst // a link on a slow path hears late of what is written, and its rates are means
	origin := s.held(s.StreamOf(now), from)
	now.count(origin, s.held(s.StreamOf(now), to))
	if now.Flow != nil && origin != nil && origin.IdleSeconds != nil && *origin.IdleSeconds > writtenLately {
		flow := *now.Flow
		flow.WrittenRate = 0
		now.Flow = &flow
	}
	e := &Explanation{From: from, To: to, Log: s.StreamOf(now), By: now.HeldBack, GoneSeconds: now.gone()}
	if e.By == "" { // its node is of an older version
		e.By = worst.Holding(worst.OriginAsked)
	}
	e.Text, e.Command = s.say(worst, e.By, e.Log)
	together, _ := s.beside(worst)
	e.Evidence = now.evidence(e.GoneSeconds, together)
	return e
}

// beside is how many bytes a second came lately over l and the links of the same two regions
// together, and whether one of their logs may go first: the path alone holds several back, and a
// rate for all of them would be shared.
func (s *Status) beside(l *Link) (together float64, contended bool) {
	behind := map[geo.LogName]bool{}
	contended = l.Flow != nil && l.Flow.Starved != nil && *l.Flow.Starved >= fullTime
	for i := range s.Links {
		o := &s.Links[i]
		if o.Origin != l.Origin || o.To != l.To || o.Control() || o.State != LinkStreaming {
			continue
		}
		together += o.rate()
		if o.HeldBack == HeldByPath {
			behind[o.Log] = true
		}
		contended = contended && o.From == l.From && o.scope("max-rate") == ""
	}
	return together, contended && len(behind) > 1
}

// held is what a region tells of a CommitLog, nil where nobody does.
func (s *Status) held(stream string, region geo.Region) *Log {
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

// worse tells which of two links needs explaining more.
func (l *Link) worse(than *Link) bool {
	if a, b := slices.Index(linkStates, l.State), slices.Index(linkStates, than.State); a != b {
		return a < b
	}
	return than.LagSeconds != nil && (l.LagSeconds == nil || *l.LagSeconds > *than.LagSeconds)
}

// gone is how long it takes until the replica lacks nothing, as things go.
func (l *Link) gone() *float64 {
	var seconds float64
	switch {
	case l.Flow == nil || l.LagEntries == nil:
		return nil
	case *l.LagEntries == 0 && l.HeldBack == HeldBySilence: // what its origin has more is not known
		return nil
	case *l.LagEntries == 0:
	case l.Flow.AppliedRate <= l.Flow.WrittenRate:
		return nil
	default:
		seconds = float64(*l.LagEntries) / (l.Flow.AppliedRate - l.Flow.WrittenRate)
	}
	return &seconds
}

// say is a sentence, and the command that helps.
func (s *Status) say(l *Link, by Holding, stream string) (text, command string) {
	path := fmt.Sprintf("%s:%s", l.Origin, l.To)
	switch by {
	case HeldByNothing:
		return fmt.Sprintf("%s keeps up with %s.", l.To, l.Origin), ""
	case HeldByHalt:
		return fmt.Sprintf("The link waits for a person: %s.", l.Reason), fmt.Sprintf("geomq link show %s --region %s", stream, l.To)
	case HeldByPause:
		return fmt.Sprintf("The link rests: %s.", l.Reason), "geomq link resume " + path + l.scope("pause")
	case HeldByRegion:
		return l.Reason + ".", "geomq region ls"
	case HeldByDisk:
		return fmt.Sprintf("%s has no room for more: %s.", l.To, l.Reason), fmt.Sprintf("geomq log purge %s --keep 1000000 --dry-run", stream)
	case HeldBySilence:
		origin := s.region(l.Origin)
		if origin.State == RegionUp || origin.State == RegionSlow {
			return fmt.Sprintf("The path is cut: %s does not hear %s, which others do.", l.To, l.Origin), "geomq region ls"
		}
		return origin.silence() + ".", "geomq region ls"
	case HeldByCap:
		return fmt.Sprintf("An order lets no more come than %s a second%s.", size(float64(l.MaxRate)), l.until("max-rate")), l.raise(s.At)
	case HeldBySession:
		return fmt.Sprintf("The link is %s: %s.", l.State, firstText(l.Reason, "it looks for a holder")), fmt.Sprintf("geomq link show %s --region %s", stream, l.To)
	case HeldBySink:
		return fmt.Sprintf("%s writes more slowly than entries come: its disk or processors are busy.", l.To), l.lighter()
	case HeldByCredit:
		return fmt.Sprintf("The path would carry more, but no more than %s may be under way.", size(float64(l.Credit))), l.set("credit", fmt.Sprintf("%dMiB", min(4*l.Credit>>20, 1024)))
	case HeldBySource:
		// Weaker compression would slow down a path that is only filling up.
		return fmt.Sprintf("%s sends less than may be under way: its disk or processors are busy, or the path is still filling up.", l.From), ""
	}
	return s.sayPath(l)
}

// sayPath is about a path that carries no more.
func (s *Status) sayPath(l *Link) (text, command string) {
	text = fmt.Sprintf("The path from %s carries no more", l.From)
	if l.Flow != nil && l.Flow.Starved != nil && *l.Flow.Starved < mostTime {
		text = fmt.Sprintf("What %s lacks is on its way, and the path from %s takes that long", l.To, l.From)
	}
	if l.Compression != "zstd" {
		return text + ".", l.set("compression", "zstd")
	}
	together, contended := s.beside(l)
	if rate := uint64(0.95 * together); contended && rate >= LowestRate {
		return text + ", and several logs share it.", l.set("max-rate", fmt.Sprintf("%dkB/s --first %s --for 1h", rate/1000, l.Log))
	}
	return text + ": a wider one would help, or less that is written.", ""
}

// set is the command that changes a setting where the order stands that counts for the link.
func (l *Link) set(setting, value string) string {
	return fmt.Sprintf("geomq link set %s:%s --%s %s%s", l.Origin, l.To, setting, value, l.scope(setting))
}

// raise is the command that lets more come. Without a rate of its own a log would have that of all
// logs, which may be lower: it gets twice as much, for as long as the order holds.
func (l *Link) raise(now time.Time) string {
	if l.scope("max-rate") == "" {
		return fmt.Sprintf("geomq link unset %s:%s", l.Origin, l.To)
	}
	command := l.set("max-rate", fmt.Sprintf("%dkB/s", 2*l.MaxRate/1000))
	if until := l.setting("max-rate").Until; !until.IsZero() {
		command += fmt.Sprintf(" --for %.0fm", max(1, until.Sub(now).Minutes()))
	}
	return command
}

// lighter is the command for a compression that takes less time, if there is one.
func (l *Link) lighter() string {
	switch l.Compression {
	case "zstd":
		return l.set("compression", "s2")
	case "none":
		return ""
	}
	return l.set("compression", "none")
}

// setting is one that the link goes by, empty where it isn't told.
func (l *Link) setting(name string) LinkSetting {
	at := slices.IndexFunc(l.Settings, func(s LinkSetting) bool { return s.Name == name })
	if at < 0 {
		return LinkSetting{}
	}
	return l.Settings[at]
}

// scope is the flag that an order about the link needs, if it was about its log alone.
func (l *Link) scope(setting string) string {
	log := l.setting(setting).Log
	if log == "" {
		return ""
	}
	return " --log " + string(log)
}

// until says when the order about a setting is over, if it ends by itself.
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

// evidence is what the sentence follows from.
func (l *Link) evidence(gone *float64, together float64) (all []string) {
	switch {
	case l.LagSeconds == nil:
		all = append(all, "how far the copy is behind is not known")
	case *l.LagSeconds < keepingUp:
		return []string{fmt.Sprintf("the oldest message that it may lack is %.1f s old", *l.LagSeconds)}
	default:
		all = append(all, fmt.Sprintf("the oldest message that it lacks is up to %.0f s old", *l.LagSeconds))
	}
	if l.State != LinkStreaming || l.Flow == nil {
		return all
	}
	if l.From != l.Origin {
		all = append(all, fmt.Sprintf("it comes from %s, not from %s", l.From, l.Origin))
	}
	f := l.Flow
	came := size(f.WireRate) + " a second came lately"
	if together > f.WireRate {
		came += fmt.Sprintf(", %s with what else comes from %s", size(together), l.Origin)
	}
	all = append(all, fmt.Sprintf("%s; messages a second: %.0f written here, %.0f in %s", came, f.AppliedRate, f.WrittenRate, l.Origin))
	waits := []string{fmt.Sprintf("%.0f %% of the time an order let no more come", 100*f.Capped), fmt.Sprintf("%.0f %% much waited here to be written", 100*f.Unapplied)}
	if f.Starved != nil {
		waits = append(waits, fmt.Sprintf("%.0f %% %s had more ready than may be under way", 100**f.Starved, l.From))
	}
	all = append(all, waits...)
	switch {
	case gone != nil:
		all = append(all, fmt.Sprintf("as things go it has caught up in %s", ago(time.Duration(*gone*float64(time.Second)))))
	case l.LagEntries != nil && l.HeldBack != HeldBySilence:
		all = append(all, "while so much is written it does not catch up")
	}
	return all
}

// size is e.g. "4.2 MB".
func size(bytes float64) string {
	if bytes < 1e6 {
		return fmt.Sprintf("%.0f kB", bytes/1e3)
	}
	return fmt.Sprintf("%.1f MB", bytes/1e6)
}
