package virtual

import (
	"context"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/demand"
	"geomq/broker/server/datadir"
)

// Priority groups choose between all clients of a consumer, so one session must see all their requests. For a group, that is the
// session at the region's leader.

// loadInterval is how often a session reads the load of its sources while requests wait for their thresholds.
const loadInterval = 25 * time.Millisecond

// awaitsLoad reports whether requests may be waiting for the consumer's load to grow.
func (s *session) awaitsLoad() bool {
	return s.cfg.PriorityPolicy == server.PriorityOverflow && len(s.waiting) > 0
}

func (s *session) hasPriority() bool { return s.cfg.PriorityPolicy != server.PriorityNone }

// prioritizesElsewhere reports whether another broker has to serve the session's requests.
func (s *session) prioritizesElsewhere() bool {
	return s.group != nil && s.hasPriority() && !s.relay.api.Standalone && !s.relay.peers.isLeader()
}

// prioritizesElsewhere reports whether another broker has to serve a request about the priority groups of a consumer.
func (s *consumerAPI) prioritizesElsewhere(r *apiRequest, t target) bool {
	return t.group != nil && configOf(&r.Stream, t.group).PriorityPolicy != server.PriorityNone && !s.peers.mayChangeGroups(r)
}

// workloadSince returns the load of the consumer, or none unless all sources have reported theirs since a time.
func (s *session) workloadSince(t time.Time) demand.Load {
	load := demand.Load{Pending: int64(s.backlog())}
	for _, src := range s.sources {
		if src.checkedAt.Before(t) {
			return demand.Load{}
		}
		load.AckPending += int64(max(src.open-src.queue.len(), 0))
	}
	return load
}

// expirePin removes a pin that has expired, and ends the requests that name an earlier one.
func (s *session) expirePin(now time.Time) {
	if s.priority.Expired(now) {
		s.advise(s.priority.Unpin("", demand.UnpinTimeout))
	}
	for i := len(s.waiting) - 1; i >= 0; i-- {
		if r := s.waiting[i]; s.resolved && s.priority.Outdated(&r.Request) {
			s.finish(r, demand.WrongPin)
		}
	}
}

// advise publishes an advisory as the cursor on the first part would.
func (s *session) advise(a demand.Advisory) {
	if len(s.sources) == 0 {
		return
	}
	src := s.sources[0]
	subject, body := a.Encode(datadir.AppAccount, s.relay.api.Cluster, src.part.Stream(), src.consumer)
	s.sender.Send(subject, "", "", nil, body)
}

// priorityGroups returns the state of the priority groups for a consumer's info. s may be nil.
func (s *session) priorityGroups(cfg *server.ConsumerConfig) []server.PriorityGroupState {
	if s == nil {
		return new(demand.Priority).States(cfg)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.priority.States(cfg)
}

// unpin lets another client receive the messages. s may be nil.
func (s *session) unpin(cfg *server.ConsumerConfig, group string) error {
	if err := demand.CheckUnpin(cfg, group); err != nil || s == nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advise(s.priority.Unpin(group, demand.UnpinRequest))
	s.advance()
	return nil
}

// unpinConsumer serves CONSUMER.UNPIN.
func (s *consumerAPI) unpinConsumer(ctx context.Context, r *apiRequest) (any, error) {
	group, err := consumers.UnpinGroup(r.Body)
	if err != nil {
		return nil, err
	}
	t, err := s.resolveFor(ctx, r)
	switch {
	case err != nil:
	case t.owner != "":
		return s.peers.toOwner(ctx, t.owner, r)
	case s.prioritizesElsewhere(r, t):
		return s.peers.toLeader(ctx, r)
	case t.native != nil:
		err = s.reader.consumers.Unpin(ctx, t.nativePart(), t.native.Name, group)
	case t.local != nil:
		err = t.local.unpin(&t.local.ephemeral.cfg, group)
	case t.group != nil:
		if err = r.Caller.checkGroup(t.group); err == nil {
			err = s.resolver.sessions.get(&r.Stream, r.Caller.stored(r.Consumer)).unpin(new(configOf(&r.Stream, t.group)), group)
		}
	default:
		err = server.NewJSConsumerNotFoundError()
	}
	return server.JSApiConsumerUnpinResponse{Type: server.JSApiConsumerUnpinResponseType}, err
}
