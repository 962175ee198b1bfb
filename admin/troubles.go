package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/mirror"
)

// troubles collects from s what a person should see to, the grave first.
func troubles(s Status) []Trouble {
	var all []Trouble
	for i := range s.Links {
		all = append(all, s.linkTroubles(&s.Links[i])...)
	}
	for i := range s.Logs {
		all = append(all, s.logTroubles(&s.Logs[i])...)
		all = append(all, damages(&s.Logs[i])...)
	}
	for i := range s.Regions {
		all = append(all, s.regionTroubles(&s.Regions[i])...)
	}
	all = append(all, s.away()...)
	all = append(all, s.Findings...)
	for _, t := range s.Twins {
		all = append(all, t.trouble())
	}
	for i := range s.Certificates {
		all = append(all, s.Certificates[i].troubles(s.At)...)
	}
	for i := range s.Unlisted {
		all = append(all, s.Unlisted[i].troubles(s.At)...)
	}
	all = append(all, s.differences()...)
	all = append(all, s.leafTroubles()...)
	for _, d := range s.Disks {
		all = append(all, d.troubles(s.takes(d.Region))...)
	}
	for i := range s.Logs {
		all = append(all, unclaimed(&s.Logs[i])...)
	}
	all = append(all, s.retired()...)
	all = append(all, s.bucketTroubles()...)
	slices.SortStableFunc(all, func(a, b Trouble) int {
		switch {
		case a.Grave == b.Grave:
			return 0
		case a.Grave:
			return -1
		}
		return 1
	})
	return all
}

// linkTroubles tells of a halted link.
func (s *Status) linkTroubles(l *Link) []Trouble {
	if l.State != LinkHalted {
		return nil
	}
	stream := s.StreamOf(*l)
	text := fmt.Sprintf("the replica of %s in %s has stopped", stream, l.To)
	if !l.Since.IsZero() && s.At.After(l.Since) {
		text += fmt.Sprintf(" %s ago", ago(s.At.Sub(l.Since)))
	}
	if l.Cause != "" {
		text += fmt.Sprintf(" (%s)", l.Cause)
	}
	if l.Reason != "" {
		text += ": " + l.Reason
	}
	// While a change of the files is brought out, regions refuse what they have yet to hear of.
	grave := l.Cause != string(mirror.CauseDenied) || s.At.Sub(l.Since) >= bringingOut
	return []Trouble{{Kind: TroubleLink, Grave: grave, Region: l.To, Log: stream, Node: l.Node, Gap: len(l.Missing) > 0, Text: text + "; " + l.advice(stream)}}
}

// heldByOrders names the orders that keep copies behind, where their region is not safe to lose for that.
func (s *Status) heldByOrders(v *RegionVerdict) (all []Trouble) {
	for i := range s.Links {
		l := &s.Links[i]
		behind := slices.ContainsFunc(v.Logs, func(log LogVerdict) bool { return log.Reason == reasonBehind && log.Log == l.Log })
		if l.Origin != v.Region || !behind || l.HeldBack != HeldByPause && l.HeldBack != HeldByCap {
			continue
		}
		why, help := s.say(l, l.HeldBack, s.StreamOf(*l))
		t := Trouble{Kind: TroubleLink, Region: v.Region, Text: fmt.Sprintf(
			"%s is not safe to lose while the copy in %s is behind. %s What helps: %s", v.Region, l.To, why, help)}
		if !slices.Contains(all, t) { // one order is about many logs
			all = append(all, t)
		}
	}
	return all
}

// advice is what to do about a halted link now.
func (l *Link) advice(stream string) string {
	at := fmt.Sprintf("%s --region %s", stream, l.To)
	switch cause := mirror.Cause(l.Cause); {
	case len(l.Missing) > 0:
		return fmt.Sprintf("nobody that was asked has offsets %s: bring back a region that has them, or go on without them: geomq link accept-gap %s", listed(l.Missing), at)
	case cause.Contradicts():
		return fmt.Sprintf("compare the holders: geomq verify %s; see what a repair would do: geomq log repair %s --dry-run", stream, at)
	case cause == mirror.CauseVersion:
		return "upgrade the older node: geomq region ls"
	case cause == mirror.CauseDenied:
		text := fmt.Sprintf("then start the nodes of %s again", l.To)
		if l.Applied > 0 {
			text += fmt.Sprintf("; what it got before is removed by geomq log remove %s", at)
		}
		return text
	case cause == mirror.CauseRefused:
		return fmt.Sprintf("mend what the reason names, or rebuild the replica: geomq log repair %s --dry-run", at)
	}
	return fmt.Sprintf("see geomq link show %s", at)
}

