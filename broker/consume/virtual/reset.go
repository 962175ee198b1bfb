package virtual

import (
	"context"
	"errors"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
)

// resetConsumer serves CONSUMER.RESET. Without a sequence the consumer returns to its ack floor.
func (s *consumerAPI) resetConsumer(ctx context.Context, r *apiRequest) (any, error) {
	var request server.JSApiConsumerResetRequest
	if err := jsapi.Decode(r.Body, &request); err != nil {
		return nil, err
	}
	t, err := s.resolveFor(ctx, r)
	old := t.group
	switch {
	case err != nil:
	case t.native != nil:
		err = forbidden("%s is a consumer of %s, which cannot be reset; convert it with geomq group adopt %[1]s", r.Consumer, t.native.Stream)
	case t.local != nil || t.owner != "":
		err = refused("the consumer %s of %s is local to a broker, and cannot be reset; create another one with a start sequence", r.Consumer, r.Stream.Name)
	case t.group != nil:
		t.group, err = s.groups.resetGroup(ctx, r, t.group, request.Seq)
	default:
		err = server.NewJSConsumerNotFoundError()
	}
	if err == errNotLeader {
		return s.groups.resetAtLeader(ctx, r, old)
	}
	if errors.Is(err, group.ErrChanged) && ctx.Err() == nil {
		return s.resetConsumer(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	response := server.JSApiConsumerResetResponse{ResetSeq: request.Seq}
	response.Type = server.JSApiConsumerResetResponseType
	if request.Seq == 0 {
		response.ResetSeq = s.groups.startSequence(&r.Stream, t.group)
	}
	response.ConsumerInfo, err = s.consumerInfo(ctx, r, t)
	return response, err
}

// resetGroup moves a group in all regions, and returns its new definition.
func (s *durables) resetGroup(ctx context.Context, r *apiRequest, g *group.Definition, sequence uint64) (*group.Definition, error) {
	if err := r.Caller.checkGroup(g); err != nil {
		return nil, err
	}
	if !s.peers.mayChangeGroups(r) {
		return nil, errNotLeader
	}
	parts, err := s.reader.readableParts(&r.Stream)
	if err != nil {
		return nil, err
	}
	unlock := s.locks.Lock(r.Caller.stored(r.Consumer))
	defer unlock()
	to := group.Rewind{Log: r.Stream.Log, Committed: sequence == 0}
	if to.Committed {
		to.Moment = s.ackFloors(ctx, parts, g)
	} else {
		to.Moment, err = s.resetTarget(ctx, &r.Stream, parts, g, sequence)
	}
	if err != nil {
		return nil, err
	}
	next, err := s.catalog.ResetGroup(ctx, g, to)
	if err != nil {
		return nil, err
	}
	s.awaitApplied(ctx, r, g, next)
	return next, nil
}

// ackFloors returns the ack floors of a group's consumers in this region, which are ahead of its recorded position. A
// consumer that does not answer is omitted, so its latest acknowledged messages are delivered again.
func (s *durables) ackFloors(ctx context.Context, parts []geo.CommitLog, g *group.Definition) geo.Moment {
	ctx, cancel := context.WithTimeout(ctx, groupLookupTimeout)
	defer cancel()
	m := geo.Moment{Floors: map[string]geo.Floor{}}
	for _, part := range parts {
		info, err := s.reader.consumers.Info(ctx, part, g.Name)
		if err == nil && cursors.LifeOf(info.Config) == startOn(g, part, parts[0].Origin).Life {
			m.Floors[part.Stream()] = geo.Floor{Offset: geo.Offset(info.AckFloor.Stream)}
		}
	}
	return m
}

// resetTarget returns the moment before a sequence. As in JetStream, a consumer cannot move before the start that its
// deliver policy names.
func (s *durables) resetTarget(
	ctx context.Context, stream *Stream, parts []geo.CommitLog, g *group.Definition, sequence uint64,
) (geo.Moment, error) {
	cfg := configOf(stream, g)
	switch cfg.DeliverPolicy {
	case server.DeliverAll, server.DeliverByStartTime:
	case server.DeliverByStartSequence:
		if sequence < cfg.OptStartSeq {
			return geo.Moment{}, invalidReset("below start seq")
		}
	default:
		return geo.Moment{}, invalidReset("not allowed")
	}
	atSequence := server.ConsumerConfig{DeliverPolicy: server.DeliverByStartSequence, OptStartSeq: sequence}
	target, err := s.reader.requestedStart(ctx, stream, parts, &atSequence, g.Filter())
	if err != nil || cfg.DeliverPolicy != server.DeliverByStartTime {
		return target, err
	}
	start, err := s.reader.requestedStart(ctx, stream, parts, &cfg, g.Filter())
	if err != nil {
		return geo.Moment{}, err
	}
	if sumOfFloors(target, parts) < sumOfFloors(start, parts) {
		return geo.Moment{}, invalidReset("below start time")
	}
	later := geo.Moment{Since: start.Since, Floors: map[string]geo.Floor{}}
	for _, part := range parts {
		floor := start.Floor(part.Stream())
		floor.Offset = max(floor.Offset, target.Floor(part.Stream()).Offset)
		later.Floors[part.Stream()] = floor
	}
	return later, nil
}

func invalidReset(reason string) error {
	return server.NewJSConsumerInvalidResetError(errors.New(reason))
}

func sumOfFloors(m geo.Moment, parts []geo.CommitLog) (sum uint64) {
	for _, part := range parts {
		sum += uint64(m.Floor(part.Stream()).Offset)
	}
	return sum
}

// startSequence returns the sequence that follows a group's start in this region.
func (s *durables) startSequence(stream *Stream, g *group.Definition) uint64 {
	parts := s.catalog.Parts(stream.Log)
	sequence := uint64(1)
	for _, part := range parts {
		sequence += uint64(startOn(g, part, parts[0].Origin).Floor)
	}
	return sequence
}

// startOn returns a group's start on a part, as processed by a region.
func startOn(g *group.Definition, part geo.CommitLog, region geo.Region) group.Start {
	return g.Start(g.PartOf(part, region))
}
