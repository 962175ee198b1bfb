package assess

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/mirror"
)

// Values of LogAssessment.Reason.
const (
	reasonBehind        = "behind"
	reasonOnlyHere      = "kept only here"
	reasonNoReport      = "no replica reports"
	reasonConflict      = "replicas contradict"
	reasonNoOrigin      = "origin does not answer"
	reasonDuplicateNode = "in a closed process"
)

// Values of Assessment.Code other than 0.
const (
	codeUnsafe = 1
	// CodeUncertain means that no region is known to be unsafe to lose, but not all are known to be safe.
	CodeUncertain = 2
)

// copyID identifies one region's copy of a CommitLog.
type copyID struct {
	stream string
	region geo.Region
}

// contradictions returns the replicas that have diverged from their origin. Their offsets do not show what is safe.
func contradictions(s api.Status) map[copyID]bool {
	found := map[copyID]bool{}
	for _, l := range s.Links {
		if contradicts(&l) {
			found[copyID{l.Stream, l.To}] = true
		}
	}
	return found
}

// contradicts reports whether the link is halted because its replica has diverged.
func contradicts(l *api.Link) bool {
	return l.State == api.LinkHalted && mirror.Cause(l.Cause).Contradicts()
}

// evidence collects the data in a Status about one CommitLog.
type evidence struct {
	log    geo.LogName
	queue  string
	region geo.Region // the log's origin
	origin *api.Log   // the origin's own report, or nil
	// holders has the reports of the replicas whose offsets are known.
	holders []*api.Log
	// applied is the highest last offset of any replica. head is the origin's latest known last offset, and fresh means
	// that it is at most one heartbeat old.
	applied, head geo.Offset
	replicas      bool       // at least one other region reports
	epochs        geo.Epochs // the longest reported table
	conflict      bool       // a replica is halted because it has diverged
	fresh         bool
	seconds       *float64             // the lag of the most advanced replica
	numbered      bool                 // it is one of several queues
	ended         geo.Offset           // the last offset known in the origin's region before the log became unavailable
	heartbeat     *api.OriginHeartbeat // the origin's most advanced heartbeat to any reporting link
}

// Assess computes the safety assessment from s alone.
func Assess(s api.Status) api.Assessment {
	all := collect(s)
	result := api.Assessment{Regions: []api.RegionAssessment{}, Troubles: findProblems(s)}
	for _, region := range regionsOf(s) {
		assessed := api.RegionAssessment{Region: region.Name, Safe: api.Safe, RPOZero: findRPOZero(&s, region, all)}
		for _, e := range all {
			if e.region == region.Name && !rpoZeroCovers(assessed.RPOZero, e) {
				addLog(&assessed, e.assess(s))
			}
		}
		for _, d := range s.Twins {
			if d.Region == region.Name {
				addDuplicate(&assessed, d)
			}
		}
		responded := s.Scope == api.ScopeAll && region.State == api.RegionUp
		reported := region.Name == s.Region || responded
		if !reported && assessed.Safe == api.Safe {
			assessed.Safe = api.Uncertain
		}
		assessed.Text = describeRegion(&assessed, &s, reported, region.State) + clientStreamsText(&s, region.Name) + bucketHomeText(&s, region.Name)
		result.Regions = append(result.Regions, assessed)
		result.Code = worse(result.Code, assessed.Safe)
		result.Troubles = append(result.Troubles, throttledLinks(&s, &assessed)...)
	}
	result.Troubles = append(result.Troubles, blackHoles(&s)...)
	return result
}

// addLog adds the assessment of one log to that of its region.
func addLog(region *api.RegionAssessment, log api.LogAssessment) {
	region.Entries += log.Entries
	region.Estimated = region.Estimated || log.Estimated
	region.Heard = earlier(region.Heard, log.Heard)
	region.Seconds = MaxLag(region.Seconds, log.Seconds)
	if log.Safe == api.Safe {
		return
	}
	region.Logs = append(region.Logs, log)
	if region.Safe != api.Unsafe {
		region.Safe = log.Safe
	}
}

// MaxLag returns the larger of two lags. It ignores a lag that is nil.
func MaxLag(a, b *float64) *float64 {
	if a == nil || (b != nil && *b > *a) {
		return b
	}
	return a
}

// earlier returns the earlier of two times. It ignores a zero time.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// worse returns the code of an assessment after a region with the given safety is added. Unsafe outweighs uncertain.
func worse(code int, safe api.Safety) int {
	switch {
	case safe == api.Unsafe || code == codeUnsafe:
		return codeUnsafe
	case safe == api.Uncertain:
		return CodeUncertain
	}
	return code
}

// regionsOf lists the regions of s, and origins that s has no Region for.
func regionsOf(s api.Status) []api.Region {
	regions := slices.DeleteFunc(slices.Clone(s.Regions), func(r api.Region) bool { return api.IsWitness(&s, r.Name) })
	add := func(name geo.Region) {
		if name != "" && !api.IsWitness(&s, name) && !slices.ContainsFunc(regions, func(r api.Region) bool { return r.Name == name }) {
			regions = append(regions, api.Region{Name: name, State: api.RegionUnknown})
		}
	}
	add(s.Region)
	for _, l := range s.Logs {
		if !l.NoOrigin {
			add(l.Origin)
		}
	}
	for _, l := range s.Links {
		if !l.NoOrigin {
			add(l.Origin)
		}
	}
	return regions
}

