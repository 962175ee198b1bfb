package virtual

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"sync"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/consume/partapi"
	"geomq/broker/consume/sequence"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// orderStore implements sequence.Store for one log. Every live message waits for it, so a follower does not ask the leader
// for the end of this region's order log. It relies on its own copy and its last append, until an append conflicts.
type orderStore struct {
	parts *partReader
	state Sequences
	log   geo.LogName

	mu sync.Mutex // guards the following fields
	// leaderLast is the last offset that the leader has confirmed, or 0 if it has to be asked.
	leaderLast geo.Offset
	appended   sequence.Record // the last record that this broker has appended
}

func (s *orderStore) Regions() []geo.Region                    { return s.state.Regions() }
func (s *orderStore) Segments(r geo.Region) []sequence.Segment { return s.state.Segments(s.log, r) }
func (s *orderStore) AwaitOpen(ctx context.Context) error      { return s.state.AwaitOpen(ctx, s.log) }

func (s *orderStore) RefreshSegments(ctx context.Context) error {
	return s.state.RefreshSegments(ctx, s.log)
}

func (s *orderStore) AddSegment(ctx context.Context, segment sequence.Segment) error {
	return s.state.AddSegment(ctx, s.log, segment)
}

func (s *orderStore) orderLog(region geo.Region) geo.CommitLog {
	return geo.CommitLog{Log: s.log.OrderLog(), Queue: geo.SoleQueue, Origin: region}
}

func (s *orderStore) Extent(ctx context.Context, region geo.Region) (geo.Range, error) {
	if len(s.Segments(region)) == 0 {
		return geo.Range{}, nil // saves a request for each stream info of a log without readers
	}
	id := s.orderLog(region)
	if region != s.state.Region() || s.parts.api.Standalone {
		return s.parts.extent(ctx, id)
	}
	if local, confirmed := s.parts.copyOf(id), s.confirmed(); local.store != nil && confirmed > 0 {
		return geo.Range{First: local.oldest, Last: max(local.last, confirmed)}, nil
	}
	extent, err := s.parts.extent(ctx, id)
	s.confirm(extent.Last, sequence.Record{})
	return extent, err
}

func (s *orderStore) confirmed() geo.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.leaderLast
}

func (s *orderStore) confirm(last geo.Offset, appended sequence.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.leaderLast = last
	s.appended = appended
}

func (s *orderStore) lastAppended() sequence.Record {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.appended
}

func (s *orderStore) Record(ctx context.Context, region geo.Region, from geo.Offset) (sequence.Record, bool, error) {
	id := s.orderLog(region)
	local := s.parts.copyOf(id)
	if r := s.lastAppended(); region == s.state.Region() && from > local.last && r.Offset == from {
		return r, true, nil
	}
	e, _, err := local.first(ctx, partapi.Search{After: from - 1, Form: part.Canonical})
	if err != nil || e == nil {
		return sequence.Record{}, false, err
	}
	record, err := sequence.DecodeRecord(s.log, e.Offset, e.Body)
	if err != nil {
		return sequence.Record{}, false, fmt.Errorf("offset %d of %s: %w", e.Offset, id, err)
	}
	return record, true, nil
}

func (s *orderStore) Append(ctx context.Context, r sequence.Record) error {
	ctx, cancel := context.WithTimeout(ctx, partTimeout)
	defer cancel()
	m := nats.NewMsg(s.log.OrderSubject())
	m.Header.Set(server.JSExpectedLastSeq, strconv.FormatUint(uint64(r.Offset-1), 10))
	m.Data = r.Encode()
	reply, err := s.parts.api.Conn.RequestMsgWithContext(ctx, m)
	var ack server.JSPubAckResponse
	if err == nil {
		err = json.Unmarshal(reply.Data, &ack)
	}
	if err == nil {
		err = ack.ToError()
	}
	if err == nil {
		s.confirm(r.Offset, r)
		return nil
	}
	s.confirm(0, sequence.Record{})
	switch {
	case jsapi.HasCode(err, uint16(server.JSStreamWrongLastSequenceErrF)), jsapi.HasCode(err, uint16(server.JSStreamWrongLastSequenceConstantErr)):
		return sequence.ErrConflict
	case errors.Is(err, nats.ErrNoResponders):
		return fmt.Errorf("%s is not accepting records; see geomq status", s.orderLog(s.state.Region()))
	}
	return fmt.Errorf("write %s: %v", s.orderLog(s.state.Region()), err) // not wrapped: the code would mislead the client
}
