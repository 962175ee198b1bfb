package virtual

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consumers"
	"geomq/broker/jsapi"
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

// startOfGroup returns the position of a new group. It fails if a client's consumer has the group's name on any part.
func (s *Server) startOfGroup(ctx context.Context, stream *Stream, cfg *server.ConsumerConfig, topics geo.Topics) (position, error) {
	parts, err := s.readableParts(stream)
	if err != nil {
		return nil, err
	}
	short, cancel := context.WithTimeout(ctx, groupLookupTimeout)
	defer cancel()
	err = errors.Join(parallel(len(parts), func(i int) error {
		if info, err := s.backingInfo(short, parts[i].Stream(), cfg.Name); err == nil && !consumers.OfGroup(info.Config) {
			return refused("%s already has a consumer %s; use another name, or convert it: geomq group adopt %[2]s", parts[i], cfg.Name)
		}
		return nil
	})...)
	if err != nil {
		return nil, err
	}
	return s.start(ctx, stream, parts, cfg, topics)
}

// start returns the position at which a consumer's deliver policy begins.
func (s *Server) start(ctx context.Context, stream *Stream, parts []geo.CommitLog, cfg *server.ConsumerConfig, topics geo.Topics) (position, error) {
	switch cfg.DeliverPolicy {
	case server.DeliverNew:
		return s.ends(ctx, parts)
	case server.DeliverLast:
		return s.beforeLast(ctx, parts, topics)
	case server.DeliverByStartTime:
		return s.beforeTime(ctx, parts, *cfg.OptStartTime)
	case server.DeliverByStartSequence:
		if len(parts) == 1 {
			return position{parts[0]: geo.Offset(cfg.OptStartSeq - 1)}, nil
		}
		if cfg.OptStartSeq > 1 {
			return nil, refused("%s merges %d streams, so a sequence does not identify a message; start at a time, or consume one stream, such as %s",
				stream.Name, len(parts), parts[0])
		}
	}
	return position{}, nil
}

// ends returns the position after the newest message of each part.
func (s *Server) ends(ctx context.Context, parts []geo.CommitLog) (position, error) {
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
func (s *Server) beforeLast(ctx context.Context, parts []geo.CommitLog, topics geo.Topics) (position, error) {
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
func (s *Server) beforeTime(ctx context.Context, parts []geo.CommitLog, t time.Time) (position, error) {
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

// resumeOverlap is how far back a consumer resumes at least if its exact position is unknown.
const resumeOverlap = 30 * time.Second

// conservativeStart returns a position that is not after any position with that sequence, so that resuming there skips nothing.
//
// If the parts end at a total of n offsets beyond the sequence, the consumer is at most n offsets behind on each. That
// bound is too low if the consumer has received messages that this region lacks, as from a region that has just
// failed; resumeOverlap covers that case.
func (s *Server) conservativeStart(ctx context.Context, parts []geo.CommitLog, sequence uint64) (position, error) {
	recent, err := s.beforeTime(ctx, parts, time.Now().Add(-resumeOverlap))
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