// logTroubles tells of a log that does not take entries; where a halted link is the
// reason, that has been told.
func (s *Status) logTroubles(l *Log) []Trouble {
	t := Trouble{Kind: TroubleLog, Grave: l.Region == l.Origin, Region: l.Region, Log: l.Stream}
	switch l.State {
	case LogOpen:
		t.Text = l.Problem
		if t.Text != "" {
			t.Text = fmt.Sprintf("%s in %s: %s", l.Stream, l.Region, l.Problem)
		}
	case LogWaiting:
		if t.Grave || l.Problem != "" {
			t.Text = l.shut("is not ready", l.Problem)
		}
	case LogOpening:
		t.Text = l.opening(s.At)
	case LogFenced:
		t.Text = l.shut("is fenced", firstText(l.Fenced, l.Problem))
	case LogTaking:
		if l.Taking != nil && l.Taking.Problem != "" {
			t.Grave, t.Text = false, fmt.Sprintf("%s stands still while it takes over a stream: %s", l.Stream, l.Taking.Problem)
		}
	case LogConflict:
		t.Grave, t.Text = true, l.shut("can't be used", l.Problem)
	case LogHalted:
		if !s.halted(l) {
			t.Grave, t.Text = true, l.shut("has stopped", l.Problem)
		}
	}
	if t.Text == "" {
		return nil
	}
	return []Trouble{t}
}

// shut is e.g. "ORDERS@us-east is fenced in us-east, producers are refused: …". Producers write
// to no control log.
func (l *Log) shut(what, why string) string {
	text := fmt.Sprintf("%s %s in %s", l.Stream, what, l.Region)
	if l.Region == l.Origin && !l.Control() {
		text += ", producers are refused"
	}
	if why != "" {
		text += ": " + why
	}
	return text
}

// opening says what an opening waits for, and for how long yet.
func (l *Log) opening(now time.Time) string {
	o := l.Opening
	if o == nil || o.Text == "" {
		return l.shut("is not open yet", l.Problem)
	}
	if l.Control() {
		return o.Text
	}
	text := fmt.Sprintf("%s Producers are refused in %s until then", o.Text, l.Region)
	if o.Until.After(now) {
		text += fmt.Sprintf(", for %s more at most", ago(o.Until.Sub(now)))
	}
	return text
}

func firstText(texts ...string) string {
	for _, text := range texts {
		if text != "" {
			return text
		}
	}
	return ""
}

// halted tells whether the link into l is.
func (s *Status) halted(l *Log) bool {
	return slices.ContainsFunc(s.Links, func(k Link) bool {
		return k.State == LinkHalted && k.To == l.Region && s.StreamOf(k) == l.Stream
	})
}

// damages tells of entries that are missing without a reason or not what their
// seal says.
func damages(l *Log) []Trouble {
	var all []Trouble
	cure := fmt.Sprintf("fetch them from another holder: geomq log repair %s --region %s", l.Stream, l.Region)
	if l.Role == RoleOrigin {
		cure = "to get them back from another region's copy, see docs/operating.md, repairing an origin"
	}
	add := func(ranges geo.Ranges, what string) {
		if len(ranges) > 0 {
			all = append(all, Trouble{Kind: TroubleDamage, Grave: true, Region: l.Region, Log: l.Stream, Text: fmt.Sprintf(
				"%s in %s %s at offsets %s, which are not served on; %s", l.Stream, l.Region, what, listed(ranges), cure)})
		}
	}
	add(l.Damaged, "holds damaged entries")
	add(l.Lacking, "lacks entries for no recorded reason")
	return all
}

