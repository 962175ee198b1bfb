package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
)

// RocketMQ's broker starts a new group at the beginning of a queue if the queue's first message has not expired and is
// likely to be in memory, even if the consumer asks for the last offset. Applications rely on that when a producer is
// deployed before its consumer. These limits stand for RocketMQ's default retention and for its memory.
const (
	newTopicAge   = 72 * time.Hour
	newTopicBytes = 1 << 30
)

// unusedOffsets is how many offsets may precede the first message of a queue although none has expired. Each change of
// a log's queues skips one.
const unusedOffsets = 16

// isNewTopic reports whether a default consumer of a queue starts at the topic's first message.
func (s *session) isNewTopic(ctx context.Context, key queueKey) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	node := s.server.cfg.Node
	t, err := lookupTopic(node, key.topic)
	if err != nil {
		return false, err
	}
	log, filter := t.source(key.id)
	var unknown error
	for _, origin := range node.Config().Regions {
		var spread geo.Spread
		if !t.isDeadLetters() {
			spread = node.Spread(t.log, origin)
		}
		for _, id := range spread.CommitLogs(log, origin) {
			isNew, err := s.isNewIn(ctx, id.Stream(), filter)
			if err != nil {
				unknown = fmt.Errorf("cannot find the first message of topic %s in %s: %w", t.name, id.Stream(), err)
			} else if !isNew {
				return false, nil
			}
		}
	}
	return unknown == nil, unknown
}

// isNewIn reports whether a stream has only recent messages that match filter, or none.
func (s *session) isNewIn(ctx context.Context, name, filter string) (bool, error) {
	stream, err := s.js.Stream(ctx, name)
	if errors.Is(err, jetstream.ErrStreamNotFound) { // the region does not have the log
		return true, nil
	}
	if err != nil {
		return false, err
	}
	first, err := stream.GetMsg(ctx, 1, jetstream.WithGetMsgSubject(filter))
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	return beginsRecently(stream.CachedInfo().State, first.Sequence, time.Since(first.Time)), nil
}

// beginsRecently reports whether a topic is new, given the offset and the age of its oldest message in a stream.
func beginsRecently(state jetstream.StreamState, offset uint64, age time.Duration) bool {
	if age > newTopicAge {
		return false
	}
	if offset > state.LastSeq { // it has just arrived
		return true
	}
	// tail is the fraction of the stream from that message on.
	tail := float64(state.LastSeq-offset+1) / float64(state.LastSeq-state.FirstSeq+1)
	// Topics share a stream, so nothing records whose messages have expired. A topic that is absent from the older half
	// has probably lost none.
	mayHaveExpired := state.FirstSeq > unusedOffsets && tail > 0.5
	return !mayHaveExpired && tail*float64(state.Bytes) <= newTopicBytes
}
