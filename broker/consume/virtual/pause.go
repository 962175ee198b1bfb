package virtual

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo/group"
)

// pauseConsumer serves CONSUMER.PAUSE. A time that has passed resumes the consumer.
func (s *consumerAPI) pauseConsumer(ctx context.Context, r *apiRequest) (any, error) {
	var request server.JSApiConsumerPauseRequest
	if err := jsapi.Decode(r.Body, &request); err != nil {
		return nil, err
	}
	until := request.PauseUntil.UTC()
	t, err := s.resolveFor(ctx, r)
	switch {
	case err != nil:
	case t.owner != "":
		return s.peers.toOwner(ctx, t.owner, r)
	case t.native != nil:
		err = forbidden("%s is a consumer of %s, which cannot be paused; convert it with geomq group adopt %[1]s", r.Consumer, t.native.Stream)
	case t.local != nil:
		t.local.pause(until)
	case t.group != nil:
		err = s.groups.pauseGroup(ctx, r, t.group, until)
	default:
		err = server.NewJSConsumerNotFoundError()
	}
	if err == errNotLeader {
		return s.groups.pauseAtLeader(ctx, r, until)
	}
	if errors.Is(err, group.ErrChanged) && ctx.Err() == nil {
		return s.pauseConsumer(ctx, r)
	}
	remaining := max(time.Until(until), 0)
	return server.JSApiConsumerPauseResponse{
		Type:   server.JSApiConsumerPauseResponseType,
		Paused: remaining > 0, PauseUntil: until, PauseRemaining: remaining,
	}, err
}

// pauseGroup pauses or resumes a group in all regions.
func (s *durables) pauseGroup(ctx context.Context, r *apiRequest, g *group.Definition, until time.Time) error {
	if err := r.Caller.checkGroup(g); err != nil {
		return err
	}
	if !s.peers.mayChangeGroups(r) {
		return errNotLeader
	}
	unlock := s.locks.Lock(r.Caller.stored(r.Consumer))
	defer unlock()
	next, err := s.catalog.PauseGroup(ctx, g, until)
	if err != nil {
		return err
	}
	s.awaitApplied(ctx, r, g, next)
	return nil
}

// requestedPause removes pause_until from a consumer's configuration, and returns it. As in JetStream, it applies only
// to a new consumer.
func requestedPause(cfg *server.ConsumerConfig) (until time.Time) {
	if cfg.PauseUntil != nil {
		until = cfg.PauseUntil.UTC()
	}
	cfg.PauseUntil = nil
	return until
}

// showPause adds a pause to a consumer's info. It modifies the configuration.
func showPause(info *server.ConsumerInfo, until time.Time) {
	if until.IsZero() {
		return
	}
	info.Config.PauseUntil = &until
	info.PauseRemaining = max(time.Until(until), 0)
	info.Paused = info.PauseRemaining > 0
}
