package groups

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/broker/consume/consumers"
	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
	"geomq/geo/wan"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

const (
	// lookahead is how many undelivered messages of a filtered group are tracked. The subject of a
	// removed message is unknown, so only tracked ones can be counted as lost.
	lookahead = 10_000
	// overdueAfter is the least time in flight after which a removed message counts as lost.
	overdueAfter = time.Second
	// purgeGrace is how long a loss stays unreported, so that the record of a purge or a deletion can arrive.
	purgeGrace = 3 * time.Second
	// maxPurgeGrace replaces it while a replica may lack some of its origin's deletions.
	maxPurgeGrace = 5 * time.Minute
	// lossEventInterval limits the events about a continuing loss.
	lossEventInterval = time.Minute
)

// expiryMonitor detects messages that retention removes before one group has acknowledged them in
// one log. Its durable state is in group.Expiry.
type expiryMonitor struct {
	incarnation uint64
	turn        group.Turn

	// These have offsets that match a filtered group's topic. A round examines only the few that are pending and have been reached
	// by the consumer or by retention, or were known before this monitor began.
	reached  geo.Ranges
	upcoming offsetQueue
	scanned  geo.Offset // the end of the search for them

	overdue, delivered geo.Offset // the consumer's position at the two latest marks
	markedAt           time.Time

	suspects    geo.Ranges // removed offsets that include the suspected messages, and have no recorded reason yet
	suspectedAt time.Time  // when purgeGrace began; zero while nothing is suspected

	reported   uint64 // the count in the latest event
	reportedAt time.Time
}

// check returns the updated Expiry of a part that this region works on. before is the progress
// without the consumer's latest state, which includes skipped messages.
func (m *expiryMonitor) check(ctx context.Context, w *logWorker, g *group.Definition, state *consumer, before Share, here group.Here) (group.Expiry, error) {
	e := before.Expiry
	if m.incarnation != before.Life || m.turn != before.Turn {
		*m = expiryMonitor{incarnation: before.Life, turn: before.Turn, reached: geo.Ranges{}.Add(e.Next), delivered: e.Delivered}
		m.suspects = e.Suspects()
	}
	if w.ID.Compacted() { // gaps are normal in such a log
		return e, nil
	}
	if !state.informed && e.Version > 0 { // until other regions have been queried, only the first sample is taken
		return e, nil
	}
	c, exists := w.consumers[g.Name]
	extent, err := offsetsSince(ctx, w, exists, &state.acked)
	if err != nil {
		return e, err
	}
	s := group.Sample{Removed: max(extent.First, 1) - 1}
	if here.Life == before.Life {
		s.Delivered, s.Deliveries = state.acked.Last, state.acked.Deliveries
	}
	if time.Since(m.markedAt) > overdueAfter {
		m.overdue = m.delivered
		m.delivered = s.Delivered
		m.markedAt = time.Now()
	}
	s.Overdue = m.overdue
	s.Pending = geo.Ranges(before.Done).Without(geo.Range{First: e.Checked + 1, Last: extent.Last})
	if slices.ContainsFunc(w.Current().Topics, func(t geo.Topic) bool { return !g.Filter().Covers(t) }) {
		ahead := geo.Range{First: max(s.Removed, s.Delivered, before.Done.Floor()) + 1, Last: extent.Last}
		if exists && c.Pending == 0 {
			ahead.Last = 0
		}
		if e.Next, err = m.track(w.held, g.Filter(), ahead, state.acked.Undone(), s.Pending); err != nil {
			return before.Expiry, err
		}
		s.Pending = m.reached
	}
	lostPending := e.Version > 0 && len(s.Pending) > 0 && s.Pending[0].First <= s.Removed
	// This precedes reading the deletions, so that a loss is confirmed only against all of them.
	due := m.isDue(ctx, w)
	var explained geo.Ranges
	if lostPending || e.Suspected > 0 {
		if explained, err = explainedOffsets(ctx, w); err != nil {
			return before.Expiry, err
		}
		s.Pending = geo.Minus(s.Pending, explained)
	}
	if lostPending && here.Life == before.Life {
		if err := verifySample(ctx, w, g.Name, &s); err != nil {
			return before.Expiry, err
		}
	}
	e = m.report(w, g, before.Part, m.observe(e, s, explained), due)
	if e != before.Expiry || e.Version == 0 {
		e.Version++
	}
	return e, nil
}

