package virtual

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/sequence"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// momentAt returns the Moment that is exactly at p.
func momentAt(p sequence.Position) geo.Moment {
	m := geo.Moment{Floors: map[string]geo.Floor{}}
	for part, offset := range p {
		m.Floors[part.Stream()] = geo.Floor{Offset: offset}
	}
	return m
}

// requestedStart returns the moment at which a consumer's deliver policy begins.
func (r *partReader) requestedStart(ctx context.Context, stream *Stream, parts []geo.CommitLog, cfg *server.ConsumerConfig, topics geo.Topics) (geo.Moment, error) {
	switch cfg.DeliverPolicy {
	case server.DeliverNew:
		return r.catalog.Now(ctx, stream.Log), nil
	case server.DeliverByStartTime:
		older, err := r.beforeTime(ctx, parts, *cfg.OptStartTime)
		if err != nil {
			return geo.Moment{}, err
		}
		return r.catalog.At(ctx, stream.Log, *cfg.OptStartTime, older)
	case server.DeliverLast:
		p, err := r.beforeLast(ctx, parts, topics)
		return momentAt(p), err
	case server.DeliverByStartSequence:
		p, err := r.beforeSequence(ctx, stream, parts, cfg)
		return momentAt(p), err
	}
	return geo.Moment{}, nil
}

// beforeSequence returns the position before a consumer's start sequence.
func (r *partReader) beforeSequence(ctx context.Context, stream *Stream, parts []geo.CommitLog, cfg *server.ConsumerConfig) (sequence.Position, error) {
	first, order := cfg.OptStartSeq, r.orderOf(stream.Log)
	if first <= 1 {
		return nil, nil
	}
	if err := order.state().Load(ctx); err != nil {
		return nil, err
	}
	switch {
	case order.hasOffsets() && first < sequence.Base:
		return sequence.Position{parts[0]: geo.Offset(first - 1)}, nil
	case first >= sequence.Base:
		place, err := order.resolve(ctx, first)
		if errors.Is(err, sequence.ErrNotIssued) {
			return nil, refused("no region has issued the sequence %d for %s; start at a sequence of one of its messages, or at a time", first, stream.Name)
		}
		return place.Before, err
	case cfg.AckPolicy != server.AckNone || cfg.Durable != "":
		return nil, errNotASequence(stream, first, parts[0])
	}
	return r.beforeSum(ctx, stream, parts, first-1), nil
}

// errNotASequence refuses a number that is probably an offset in an unknown part.
func errNotASequence(stream *Stream, number uint64, example geo.CommitLog) error {
	return refused("%d does not identify a message of %s, which merges several streams. Its sequences are above 17 trillion. "+
		"For an offset, use the stream that the acknowledgement or the message names, such as %s", number, stream.Name, example)
}

// beforeSum returns a position that is not after any position with that sum of offsets. A reader cannot be further in a
// part than the part's origin, so the rest of the sum must be in the other parts.
func (r *partReader) beforeSum(ctx context.Context, stream *Stream, parts []geo.CommitLog, sum uint64) sequence.Position {
	now := r.catalog.Now(ctx, stream.Log)
	ends := sequence.Position{}
	for _, part := range parts {
		end := now.Floor(part.Stream())
		if !end.Exact() {
			return nil // its origin has not answered, so any share of the sum may be there
		}
		ends[part] = end.Offset
	}
	if sum > ends.Sum() {
		return nil // the sum counts a part that has been removed
	}
	behind := geo.Offset(ends.Sum() - sum)
	for part, end := range ends {
		ends[part] = end - min(behind, end)
	}
	return ends
}

// startsByTime reports whether the deliver policy names a point in time.
func startsByTime(cfg *server.ConsumerConfig) bool {
	return cfg.DeliverPolicy == server.DeliverNew || cfg.DeliverPolicy == server.DeliverByStartTime
}

// start is the point in time before which an ephemeral consumer delivers nothing. The consumers that continue an ordered
// consumer share it. It is separate from a cursor's position, because it may be beyond the end of a replica, and a sum
// must not count messages that the replica does not have.
type start struct {
	requested time.Time

	mu     sync.Mutex // guards the following fields
	moment geo.Moment
	saveAt time.Time // when the bookmark is due
}

func newStart(m geo.Moment) *start {
	if m.Floors == nil {
		m.Floors = map[string]geo.Floor{}
	}
	now := time.Now()
	return &start{requested: now, moment: m, saveAt: now.Add(bookmarkDelay)}
}

// floor returns the start in one part. A nil start is the beginning.
func (st *start) floor(part geo.CommitLog) geo.Floor {
	if st == nil {
		return geo.Floor{}
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.moment.Floor(part.Stream())
}

// locate is like floor, but first searches the part if its floor is not exact yet.
func (st *start) locate(ctx context.Context, catalog Catalog, part geo.CommitLog) (geo.Floor, error) {
	before := st.floor(part)
	if before.Exact() {
		return before, nil
	}
	floor, err := catalog.Locate(ctx, part, before, st.requested)
	if err != nil {
		return before, err
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.moment.Floor(part.Stream()) == before { // otherwise a predecessor has searched too
		st.moment.Floors[part.Stream()] = floor
	}
	return st.moment.Floor(part.Stream()), nil
}

// saveDue reports whether it is time to store or renew the bookmark.
func (st *start) saveDue() bool {
	if st == nil {
		return false
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	return time.Now().After(st.saveAt)
}

// saveAgainIn sets when the bookmark is due next.
func (st *start) saveAgainIn(delay time.Duration) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.saveAt = time.Now().Add(delay)
}

// current returns a copy of the moment.
func (st *start) current() geo.Moment {
	st.mu.Lock()
	defer st.mu.Unlock()
	return geo.Moment{Floors: maps.Clone(st.moment.Floors), Since: st.moment.Since}
}

// ends returns the position after the newest message of each part.
func (r *partReader) ends(ctx context.Context, parts []geo.CommitLog) (sequence.Position, error) {
	ends := sequence.Position{}
	for _, part := range parts {
		extent, err := r.extent(ctx, part)
		if err != nil {
			return nil, err
		}
		ends[part] = extent.Last
	}
	return ends, nil
}

// beforeLast returns the position before the newest matching message.
func (r *partReader) beforeLast(ctx context.Context, parts []geo.CommitLog, topics geo.Topics) (sequence.Position, error) {
	p, err := r.ends(ctx, parts)
	if err != nil {
		return nil, err
	}
	m, i, err := r.choose(ctx, parts, topics, isNewer, server.JSApiMsgGetRequest{LastFor: ">", NoHeaders: true})
	if m != nil {
		p[parts[i]] = min(p[parts[i]], geo.Offset(m.Sequence-1))
	}
	return p, err
}

// beforeTime returns the position before the first message that each origin stored at t or later.
func (r *partReader) beforeTime(ctx context.Context, parts []geo.CommitLog, t time.Time) (sequence.Position, error) {
	p, err := r.ends(ctx, parts)
	for part, end := range p {
		first, err := r.leaders.OffsetAt(ctx, part, t)
		if jsapi.IgnoreNoStream(err) != nil {
			return nil, err
		}
		p[part] = min(end, max(first, 1)-1)
	}
	return p, err
}