// collect groups s by CommitLog, sorted by name. It skips control logs, whose records can be written again.
func collect(s api.Status) []*evidence {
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
		if !l.Log.Internal() && !l.NoOrigin && !contradicts[copyID{l.Stream, l.Region}] {
			of(l.Stream, l.Log, l.Queue, l.Origin).addLog(l)
		}
	}
	for i := range s.Links {
		l := &s.Links[i]
		if !l.Log.Internal() && !l.NoOrigin {
			of(l.Stream, l.Log, l.Queue, l.Origin).addLink(l)
		}
	}
	for i := range s.Links {
		l := &s.Links[i]
		if e := byStream[l.Stream]; e != nil && e.origin == nil && e.applied == 0 && l.From == l.Origin && l.Cause == string(mirror.CauseDenied) {
			delete(byStream, l.Stream) // the region does not write this log, so there is nothing to lose
		}
	}
	addRetired(&s, byStream)
	var out []*evidence
	for _, e := range byStream {
		out = append(out, e)
	}
	slices.SortFunc(out, func(a, b *evidence) int {
		return cmp.Or(cmp.Compare(a.log, b.log), cmp.Compare(a.queue, b.queue), cmp.Compare(a.region, b.region))
	})
	return out
}

func (e *evidence) addLog(l *api.Log) {
	if len(l.Epochs) > len(e.epochs) {
		e.epochs = l.Epochs
	}
	if l.State == api.LogWaiting || l.State == api.LogConflict {
		if l.State == api.LogWaiting && l.Region == l.Origin && !l.Unknown {
			e.ended = max(e.ended, l.Last)
		}
		return // its offsets are unknown or belong to another stream
	}
	if l.Region == l.Origin {
		e.origin = l
		e.head = max(e.head, l.Last)
		e.fresh = true
		return
	}
	e.replicas = true
	e.applied = max(e.applied, l.Last)
	e.holders = append(e.holders, l)
}

func (e *evidence) addLink(l *api.Link) {
	if contradicts(l) {
		e.conflict = true // a diverged replica does not protect the origin's data
		return
	}
	started := l.State == api.LinkStreaming || l.Applied != 0 || l.OriginHeard != nil
	if l.To == l.Origin || !started {
		return
	}
	e.replicas = true
	e.applied = max(e.applied, l.Applied)
	if l.OriginHeard != nil {
		e.addHeartbeat(l.OriginHeard)
	}
	if l.LagSeconds != nil && (e.seconds == nil || *l.LagSeconds < *e.seconds) {
		e.seconds = l.LagSeconds // each is an upper bound, so the lowest counts
	}
	if l.From != l.Origin {
		return // the origin may be ahead of a relay's head
	}
	e.head = max(e.head, l.Head)
	e.fresh = e.fresh || l.LagEntries != nil
}

// addHeartbeat keeps the heartbeat with the highest offset. One that arrived later may have been sent earlier.
func (e *evidence) addHeartbeat(h *api.OriginHeartbeat) {
	if e.heartbeat == nil || cmp.Or(cmp.Compare(h.Last, e.heartbeat.Last), h.At.Compare(e.heartbeat.At)) > 0 {
		e.heartbeat = h
	}
	if e.origin == nil {
		e.head = max(e.head, h.Last)
	}
}

// assess determines whether the CommitLog is replicated to another region within the tolerance.
func (e *evidence) assess(s api.Status) api.LogAssessment {
	a := api.LogAssessment{Log: e.log, Queue: e.queue, Safe: api.Safe, Numbered: e.numbered}
	switch {
	case e.onlyHere(s):
		atRisk(&a, api.Unsafe, reasonOnlyHere, e.origin.Entries)
	case !e.replicas && e.conflict:
		a.Safe, a.Reason = api.Unsafe, reasonConflict
		if e.origin != nil {
			a.Entries = e.origin.Entries
		}
	case !e.replicas:
		a.Safe, a.Reason = api.Uncertain, reasonNoReport
		if e.origin != nil {
			a.Entries = e.origin.Entries
		}
	case !e.fresh:
		e.estimate(&a)
	default:
		atRisk(&a, api.Unsafe, reasonBehind, e.lag())
		if a.Safe == api.Unsafe {
			a.Seconds = e.seconds
		}
		if e.seconds != nil && *e.seconds <= s.ToleranceSeconds {
			a.Safe = api.Safe
		}
	}
	return a
}

// estimate computes the possible loss for an unreachable origin: the lag at its last heartbeat plus the writes until
// the next one was due. Writes after that are unknown.
func (e *evidence) estimate(a *api.LogAssessment) {
	a.Safe = api.Uncertain
	a.Reason = reasonNoOrigin
	a.Estimated = true
	e.head = max(e.head, e.ended)
	if e.heartbeat == nil {
		a.Entries = e.lag()
		return
	}
	a.Entries = e.lag() + e.heartbeat.UnheardEntries
	a.Heard = e.heartbeat.At
	a.Seconds = e.heartbeat.WindowSeconds
}

// atRisk sets a if at least one entry is at risk.
func atRisk(a *api.LogAssessment, safe api.Safety, reason string, entries uint64) {
	if entries > 0 {
		a.Safe = safe
		a.Reason = reason
		a.Entries = entries
	}
}

// onlyHere reports whether the log is meant to exist only in its origin's region.
func (e *evidence) onlyHere(s api.Status) bool {
	if e.origin == nil || e.replicas {
		return false
	}
	if e.origin.State == api.LogRetired {
		return allResponded(&s)
	}
	if len(e.origin.Regions) > 0 {
		return len(e.origin.Regions) == 1
	}
	return len(regionsOf(s)) == 1
}

// lag returns an upper bound on the entries that exist only at the origin.
func (e *evidence) lag() uint64 {
	from := e.applied
	if e.origin != nil && e.origin.First > 0 {
		from = max(from, e.origin.First-1)
	}
	if e.head <= from {
		return 0
	}
	return e.epochs.Between(from, e.head)
}
