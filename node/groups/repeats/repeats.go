// Package repeats finds what a consumer group need not work on twice. What a producer sent again in
// another region stands in two origins' logs, under one key.
package repeats

import (
	"context"
	"slices"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/node/logs"
)

const (
	// copiesAtOnce bounds of how many entries copies are looked for.
	copiesAtOnce = 20_000
	// nearby are offsets that are read along rather than left out.
	nearby = 1000
	// searchPatience bounds one search, since members wait meanwhile. Beyond the first of
	// reaches nothing is read any more when farPatience is over.
	searchPatience = 5 * time.Second
	farPatience    = 2 * time.Second
)

// reaches are how far apart the copies of a message may have been stored, by the clocks of
// their origins. Producers that lose a region publish again within seconds: those copies
// are looked for first, since there may be no time for minutes of everybody's messages.
var reaches = []time.Duration{10 * time.Second, time.Minute, 10 * time.Minute}

// Peer is the log of another origin on which the group works, too.
type Peer struct {
	Held   logs.Stored
	Done   geo.Ranges // what was worked on
	Extent geo.Extent
}

// Find tells which entries of log have a message that was worked on at a peer. It looks at what is
// neither done nor wanted again up to an offset. whole is false where there was too little time.
func Find(ctx context.Context, log logs.Stored, topics geo.Topics, peers []Peer, done geo.Ranges, again geo.Offset) (found geo.Ranges, whole bool, err error) {
	if len(peers) == 0 {
		return nil, true, nil
	}
	s, began := search{log: log, topics: topics, peers: peers}, time.Now()
	err = s.until(ctx, began.Add(searchPatience), func(ctx context.Context) error { return s.want(ctx, done, again) })
	for _, span := range spans(s.times) {
		if err == nil && !s.copies.Done() {
			err = s.until(ctx, began.Add(span.patience), func(ctx context.Context) error { return s.look(ctx, span) })
		}
	}
	return s.found, !s.broken, err
}

// search is one call of Find.
type search struct {
	log    logs.Stored
	topics geo.Topics
	peers  []Peer
	broken bool // there was too little time

	copies dedupe.Copies
	times  []time.Time // of what is wanted
	found  geo.Ranges
}

// until works until a moment. That there was too little time is no error.
func (s *search) until(ctx context.Context, moment time.Time, work func(context.Context) error) error {
	short, cancel := context.WithDeadline(ctx, moment)
	defer cancel()
	err := work(short)
	if err != nil && short.Err() != nil && ctx.Err() == nil {
		s.broken, err = true, nil
	}
	return err
}

// look compares what was worked on in a stretch of time.
func (s *search) look(ctx context.Context, in span) error {
	for i := range s.peers {
		if err := s.peers[i].between(ctx, in, s.take); err != nil {
			return err
		}
	}
	return nil
}

// want takes in the entries that are not done.
func (s *search) want(ctx context.Context, done geo.Ranges, again geo.Offset) error {
	extent, err := s.log.Extent(ctx)
	if err != nil {
		return err
	}
	looked := 0
	for _, r := range joined(done.Without(geo.Range{First: max(extent.First, again+1), Last: extent.Last})) {
		for e, err := range logs.Entries(ctx, s.log, r) {
			if err != nil {
				return err
			}
			if looked++; looked > copiesAtOnce {
				return nil
			}
			if !done.Contains(e.Offset) && s.topics.Matches(string(e.Subject)) && s.copies.Want(e) {
				s.times = append(s.times, e.When())
			}
		}
	}
	return nil
}

// take compares an entry that was worked on in another log.
func (s *search) take(e *entry.Entry) (more bool) {
	for _, o := range s.copies.Find(e) {
		s.found = s.found.Add(geo.Range{First: o, Last: o})
	}
	return !s.copies.Done()
}

// between hands over what was worked on of a time until no more is wanted.
func (p *Peer) between(ctx context.Context, s span, take func(*entry.Entry) bool) error {
	first, err := logs.Before(ctx, p.Held, p.Extent, s.from)
	if err != nil {
		return err
	}
	for _, r := range joined(p.Done.Intersect(geo.Range{First: first + 1, Last: p.Extent.Last})) {
		for e, err := range logs.Entries(ctx, p.Held, r) {
			if err != nil {
				return err
			}
			if e.When().After(s.to) || p.Done.Contains(e.Offset) && !take(e) {
				return nil
			}
		}
	}
	return nil
}

// joined reads stretches that lie close to each other in one go.
func joined(stretches geo.Ranges) (few geo.Ranges) {
	for _, r := range stretches {
		if at := len(few) - 1; at >= 0 && r.First-few[at].Last <= nearby {
			few[at].Last = r.Last
			continue
		}
		few = append(few, r)
	}
	return few
}

// span is a stretch of time, and for how long after a search began it is looked at.
type span struct {
	from, to time.Time
	patience time.Duration
}

// spans are the times in which copies of entries of these times may have been stored, the
// likeliest first. What is near is looked at again with what is further away: that is
// little.
func spans(times []time.Time) (all []span) {
	slices.SortFunc(times, time.Time.Compare)
	patience := searchPatience
	for _, reach := range reaches {
		near := around(times, reach, patience)
		slices.Reverse(near)
		all, patience = append(all, near...), farPatience
	}
	return all
}

// around are the stretches that lie no further than reach from ascending times.
func around(times []time.Time, reach, patience time.Duration) (all []span) {
	for _, t := range times {
		from, to := t.Add(-reach), t.Add(reach)
		if at := len(all) - 1; at >= 0 && !from.After(all[at].to) {
			all[at].to = to
			continue
		}
		all = append(all, span{from, to, patience})
	}
	return all
}
