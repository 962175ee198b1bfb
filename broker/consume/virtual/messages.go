package virtual

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/gsl"

	"geomq/broker/consume/sequence"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// partCopy reads single messages of a stream. It uses this broker's copy as far as that goes, and otherwise asks the
// stream's leader. It is meant for one task, because it does not notice that the copy grows.
type partCopy struct {
	parts       *partReader
	id          geo.CommitLog
	store       server.StreamStore // nil if this broker has no copy
	first, last geo.Offset         // the offsets of store
	// leaderLast is the last offset that the leader has reported, or 0.
	leaderLast geo.Offset
}

func (r *partReader) copyOf(id geo.CommitLog) *partCopy {
	c := &partCopy{parts: r, id: id}
	store, err := r.api.LocalStore(id.Stream())
	if err != nil {
		return c
	}
	var state server.StreamState
	store.FastState(&state)
	c.store = store
	c.first = geo.Offset(state.FirstSeq)
	c.last = geo.Offset(state.LastSeq)
	return c
}

// end returns a last offset of the stream, which is current if it is less than needed.
func (c *partCopy) end(ctx context.Context, needed geo.Offset) (geo.Offset, error) {
	known := max(c.last, c.leaderLast)
	if known >= needed && (c.store != nil || known > 0) {
		return known, nil
	}
	extent, err := c.parts.extent(ctx, c.id)
	c.leaderLast = extent.Last
	return extent.Last, err
}

// next returns the first message after an offset that matches any of the topics, or nil. No topics match all messages.
func (c *partCopy) next(ctx context.Context, topics geo.Topics, after geo.Offset) (*server.StoredMsg, error) {
	if after < c.last {
		m, err := c.nextStored(topics, after)
		if m != nil || err != nil {
			return m, err
		}
		after = c.last
	}
	if c.store != nil && c.parts.api.Standalone {
		return c.nextStored(topics, after)
	}
	if len(topics) == 0 {
		topics = geo.Topics{">"}
	}
	var requests []server.JSApiMsgGetRequest
	for _, topic := range topics {
		requests = append(requests, server.JSApiMsgGetRequest{Seq: uint64(after) + 1, NextFor: string(topic)})
	}
	m, _, err := c.parts.choose(ctx, []geo.CommitLog{c.id}, hasLowerOffset, requests)
	return m, err
}

func hasLowerOffset(a, b *server.StoredMsg) bool { return a.Sequence < b.Sequence }

// nextStored is like next, but reads only this broker's copy.
func (c *partCopy) nextStored(topics geo.Topics, after geo.Offset) (*server.StoredMsg, error) {
	var found *server.StoreMsg
	var err error
	if len(topics) == 0 {
		found, _, err = c.store.LoadNextMsg(">", true, uint64(after)+1, nil)
	} else {
		found, _, err = c.store.LoadNextMsgMulti(sublistOf(topics), uint64(after)+1, nil)
	}
	if errors.Is(err, server.ErrStoreEOF) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	m := jsapi.StoredMsg(found)
	c.parts.api.Recent.Used(c.store, m.Sequence)
	return m, nil
}

func sublistOf(topics geo.Topics) *gsl.SimpleSublist {
	filters := gsl.NewSimpleSublist()
	for _, topic := range topics {
		_ = filters.Insert(string(topic), struct{}{}) // a topic is a valid subject
	}
	return filters
}

// These limit the timestamps that one extension of the order reads, from this broker's copies and by requests.
const localExactLimit, remoteExactLimit = 250_000, 2000

// logMessages implements sequence.Messages for one task.
type logMessages struct {
	copies map[geo.CommitLog]*partCopy
	// fetched are the messages that a session already has, by ascending offset.
	fetched map[geo.CommitLog][]sequence.Stamp
}

func (r *partReader) messagesOf(log geo.LogName, fetched map[geo.CommitLog][]sequence.Stamp) *logMessages {
	m := &logMessages{copies: map[geo.CommitLog]*partCopy{}, fetched: fetched}
	for _, part := range r.catalog.Parts(log) {
		m.copies[part] = r.copyOf(part)
	}
	for part := range fetched {
		if m.copies[part] == nil {
			m.copies[part] = r.copyOf(part)
		}
	}
	return m
}

// askLeaders includes the messages that this broker's copies are still missing. A follower can be far behind, and its
// older messages would otherwise be ordered after the newer ones of other parts.
func (m *logMessages) askLeaders(ctx context.Context) error {
	copies := slices.Collect(maps.Values(m.copies))
	return errors.Join(parallel(len(copies), func(i int) error {
		_, err := copies[i].end(ctx, math.MaxUint64)
		return err
	})...)
}

func (m *logMessages) Ends(ctx context.Context) (sequence.Position, error) {
	ends := sequence.Position{}
	for part, c := range m.copies {
		end, err := c.end(ctx, 0)
		if err != nil {
			return nil, err
		}
		ends.Advance(part, end)
		if fetched := m.fetched[part]; len(fetched) > 0 {
			ends.Advance(part, fetched[len(fetched)-1].Offset)
		}
	}
	return ends, nil
}

func (m *logMessages) Next(ctx context.Context, part geo.CommitLog, after geo.Offset) (sequence.Stamp, bool, error) {
	fetched := m.fetched[part]
	i, found := slices.BinarySearchFunc(fetched, after+1, func(s sequence.Stamp, offset geo.Offset) int { return cmp.Compare(s.Offset, offset) })
	if found {
		return fetched[i], true, nil
	}
	next, err := m.copies[part].next(ctx, nil, after)
	if err != nil || next == nil {
		return sequence.Stamp{}, false, err
	}
	return sequence.Stamp{Offset: geo.Offset(next.Sequence), Time: next.Time.UnixNano()}, true, nil
}

func (m *logMessages) ExactLimit() int {
	for _, c := range m.copies {
		if c.store == nil && !c.parts.api.Standalone {
			return remoteExactLimit
		}
	}
	return localExactLimit
}