// unclaimed tells of the ledger's entries that nobody has published again.
func unclaimed(l *Log) []Trouble {
	if l.Ledger == nil || l.Ledger.Open == 0 {
		return nil
	}
	n, offsets := l.Ledger.Open, "their offsets"
	if n == 1 {
		offsets = "its offset"
	}
	remedy := fmt.Sprintf("publish them again: geomq ledger republish --log %s --region %s", l.Stream, l.Region)
	if bucket, _, is := l.Log.Bucket(); is {
		remedy = fmt.Sprintf("put the values that are still right again: nats kv put %s KEY VALUE", bucket)
	}
	return []Trouble{{Kind: TroubleLedger, Region: l.Region, Log: l.Stream, Text: fmt.Sprintf(
		"%s of %s %s kept in the ledger of %s, acknowledged once and not at %s any more (what a producer sent again is in the log already); look at them: geomq ledger ls --region %s; %s",
		geo.Entries(n), l.Stream, geo.Are(n), l.Region, offsets, l.Region, remedy)}}
}

// takes tells whether producers can write to a log of the region.
func (s *Status) takes(region geo.Region) bool {
	return slices.ContainsFunc(s.Logs, func(l Log) bool {
		return l.Region == region && l.Origin == region && !l.Control() && l.State == LogOpen
	})
}

// troubles tells of a disk; taken says that the region takes entries all the same.
func (d Disk) troubles(taken bool) []Trouble {
	t := Trouble{Kind: TroubleDisk, Grave: true, Region: d.Region, Node: d.Node}
	free := "little"
	if ratio, ok := d.Ratio(); ok {
		free = fmt.Sprintf("%.1f %%", 100*ratio)
	}
	switch d.State {
	case DiskLow:
		t.Text = fmt.Sprintf("%s/%s has %s of its disk free, below %d %%: its replicas have stopped; make room, and they go on by themselves",
			d.Region, d.Node, free, d.StopReplicas)
	case DiskFull:
		if taken {
			t.Text = fmt.Sprintf("%s/%s has %s of its disk free, below %d %%; make room, and it does its part again by itself",
				d.Region, d.Node, free, d.FenceOrigins)
			break
		}
		t.Text = fmt.Sprintf("%s/%s has %s of its disk free, below %d %%: producers are refused there; make room, and its logs open by themselves",
			d.Region, d.Node, free, d.FenceOrigins)
	case DiskFailing:
		t.Text = fmt.Sprintf("the broker of %s/%s refuses writes (%s): geomq restarts it; if that does not help, look at the disk and its file system",
			d.Region, d.Node, firstText(d.Problem, "after an error of its disk"))
	default:
		return nil
	}
	return []Trouble{t}
}

// namedRanges is how many ranges a sentence names.
const namedRanges = 3

// listed is e.g. "5…9, 12 and 3 ranges more (48 in all)".
func listed(ranges geo.Ranges) string {
	var parts []string
	for _, r := range ranges[:min(len(ranges), namedRanges)] {
		parts = append(parts, r.String())
	}
	text := strings.Join(parts, ", ")
	if more := len(ranges) - namedRanges; more > 0 {
		text += fmt.Sprintf(" and %d ranges more (%d in all)", more, ranges.Len())
	}
	return text
}

// ago is a duration as people say it.
func ago(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	}
	return fmt.Sprintf("%.0f h", d.Hours())
}

// StreamOf names the CommitLog of l as its stream is named. Where a node of an older version
// told of l, only the logs tell a sole queue from queue 0 of several; where none is known it
// is taken for sole.
func (s *Status) StreamOf(l Link) string {
	if l.Stream != "" {
		return l.Stream
	}
	for _, held := range s.Logs {
		if held.Log == l.Log && held.Queue == l.Queue && held.Origin == l.Origin {
			return held.Stream
		}
	}
	if l.Queue == "" || l.Queue == "0" || l.Queue == SoleQueue {
		return fmt.Sprintf("%s@%s", l.Log, l.Origin)
	}
	return fmt.Sprintf("%s-%s@%s", l.Log, l.Queue, l.Origin)
}

// namedLinks are the links of s, each with its Stream.
func (s *Status) namedLinks() []Link {
	links := slices.Clone(s.Links)
	for i := range links {
		links[i].Stream = s.StreamOf(links[i])
	}
	return links
}
