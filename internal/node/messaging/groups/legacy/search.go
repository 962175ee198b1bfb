// Package legacy finds duplicates for the groups of a cluster that has not converted its JetStream consumers to cursors. It can be
// deleted together with the broker's package of the same name.
//
// A JetStream consumer cannot check a message before its delivery. Before it starts, [Search] therefore looks for the messages that
// its group has completed in other origins' logs. It begins with copies that were stored within 10 s of each other, because producers
// retry within seconds and members wait at most 5 s for it. Groups that move together share one search.
package legacy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"geomq/broker"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/geo/states"
	"geomq/internal/node/service/logs"
)

const (
	// maxCandidates limits the entries of a group for which duplicates are searched.
	maxCandidates = 20_000
	// maxGap is the largest gap between two ranges that is read instead of skipped.
	maxGap = 1000
	// searchTimeout limits a search, during which members wait. Windows other than the first are only read until
	// farTimeout.
	searchTimeout = 5 * time.Second
	farTimeout    = 2 * time.Second
)

// windows are the possible distances in origin time between copies of a message. Producers resend within seconds of
// losing a region, so the narrowest window is searched first: there may be no time for the wider ones.
var windows = []time.Duration{10 * time.Second, time.Minute, 10 * time.Minute}

// source is another origin's log.
type source struct {
	Held   logs.Stored
	Done   geo.Ranges // offsets that any of the groups has processed
	Extent geo.Extent
}

// Query is one group's part in a search.
type Query struct {
	Life   uint64 // incarnation of the position
	Topics geo.Topics
	// Done holds the offsets that need no check: those processed, and those that are being replayed on purpose.
	Done geo.Ranges
	// Processed holds the offsets that the group has processed in other origins' logs.
	Processed map[geo.CommitLog]geo.Ranges

	Found geo.Ranges // the result
}

// wants reports whether the query still looks for a copy of the message at offset o.
func (q *Query) wants(o geo.Offset, subject []byte) bool {
	return !q.Done.Contains(o) && !q.Found.Contains(o) && q.Topics.Matches(string(subject))
}

// Search sets Found in each query. complete is false if it timed out.
func Search(ctx context.Context, log logs.Stored, queries []*Query, table states.Table) (complete bool, err error) {
	processed := map[geo.CommitLog]geo.Ranges{}
	for _, q := range queries {
		for id, offsets := range q.Processed {
			processed[id] = geo.Union(processed[id], offsets)
		}
	}
	var peers []source
	for id, offsets := range processed {
		peer := source{Done: offsets}
		peer.Held, err = log.Store.Lookup(ctx, id)
		if errors.Is(err, broker.ErrNoLog) {
			continue
		}
		if err == nil {
			peer.Extent, err = peer.Held.Extent(ctx)
		}
		if err != nil {
			return false, err
		}
		peers = append(peers, peer)
	}
	return findDuplicates(ctx, log, peers, queries, recentSince(table, time.Now()))
}

// recentSince returns the time after which an entry needs no search in the wider windows, or zero if all entries do.
//
// During a drain, the unprocessed entries are those that arrived while the group was paused. The narrowest window covers
// every copy that was stored since. Reading the ten minutes before them would pause the members for another farTimeout.
// After a failure, however, a producer may have been retrying for that long.
func recentSince(table states.Table, now time.Time) time.Time {
	for _, decision := range table {
		switch decision.State {
		case states.Suspect, states.Down, states.Returning:
			return time.Time{}
		}
	}
	return now.Add(-windows[0])
}

// findDuplicates finds, for each query, the entries of log whose message the group has processed at a peer. It reads
// the logs once for all queries. For entries that were stored after recent, it searches only the narrowest window.
// complete is false if the search timed out.
func findDuplicates(ctx context.Context, log logs.Stored, peers []source, queries []*Query, recent time.Time) (complete bool, err error) {
	if len(peers) == 0 {
		return true, nil
	}
	s, began := search{log: log, peers: peers, queries: queries}, time.Now()
	err = s.until(ctx, began.Add(searchTimeout), s.collect)
	for _, span := range spans(s.times, recent) {
		if err == nil && !s.copies.Done() {
			err = s.until(ctx, began.Add(span.timeout), func(ctx context.Context) error { return s.scan(ctx, span) })
		}
	}
	return !s.timedOut, err
}

// search is the state of one findDuplicates call.
type search struct {
	log      logs.Stored
	peers    []source
	queries  []*Query
	timedOut bool

	read    geo.Ranges   // the parts of log that have been read
	entries []geo.Offset // the entries in them
	copies  dedupe.Copies
	times   []time.Time // candidate timestamps
}

// until runs work with a deadline. A timeout is not an error.
func (s *search) until(ctx context.Context, deadline time.Time, work func(context.Context) error) error {
	short, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err := work(short)
	if err != nil && short.Err() != nil && ctx.Err() == nil {
		s.timedOut, err = true, nil
	}
	return err
}