// isDue reports whether the suspected messages have waited long enough for the record of a purge or a deletion.
func (m *expiryMonitor) isDue(ctx context.Context, w *logWorker) bool {
	switch waited := time.Since(m.suspectedAt); {
	case m.suspectedAt.IsZero() || waited <= purgeGrace:
		return false
	case waited > maxPurgeGrace || slices.Contains(w.coord.Regions.Silent(), w.ID.Origin):
		return true
	}
	return w.deletions.areComplete(ctx, w.Log, w.held)
}

// deletionCheck shares the result of mayLackDeletions among the groups of a log, because its query blocks their worker.
type deletionCheck struct {
	complete bool // valid for one round
	retryAt  time.Time
}

func (c *deletionCheck) areComplete(ctx context.Context, log *logs.Log, held logs.Stored) bool {
	if c.complete || time.Now().Before(c.retryAt) {
		return c.complete
	}
	c.complete = !mayLackDeletions(ctx, log, held)
	if !c.complete {
		c.retryAt = time.Now().Add(purgeGrace)
	}
	return c.complete
}

// offsetsSince returns the log's offsets as of a time that is not before acked. Without a consumer, acked is empty, and the
// worker's offsets may be older than the group, which would then count the messages that expired before its creation.
func offsetsSince(ctx context.Context, w *logWorker, hasConsumer bool, acked *consumers.Acked) (geo.Range, error) {
	if hasConsumer && w.log.known {
		return geo.Range{First: max(acked.Stored.First, w.log.offsets.First), Last: max(acked.Stored.Last, w.log.offsets.Last)}, nil
	}
	extent, err := w.held.Extent(ctx)
	return geo.Range{First: extent.First, Last: extent.Last}, err
}

// searcher finds the messages of a filtered group.
type searcher interface {
	Matching(topics geo.Topics, r geo.Range, limit int) (part.Matches, error)
}

// track updates the matching offsets among pending, and returns their first range within ahead.
//
// The other groups of the log wait meanwhile, so a long backlog is searched in several rounds. That is still much faster than
// retention can remove new messages.
func (m *expiryMonitor) track(log searcher, topics geo.Topics, ahead geo.Range, inFlight []geo.Offset, pending geo.Ranges) (next geo.Range, err error) {
	m.reached = geo.Common(pending, geo.Union(m.reached, m.upcoming.takeBefore(ahead.First), geo.RangesOf(inFlight)))
	search := geo.Range{First: max(ahead.First, m.scanned+1), Last: ahead.Last}
	if capacity := lookahead - int(m.upcoming.len); capacity > 0 && search.Len() > 0 {
		found, err := log.Matching(topics, search, capacity)
		if err != nil {
			return next, err
		}
		m.upcoming.push(found.Offsets)
		m.scanned = found.Through
	}
	if undelivered := geo.Union(m.reached, m.upcoming.firstAmong(pending)).Intersect(ahead); len(undelivered) > 0 {
		next = undelivered[0]
	}
	return next, nil
}

// offsetQueue is a set of offsets to which higher ones are added, and from which the lowest are taken. The zero value is empty.
type offsetQueue struct {
	ranges geo.Ranges // modified in place
	len    uint64
}

func (q *offsetQueue) push(offsets geo.Ranges) {
	q.len += offsets.Len()
	if n := len(q.ranges); n > 0 && len(offsets) > 0 && q.ranges[n-1].Last+1 == offsets[0].First {
		q.ranges[n-1].Last = offsets[0].Last
		offsets = offsets[1:]
	}
	q.ranges = append(q.ranges, offsets...)
}

func (q *offsetQueue) takeBefore(end geo.Offset) geo.Ranges {
	taken := q.ranges.Intersect(geo.Range{First: 1, Last: end - 1})
	q.len -= taken.Len()
	q.ranges = q.ranges[q.ranges.Search(end):]
	if len(q.ranges) == 0 {
		q.ranges = nil
		return taken
	}
	q.ranges[0].First = max(q.ranges[0].First, end)
	return taken
}

// firstAmong returns the first range that the queue shares with a set, or none.
func (q *offsetQueue) firstAmong(set geo.Ranges) geo.Ranges {
	for _, r := range q.ranges {
		if shared := set.Intersect(r); len(shared) > 0 {
			return shared[:1]
		}
	}
	return nil
}

// explainedOffsets returns the offsets that have a recorded reason for having no message.
func explainedOffsets(ctx context.Context, w *logWorker) (geo.Ranges, error) {
	extent, err := w.held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	explained, err := w.held.Explained(ctx, extent.Epochs)
	return explained.Add(geo.Range{First: 1, Last: w.coord.purgedThrough(w.ID)}), err
}

