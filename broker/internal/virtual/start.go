package virtual

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/internal/jsapi"
	"geomq/geo"
)

// A position is the offset of each part after which a consumer continues. A part that it lacks starts at the beginning.
type position map[geo.CommitLog]geo.Offset

// sequence returns the stream sequence of a position: the sum of its offsets.
func (p position) sequence() (sum uint64) {
	for _, offset := range p {
		sum += uint64(offset)
	}
	return sum
}

// moment returns the Moment that is exactly at p.
func (p position) moment() geo.Moment {
	m := geo.Moment{Floors: map[string]geo.Floor{}}
	for part, offset := range p {
		m.Floors[part.Stream()] = geo.Floor{Offset: offset}
	}
	return m
}

// requestedStart returns the moment at which a consumer's deliver policy begins.
func (s *partReader) requestedStart(ctx context.Context, stream *Stream, parts []geo.CommitLog, cfg *server.ConsumerConfig, topics geo.Topics) (geo.Moment, error) {
	switch cfg.DeliverPolicy {
	case server.DeliverNew:
		return s.cfg.Catalog.Now(ctx, stream.Log), nil
	case server.DeliverByStartTime:
		older, err := s.beforeTime(ctx, parts, *cfg.OptStartTime) // JetStream's search reads only one block
		if err != nil {
			return geo.Moment{}, err
		}
		return s.cfg.Catalog.At(ctx, stream.Log, *cfg.OptStartTime, older)
	case server.DeliverLast:
		p, err := s.beforeLast(ctx, parts, topics)
		return p.moment(), err
	case server.DeliverByStartSequence:
		if len(parts) == 1 {
			return position{parts[0]: geo.Offset(cfg.OptStartSeq - 1)}.moment(), nil
		}
		if cfg.OptStartSeq > 1 {
			return geo.Moment{}, refused("%s merges %d streams, so a sequence does not identify a message; start at a time, or consume one stream, such as %s",
				stream.Name, len(parts), parts[0])
		}
	}
	return geo.Moment{}, nil
}

// startsByTime reports whether the deliver policy names a point in time.
func startsByTime(cfg *server.ConsumerConfig) bool {
	return cfg.DeliverPolicy == server.DeliverNew || cfg.DeliverPolicy == server.DeliverByStartTime
}

// start is the point in time before which an ephemeral consumer delivers nothing. The consumers that continue an ordered
// consumer share it. It is separate from a cursor's position, because it may be beyond the end of a replica, and a
// sequence that counted messages which this region is missing would make conservativeStart skip others.
type start struct {
	requested time.Time

	mu      sync.Mutex // guards the following fields
	moment  geo.Moment
	savedAt time.Time // of the bookmark
}

func newStart(m geo.Moment) *start {
	if m.Floors == nil {
		m.Floors = map[string]geo.Floor{}
	}
	return &start{requested: time.Now(), moment: m}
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
	return time.Since(st.requested) > bookmarkDelay && time.Since(st.savedAt) > bookmarkInterval
}

// save returns a copy of the moment for a bookmark.
func (st *start) save() geo.Moment {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.savedAt = time.Now()
	return geo.Moment{Floors: maps.Clone(st.moment.Floors), Since: st.moment.Since}
}

// ends returns the position after the newest message of each part.
func (s *partReader) ends(ctx context.Context, parts []geo.CommitLog) (position, error) {
	ends := position{}
	for _, part := range parts {
		info, err := s.cfg.API.Current(ctx, part.Stream())
		if err == nil {
			ends[part] = geo.Offset(info.State.LastSeq)
		} else if !jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
			return nil, err
		}
	}
	return ends, nil
}

// beforeLast returns the position before the newest matching message.
func (s *partReader) beforeLast(ctx context.Context, parts []geo.CommitLog, topics geo.Topics) (position, error) {
	p, err := s.ends(ctx, parts)
	if err != nil {
		return nil, err
	}
	var requests []server.JSApiMsgGetRequest
	for _, topic := range topics {
		requests = append(requests, server.JSApiMsgGetRequest{LastFor: string(topic), NoHeaders: true})
	}
	m, i, err := s.newest(ctx, parts, requests...)
	if m != nil {
		p[parts[i]] = min(p[parts[i]], geo.Offset(m.Sequence-1))
	}
	return p, err
}

// beforeTime returns the position before the first message that each origin stored at t or later.
func (s *partReader) beforeTime(ctx context.Context, parts []geo.CommitLog, t time.Time) (position, error) {
	p, err := s.ends(ctx, parts)
	for part, end := range p {
		m, err := s.message(ctx, part, server.JSApiMsgGetRequest{StartTime: &t, NextFor: ">", NoHeaders: true})
		if err != nil {
			return nil, err
		}
		if m != nil {
			p[part] = min(end, geo.Offset(m.Sequence-1))
		}
	}
	return p, err
}

// resumeOverlap covers replication lag and clock skew when a consumer resumes whose exact position is unknown.
const resumeOverlap = 30 * time.Second

// conservativeStart returns a position that is not after any position with that sequence, so that resuming there skips nothing.
//
// If the parts end at a total of n offsets beyond the sequence, the consumer is at most n offsets behind on each. That
// bound is too low if the consumer has received messages that this region lacks, as from a region that has just
// failed. Messages are merged by time, so it has then also received what the other parts stored well before those.
func (s *partReader) conservativeStart(ctx context.Context, parts []geo.CommitLog, sequence uint64) (position, error) {
	complete, silent := time.Now(), s.cfg.Catalog.Silent() // this region has all messages until then
	for _, part := range parts {
		info, err := s.cfg.API.Current(ctx, part.Stream())
		if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
			return position{}, nil // its share of the sequence is unknown
		}
		if err != nil {
			return nil, err
		}
		if last := info.State.LastTime; slices.Contains(silent, part.Origin) && info.State.LastSeq > 0 && last.Before(complete) {
			complete = last
		}
	}
	recent, err := s.beforeTime(ctx, parts, complete.Add(-resumeOverlap))
	if err != nil {
		return nil, err
	}
	p, err := s.ends(ctx, parts)
	behind := geo.Offset(p.sequence() - min(sequence, p.sequence()))
	for part, end := range p {
		p[part] = min(end-min(behind, end), recent[part])
	}
	return p, err
}
