package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/node/groups/positions"
	"geomq/node/logs"
)

// What a producer sent again in another region stands in two origins' logs, under one key.
// Before a group's members get the entries of a log that was taken over, has come home, or
// grows again after its origin was lost, those whose message the group has finished in
// another origin's log count as done. What is only under way there is not finished.

const (
	// copiesAtOnce bounds of how many entries copies are looked for.
	copiesAtOnce = 20_000
	// nearby are offsets that are read along rather than left out.
	nearby = 1000
	// searchPatience bounds one search, since members wait meanwhile. Beyond the first of
	// reaches nothing is read any more when farPatience is over.
	searchPatience = 5 * time.Second
	farPatience    = 2 * time.Second
	// levelPatience is how long this region's copies of the other logs may take to come as
	// far as what is known to be done there.
	levelPatience = 10 * time.Second
)

// reaches are how far apart the copies of a message may have been stored, by the clocks of
// their origins. Producers that lose a region publish again within seconds: those copies
// are looked for first, since there may be no time for minutes of everybody's messages.
var reaches = []time.Duration{10 * time.Second, time.Minute, 10 * time.Minute}

// peer is the log of another origin on which the group works, too.
type peer struct {
	held  logs.Stored
	done  geo.Ranges // what was worked on
	whole geo.Extent
}

// leaveOut adds to p what the group has finished elsewhere and tells whether there was any.
// ready is false while that can't be told yet.
func (w *work) leaveOut(ctx context.Context, g *group.Definition, state *consumer, p *group.Progress) (found, ready bool, err error) {
	if g.Scope != group.Once {
		return false, true, nil
	}
	if state.searched.IsZero() {
		state.searched = time.Now()
	}
	peers, level, err := w.peers(ctx, g)
	if err != nil || !level && time.Since(state.searched) < levelPatience {
		return false, false, err
	}
	state.searched = time.Time{}
	s := search{log: w.held, topic: g.Topic, peers: peers}
	repeats, err := s.run(ctx, geo.Ranges(p.Done), g.Start(g.PartOf(w.ID, w.keeper.Config.Region)).Again)
	if err != nil {
		return false, false, fmt.Errorf("look for what is done in the logs of other regions: %w", err)
	}
	if s.broken {
		w.Logger.Warn("there was too little time to look for all that a consumer group has done in the logs of other regions: some of it may be worked on again", "group", g.Name)
	}
	if len(repeats) == 0 {
		return false, true, nil
	}
	p.Done = p.Done.Union(group.Position(repeats))
	p.Repeats += repeats.Len()
	text := fmt.Sprintf("group %s leaves out %s of %s: it has worked on the same messages in the logs of other regions", g.Name, geo.Entries(repeats.Len()), w.ID)
	w.Logger.Info(text, "first", repeats[0].First, "last", repeats[len(repeats)-1].Last)
	w.Record(control.Record{
		Kind: control.GroupRepeats, Key: w.Key(control.GroupRepeats) + "/" + g.Name, Log: w.ID.Stream(), Text: text,
	})
	return true, true, nil
}

// peers are the other origins' logs with what the group has worked on there. level is false
// while this region lacks some of that.
func (w *work) peers(ctx context.Context, g *group.Definition) (peers []peer, level bool, err error) {
	k := w.keeper
	level = true
	for _, d := range k.logsOf(g) {
		if d.ID.Log != w.ID.Log || d.ID.Origin == w.ID.Origin {
			continue
		}
		part := g.PartOf(d.ID, k.Config.Region)
		start := g.Start(part)
		known := k.Positions.Share(positions.Key{Group: g.Name, Part: part}, start, d.ID.Origin).Done
		worked := geo.Ranges(known).Intersect(geo.Range{First: start.Floor + 1, Last: known.Last()})
		if len(worked) == 0 {
			continue
		}
		held, err := d.Lookup(ctx)
		if errors.Is(err, broker.ErrNoLog) {
			level = false
			continue
		}
		var extent geo.Extent
		if err == nil {
			extent, err = held.Extent(ctx)
		}
		if err != nil {
			return nil, false, err
		}
		level = level && extent.Last >= known.Last()
		peers = append(peers, peer{held, worked, extent})
	}
	return peers, level, nil
}

// search looks for entries of a log whose message was worked on in the logs of peers.
type search struct {
	log    logs.Stored
	topic  geo.Topic
	peers  []peer
	broken bool // there was too little time

	copies dedupe.Copies
	times  []time.Time // of what is wanted
	found  geo.Ranges
}

// run looks at what is neither done nor wanted again up to an offset.
func (s *search) run(ctx context.Context, done geo.Ranges, again geo.Offset) (geo.Ranges, error) {
	if len(s.peers) == 0 {
		return nil, nil
	}
	began := time.Now()
	err := s.until(ctx, began.Add(searchPatience), func(ctx context.Context) error { return s.want(ctx, done, again) })
	for _, span := range spans(s.times) {
		if err == nil && !s.copies.Done() {
			err = s.until(ctx, began.Add(span.patience), func(ctx context.Context) error { return s.look(ctx, span) })
		}
	}
	return s.found, err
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
			if !done.Contains(e.Offset) && s.topic.Matches(string(e.Subject)) && s.copies.Want(e) {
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
func (p *peer) between(ctx context.Context, s span, take func(*entry.Entry) bool) error {
	first, err := logs.Before(ctx, p.held, p.whole, s.from)
	if err != nil {
		return err
	}
	for _, r := range joined(p.done.Intersect(geo.Range{First: first + 1, Last: p.whole.Last})) {
		for e, err := range logs.Entries(ctx, p.held, r) {
			if err != nil {
				return err
			}
			if e.When().After(s.to) || p.done.Contains(e.Offset) && !take(e) {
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
