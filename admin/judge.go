package admin

import (
	"cmp"
	"slices"

	"geomq/geo"
	"geomq/mirror"
)

// Why the entries of a CommitLog are not safe, in LogVerdict.Reason.
const (
	reasonBehind   = "behind"
	reasonOnlyHere = "kept only here"
	reasonNoReport = "no replica reports"
	reasonConflict = "replicas contradict"
	reasonNoOrigin = "origin does not answer"
	reasonRival    = "in a closed process"
)

// copyOf is what one region holds of a CommitLog, which its stream's name identifies.
type copyOf struct {
	stream string
	region geo.Region
}

// contradictions are the replicas that are not the same log as their origin's any
// more: how far they reach says nothing about what is safe.
func contradictions(s Status) map[copyOf]bool {
	found := map[copyOf]bool{}
	for _, l := range s.Links {
		if l.contradicts() {
			found[copyOf{s.StreamOf(l), l.To}] = true
		}
	}
	return found
}

// contradicts tells whether the link is halted since its replica isn't the same
// log as its origin's any more.
func (l *Link) contradicts() bool {
	return l.State == LinkHalted && mirror.Cause(l.Cause).Contradicts()
}

// evidence is what a Status says about one CommitLog.
type evidence struct {
	log    geo.LogName
	queue  string
	region geo.Region // with which its newest entries would be lost: the log's origin
	origin *Log       // as that reports it, nil where it does not
	// applied is the furthest end in another region, head the newest end heard
	// of at the origin; fresh tells whether head is at most a heartbeat old.
	applied, head geo.Offset
	replicas      bool       // at least one other region reports
	epochs        geo.Epochs // the longest table that is told
	conflict      bool       // a replica is halted since it is not the same log any more
	fresh         bool
	seconds       *float64     // the age of what the most advanced replica lacks
	bounded       bool         // seconds are never too few
	numbered      bool         // it is one of several queues
	ended         geo.Offset   // where the origin's region knew it to end before it stood still
	heard         *OriginHeard // the origin's last word to anybody who reports
}

// Judge computes the verdict from s alone.
func Judge(s Status) Verdict {
	all := collect(s)
	v := Verdict{Regions: []RegionVerdict{}, Troubles: troubles(s)}
	for _, region := range regionsOf(s) {
		rv := RegionVerdict{Region: region.Name, Safe: Safe}
		for _, e := range all {
			if e.region == region.Name {
				rv.add(e.judge(s))
			}
		}
		for _, t := range s.Twins {
			if t.Region == region.Name {
				rv.addRival(t)
			}
		}
		reported := region.Name == s.Region || s.Scope == ScopeAll && region.State == RegionUp
		if !reported && rv.Safe == Safe {
			rv.Safe = Uncertain
		}
		rv.Text = rv.sentence(&s, reported, region.State) + s.ownSentence(region.Name) + s.homeSentence(region.Name)
		v.Regions = append(v.Regions, rv)
		v.Code = worse(v.Code, rv.Safe)
		v.Troubles = append(v.Troubles, s.heldByOrders(&rv)...)
	}
	return v
}

// worse is the exit code once a region with this safety is added: one that is
// known to be unsafe outweighs one that nothing is known of.
func worse(code int, safe Safety) int {
	switch {
	case safe == Unsafe || code == 1:
		return 1
	case safe == Uncertain:
		return 2
	}
	return code
}

// isWitness tells whether a place only votes: nothing is lost with it.
func (s *Status) isWitness(name geo.Region) bool {
	return slices.ContainsFunc(s.Witnesses, func(w Witness) bool { return w.Name == name })
}

// regionsOf lists the regions of s, and origins that s has no Region for.
func regionsOf(s Status) []Region {
	regions := slices.DeleteFunc(slices.Clone(s.Regions), func(r Region) bool { return s.isWitness(r.Name) })
	add := func(name geo.Region) {
		if name != "" && !s.isWitness(name) && !slices.ContainsFunc(regions, func(r Region) bool { return r.Name == name }) {
			regions = append(regions, Region{Name: name, State: RegionUnknown})
		}
	}
	add(s.Region)
	for _, l := range s.Logs {
		add(l.Origin)
	}
	for _, l := range s.Links {
		add(l.Origin)
	}
	return regions
}

// collect sorts what s says by CommitLog, in the order of their names. Control logs
// are left out: what is in them can be said again.
func collect(s Status) []*evidence {
	byStream := map[string]*evidence{}
	of := func(stream string, log geo.LogName, queue string, origin geo.Region) *evidence {
		if byStream[stream] == nil {
			c, err := geo.ParseCommitLog(stream)
			byStream[stream] = &evidence{log: log, queue: queue, region: origin, numbered: err == nil && c.Queue != geo.SoleQueue}
		}
		return byStream[stream]
	}
	contradicts := contradictions(s)
	for i := range s.Logs {
		l := &s.Logs[i]
		if !l.Control() && !contradicts[copyOf{l.Stream, l.Region}] {
			of(l.Stream, l.Log, l.Queue, l.Origin).addLog(l)
		}
	}
	for i := range s.Links {
		l := &s.Links[i]
		if !l.Control() {
			of(s.StreamOf(*l), l.Log, l.Queue, l.Origin).addLink(l)
		}
	}
	for i := range s.Links {
		l := &s.Links[i]
		if e := byStream[s.StreamOf(*l)]; e != nil && e.origin == nil && e.applied == 0 && l.From == l.Origin && l.Cause == string(mirror.CauseDenied) {
			delete(byStream, s.StreamOf(*l)) // nothing of a log that its region does not write can be lost with it
		}
	}
	s.addRetired(byStream)
	var out []*evidence
	for _, e := range byStream {
		out = append(out, e)
	}
	slices.SortFunc(out, func(a, b *evidence) int {
		return cmp.Or(cmp.Compare(a.log, b.log), cmp.Compare(a.queue, b.queue), cmp.Compare(a.region, b.region))
	})
	return out
}