// scan compares the entries that were processed at the peers in a time span.
func (s *search) scan(ctx context.Context, in span) error {
	for _, peer := range s.peers {
		if err := peer.between(ctx, in, func(e *entry.Entry) bool { return s.match(peer.Held.ID(), e) }); err != nil {
			return err
		}
	}
	return nil
}

// collect gathers the unprocessed entries as candidates. It begins with the group that is furthest behind, so that
// the entries already read count against the limit of the others.
func (s *search) collect(ctx context.Context) error {
	extent, err := s.log.Extent(ctx)
	if err != nil {
		return err
	}
	byFloor := func(a, b *Query) int {
		return cmp.Compare(group.Position(a.Done).Floor(), group.Position(b.Done).Floor())
	}
	for _, q := range slices.SortedFunc(slices.Values(s.queries), byFloor) {
		if err := s.collectFrom(ctx, coalesce(q.Done.Without(extent.Range()))); err != nil {
			return err
		}
	}
	return nil
}

// collectFrom reads the first maxCandidates entries in ranges, except those that have been read.
func (s *search) collectFrom(ctx context.Context, ranges geo.Ranges) error {
	left := maxCandidates
	for _, o := range s.entries {
		if ranges.Contains(o) {
			left--
		}
	}
	for _, r := range geo.Minus(ranges, s.read) {
		for e, err := range logs.Entries(ctx, s.log, r) {
			if err != nil {
				return err
			}
			left--
			if left < 0 {
				s.read = s.read.Add(geo.Range{First: r.First, Last: e.Offset - 1})
				return nil
			}
			s.entries = append(s.entries, e.Offset)
			if s.want(e) {
				s.times = append(s.times, e.When())
			}
		}
		s.read = s.read.Add(r)
	}
	return nil
}

// want makes e a candidate if any query looks for a copy of it.
func (s *search) want(e *entry.Entry) bool {
	return slices.ContainsFunc(s.queries, func(q *Query) bool { return q.wants(e.Offset, e.Subject) }) && s.copies.Want(e)
}

// match compares a peer's processed entry with the candidates.
func (s *search) match(peer geo.CommitLog, e *entry.Entry) (more bool) {
	for _, o := range s.copies.Find(e) {
		for _, q := range s.queries {
			if q.wants(o, e.Subject) && q.Processed[peer].Contains(e.Offset) {
				q.Found = q.Found.Add(geo.Range{First: o, Last: o})
			}
		}
		candidate := *e
		candidate.Offset = o
		s.want(&candidate) // another group may have processed a third copy
	}
	return !s.copies.Done()
}

// between calls match for the processed entries in a span until it returns false.
func (d *source) between(ctx context.Context, s span, match func(*entry.Entry) bool) error {
	first, err := logs.Before(ctx, d.Held, d.Extent, s.from)
	if err != nil {
		return err
	}
	for _, r := range coalesce(d.Done.Intersect(geo.Range{First: first + 1, Last: d.Extent.Last})) {
		for e, err := range logs.Entries(ctx, d.Held, r) {
			if err != nil {
				return err
			}
			if e.When().After(s.to) {
				return nil
			}
			if d.Done.Contains(e.Offset) && !match(e) {
				return nil
			}
		}
	}
	return nil
}

// coalesce merges nearby ranges, so that they are read together.
func coalesce(ranges geo.Ranges) (merged geo.Ranges) {
	for _, r := range ranges {
		if at := len(merged) - 1; at >= 0 && r.First-merged[at].Last <= maxGap {
			merged[at].Last = r.Last
			continue
		}
		merged = append(merged, r)
	}
	return merged
}

// span is a time range, and the timeout for scanning it, measured from the start of the search.
type span struct {
	from, to time.Time
	timeout  time.Duration
}

// spans returns the time ranges that may contain copies of entries with these times, most likely first. Wider windows
// rescan the narrower ones, which is cheap. They are left out for the times after recent, unless that is zero.
func spans(times []time.Time, recent time.Time) (all []span) {
	slices.SortFunc(times, time.Time.Compare)
	timeout := searchTimeout
	for _, reach := range windows {
		near := around(times, reach, timeout)
		slices.Reverse(near)
		all = append(all, near...)

		timeout = farTimeout
		if !recent.IsZero() {
			times = slices.DeleteFunc(times, recent.Before)
		}
	}
	return all
}

// around returns the merged spans within reach of the sorted times.
func around(times []time.Time, reach, timeout time.Duration) (all []span) {
	for _, t := range times {
		from, to := t.Add(-reach), t.Add(reach)
		if at := len(all) - 1; at >= 0 && !from.After(all[at].to) {
			all[at].to = to
			continue
		}
		all = append(all, span{from, to, timeout})
	}
	return all
}
