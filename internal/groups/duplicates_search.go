package groups

import (
	"context"
	"slices"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/logs"
)

const (
	// maxCandidates limits the entries for which duplicates are searched.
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

// duplicateSource is another origin's log that the group consumes.
type duplicateSource struct {
	Held   logs.Stored
	Done   geo.Ranges // processed offsets
	Extent geo.Extent
}

// findDuplicates returns the entries of log whose message was processed at a peer. It ignores the offsets in done, and those up
// to again, which are being replayed on purpose. complete is false if the search timed out.
func findDuplicates(ctx context.Context, log logs.Stored, topics geo.Topics, peers []duplicateSource, done geo.Ranges, again geo.Offset) (found geo.Ranges, complete bool, err error) {
	if len(peers) == 0 {
		return nil, true, nil
	}
	s, began := search{log: log, topics: topics, peers: peers}, time.Now()
	err = s.until(ctx, began.Add(searchTimeout), func(ctx context.Context) error { return s.collect(ctx, done, again) })
	for _, span := range spans(s.times) {
		if err == nil && !s.copies.Done() {
			err = s.until(ctx, began.Add(span.timeout), func(ctx context.Context) error { return s.scan(ctx, span) })
		}
	}
	return s.found, !s.timedOut, err
}

// search is the state of one findDuplicates call.
type search struct {
	log      logs.Stored
	topics   geo.Topics
	peers    []duplicateSource
	timedOut bool

	copies dedupe.Copies
	times  []time.Time // candidate timestamps
	found  geo.Ranges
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

// scan compares the entries that the peers processed in a time span.
func (s *search) scan(ctx context.Context, in span) error {
	for i := range s.peers {
		if err := s.peers[i].between(ctx, in, s.match); err != nil {
			return err
		}
	}
	return nil
}

// collect gathers the unprocessed entries as candidates.
func (s *search) collect(ctx context.Context, done geo.Ranges, again geo.Offset) error {
	extent, err := s.log.Extent(ctx)
	if err != nil {
		return err
	}
	looked := 0
	for _, r := range coalesce(done.Without(geo.Range{First: max(extent.First, again+1), Last: extent.Last})) {
		for e, err := range logs.Entries(ctx, s.log, r) {
			if err != nil {
				return err
			}
			if looked++; looked > maxCandidates {
				return nil
			}
			if !done.Contains(e.Offset) && s.topics.Matches(string(e.Subject)) && s.copies.Want(e) {
				s.times = append(s.times, e.When())
			}
		}
	}
	return nil
}

// match compares a peer's processed entry with the candidates.
func (s *search) match(e *entry.Entry) (more bool) {
	for _, o := range s.copies.Find(e) {
		s.found = s.found.Add(geo.Range{First: o, Last: o})
	}
	return !s.copies.Done()
}

// between calls match for the processed entries in a span until it returns false.
func (d *duplicateSource) between(ctx context.Context, s span, match func(*entry.Entry) bool) error {
	first, err := logs.Before(ctx, d.Held, d.Extent, s.from)
	if err != nil {
		return err
	}
	for _, r := range coalesce(d.Done.Intersect(geo.Range{First: first + 1, Last: d.Extent.Last})) {
		for e, err := range logs.Entries(ctx, d.Held, r) {
			if err != nil {
				return err
			}
			if e.When().After(s.to) || d.Done.Contains(e.Offset) && !match(e) {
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
// rescan the narrower ones, which is cheap.
func spans(times []time.Time) (all []span) {
	slices.SortFunc(times, time.Time.Compare)
	timeout := searchTimeout
	for _, reach := range windows {
		near := around(times, reach, timeout)
		slices.Reverse(near)
		all, timeout = append(all, near...), farTimeout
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