func (e *evidence) addLog(l *Log) {
	if len(l.Epochs) > len(e.epochs) {
		e.epochs = l.Epochs
	}
	if l.State == LogWaiting || l.State == LogConflict {
		if l.State == LogWaiting && l.Region == l.Origin && !l.Unknown {
			e.ended = max(e.ended, l.Last)
		}
		return // its offsets are not known, or not those of this log
	}
	if l.Region == l.Origin {
		e.origin, e.head, e.fresh = l, max(e.head, l.Last), true
		return
	}
	e.replicas = true
	e.applied = max(e.applied, l.Last)
}

func (e *evidence) addLink(l *Link) {
	if l.contradicts() {
		e.conflict = true // what the replica holds says nothing about the origin's log
		return
	}
	if l.To == l.Origin || l.State != LinkStreaming && l.Applied == 0 {
		return
	}
	e.replicas = true
	e.applied = max(e.applied, l.Applied)
	if h := l.OriginHeard; h != nil && (e.heard == nil || h.At.After(e.heard.At)) {
		e.heard = h
	}
	e.addLag(l)
	if l.From != l.Origin {
		return // a relay's head says nothing about what the origin has beyond it
	}
	e.head = max(e.head, l.Head)
	e.fresh = e.fresh || l.LagEntries != nil
}

// addLag keeps the least lag. One that counts from an answer of the origin is a bound; others,
// of nodes of older versions, are used where there is none.
func (e *evidence) addLag(l *Link) {
	bounded := !l.OriginAsked.IsZero()
	switch {
	case l.LagSeconds == nil || e.bounded && !bounded || !bounded && l.From != l.Origin:
	case e.seconds == nil || bounded && !e.bounded || *l.LagSeconds < *e.seconds:
		e.seconds, e.bounded = l.LagSeconds, bounded
	}
}

// judge says whether everything of the CommitLog is in another region too, but for what is
// tolerated.
func (e *evidence) judge(s Status) LogVerdict {
	v := LogVerdict{Log: e.log, Queue: e.queue, Safe: Safe, numbered: e.numbered}
	switch {
	case e.onlyHere(s):
		v.risk(Unsafe, reasonOnlyHere, e.origin.Entries)
	case !e.replicas && e.conflict:
		v.Safe, v.Reason = Unsafe, reasonConflict
		if e.origin != nil {
			v.Entries = e.origin.Entries
		}
	case !e.replicas:
		v.Safe, v.Reason = Uncertain, reasonNoReport
		if e.origin != nil {
			v.Entries = e.origin.Entries
		}
	case !e.fresh:
		e.estimate(&v)
	default:
		v.risk(Unsafe, reasonBehind, e.behind())
		if v.Safe == Unsafe {
			v.Seconds = e.seconds
		}
		if e.bounded && *e.seconds <= s.ToleranceSeconds {
			v.Safe = Safe
		}
	}
	return v
}

// estimate says what of a log whose origin can't be heard may be nowhere else: what it had
// more when it was heard last, and what it took in until its next word was due. How long it
// went on after that nobody knows.
func (e *evidence) estimate(v *LogVerdict) {
	v.Safe, v.Reason, v.Estimated = Uncertain, reasonNoOrigin, true
	e.head = max(e.head, e.ended)
	if e.heard == nil {
		v.Entries = e.behind()
		return
	}
	e.head = max(e.head, e.heard.Last)
	v.Entries, v.Heard, v.Seconds = e.behind()+e.heard.UnheardEntries, e.heard.At, e.heard.WindowSeconds
}

// risk gives v its verdict where at least one entry is at stake.
func (v *LogVerdict) risk(safe Safety, reason string, entries uint64) {
	if entries > 0 {
		v.Safe, v.Reason, v.Entries = safe, reason, entries
	}
}

// onlyHere tells whether the log belongs into its origin's region alone.
func (e *evidence) onlyHere(s Status) bool {
	if e.origin == nil || e.replicas {
		return false
	}
	if e.origin.State == LogRetired {
		return s.everybodySpoke()
	}
	if len(e.origin.Regions) > 0 {
		return len(e.origin.Regions) == 1
	}
	return len(regionsOf(s)) == 1
}

// behind is how many entries are at most in the origin's region only.
func (e *evidence) behind() uint64 {
	from := e.applied
	if e.origin != nil && e.origin.First > 0 {
		from = max(from, e.origin.First-1)
	}
	if e.head <= from {
		return 0
	}
	return e.epochs.Between(from, e.head)
}