// mayLackDeletions reports whether a replica may have yet to receive the records of deletions. It follows its origin's first offset
// while those are still queued, for any length of time.
func mayLackDeletions(ctx context.Context, log *logs.Log, held logs.Stored) bool {
	if log.IsOwn() || log.NoOrigin() {
		return false
	}
	ctx, cancel := wan.WithTimeout(ctx, logs.QueryTimeout, log.Querier, log.ID.Origin)
	defer cancel()
	origin, _, err := mirror.QueryHolder(ctx, log.Querier, log.ID.Origin, log.ID, log.Region)
	if err != nil || origin.Problem != "" {
		return true
	}
	recorded, err := held.Store.Records.Deletions.Last(ctx, log.ID)
	return err != nil || recorded < origin.Deletions
}

// observe returns e updated with a sample, and without the suspected messages whose removal has been explained since.
func (m *expiryMonitor) observe(e group.Expiry, s group.Sample, explained geo.Ranges) group.Expiry {
	m.suspects = geo.Minus(m.suspects, explained)
	e = e.Narrow(m.suspects)
	next := e.Observe(s)
	if next.Suspected > e.Suspected {
		m.suspects = geo.Union(m.suspects, s.Pending.Intersect(geo.Range{First: e.Checked + 1, Last: s.Removed}))
	}
	return next
}

// verifySample keeps the messages that were delivered after s was taken from counting as lost.
func verifySample(ctx context.Context, w *logWorker, name string, s *group.Sample) error {
	if s.Removed <= s.Delivered {
		return nil
	}
	c, err := w.held.Consumer(ctx, name)
	if c.Deliveries > s.Deliveries {
		s.Removed = s.Delivered
	}
	return err
}

// report confirms a suspected loss if that is due, and records an event about it.
func (m *expiryMonitor) report(w *logWorker, g *group.Definition, part group.Part, e group.Expiry, due bool) group.Expiry {
	accepted := g.Start(part).AcceptedLoss
	e.Lost = max(e.Lost, accepted) // a failover may have dropped the latest count
	switch {
	case e.Suspected == 0:
	case m.suspectedAt.IsZero():
		m.suspectedAt = time.Now()
	case due:
		e = e.Confirm()
	}
	if e.Suspected == 0 {
		m.suspects = nil
		m.suspectedAt = time.Time{}
	}
	if e.Lost > max(accepted, m.reported) && (m.reported <= accepted || time.Since(m.reportedAt) > lossEventInterval) {
		m.reported, m.reportedAt = e.Lost, time.Now()
		w.warn(control.GroupExpired, g.Name, lossText(g.Name, part, e.Lost-accepted))
	}
	return e
}

func lossText(name string, part group.Part, lost uint64) string {
	return fmt.Sprintf("retention removed at least %s of %s before group %s acknowledged them; add members or raise the retention, then clear this report: geomq group accept-loss %s",
		geo.Entries(lost), part, name, name)
}

// unacceptedLoss returns the number of expired messages that no operator has accepted yet.
func unacceptedLoss(g *group.Definition, s Share) uint64 {
	start := g.Start(s.Part)
	if s.Life != start.Life {
		return 0
	}
	return s.Expiry.Lost - min(s.Expiry.Lost, start.AcceptedLoss)
}

// AcceptGroupLoss handles an api.AcceptGroupLossRequest.
func (o Operations) AcceptGroupLoss(ctx context.Context, op api.AcceptGroupLossRequest, report api.Report) (api.Outcome, error) {
	if err := o.PrepareToDefine(ctx); err != nil {
		return api.Outcome{}, err
	}
	known, err := o.lookupGroup(op.Name)
	if err != nil {
		return api.Outcome{}, err
	}
	g := *known
	g.Starts = map[group.Part]group.Start{}
	maps.Copy(g.Starts, known.Starts)
	var total uint64
	for _, s := range o.shares(g.Name) {
		if lost := unacceptedLoss(known, s); lost > 0 {
			start := known.Start(s.Part)
			start.AcceptedLoss += lost
			g.Starts[s.Part] = start
			total += lost
		}
	}
	if total == 0 {
		return api.Outcome{Text: fmt.Sprintf("group %s has no loss to accept", g.Name)}, nil
	}
	verb := "is"
	if op.DryRun {
		verb = "would be"
	}
	outcome := api.Outcome{Entries: total, Text: fmt.Sprintf("the loss of at least %s of group %s %s accepted", geo.Entries(total), g.Name, verb)}
	return outcome, o.record(ctx, lifecycle.NewSteps(report, op.DryRun), known, &g, outcome.Text)
}
