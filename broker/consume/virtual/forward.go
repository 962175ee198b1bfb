package virtual

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo/group"
	"geomq/internal/sys"
)

// The leader of a cluster changes groups, and the other brokers read its changes from the control log a moment later. If a
// client deleted a consumer and created it again in that moment, its broker would find that the consumer exists, and report
// success for one that is about to disappear. A broker therefore reads a change that it has forwarded before it responds.

// createAtLeader forwards a request that creates or updates a group, and waits briefly for the new definition. old is nil
// for a new group.
func (s *durables) createAtLeader(ctx context.Context, r *apiRequest, old *group.Definition) (any, error) {
	response, err := s.peers.toLeader(ctx, r)
	info := groupInfoIn(response)
	if err != nil || info == nil {
		return response, err
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	s.awaitDefinition(ctx, r, func(g *group.Definition) bool {
		if g == nil || g == old {
			return false
		}
		return g.Client == nil || info.Created.Equal(time.Unix(0, g.Client.Created))
	})
	return response, nil
}

// pauseAtLeader forwards a request that pauses or resumes a group, and waits briefly for the new definition.
func (s *durables) pauseAtLeader(ctx context.Context, r *apiRequest, until time.Time) (any, error) {
	return s.changeAtLeader(ctx, r, func(g *group.Definition) bool { return g.PausedUntil.Equal(until) })
}

// resetAtLeader forwards a request that resets a group, and waits briefly for the new definition.
func (s *durables) resetAtLeader(ctx context.Context, r *apiRequest, old *group.Definition) (any, error) {
	return s.changeAtLeader(ctx, r, func(g *group.Definition) bool { return !maps.Equal(g.Starts, old.Starts) })
}

// changeAtLeader forwards a request that changes an existing group, and waits briefly until the group satisfies isChanged.
func (s *durables) changeAtLeader(ctx context.Context, r *apiRequest, isChanged func(*group.Definition) bool) (any, error) {
	response, err := s.peers.toLeader(ctx, r)
	if err != nil || !reportsSuccess(response) {
		return response, err
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	s.awaitDefinition(ctx, r, func(g *group.Definition) bool { return g == nil || isChanged(g) })
	return response, nil
}

// declareAtLeader forwards a request that declares a stream, and waits briefly for the new declaration.
func (s *streamAPI) declareAtLeader(ctx context.Context, r *apiRequest, declared []byte) (any, error) {
	response, err := s.peers.toLeader(ctx, r)
	if err != nil || !reportsSuccess(response) {
		return response, err
	}
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	sys.Poll(ctx, applyInterval, func() bool { return !s.mustRecord(r, declared) })
	return response, nil
}

// deleteAtLeader forwards a request that deletes a group, and waits until this broker has read the deletion.
func (s *durables) deleteAtLeader(ctx context.Context, r *apiRequest, old *group.Definition) (any, error) {
	response, err := s.peers.toLeader(ctx, r)
	if err != nil || !reportsSuccess(response) {
		return response, err
	}
	isGone := func(g *group.Definition) bool { return g == nil || g.Name != old.Name || g.Life != old.Life }
	if !s.awaitDefinition(ctx, r, isGone) {
		return nil, fmt.Errorf("group %s is deleted, but this broker has not read that yet", old.Name)
	}
	return response, nil
}

// awaitDefinition blocks until the group of a request's consumer, which may be nil, satisfies isCurrent. It returns false if
// ctx ends first.
func (s *durables) awaitDefinition(ctx context.Context, r *apiRequest, isCurrent func(*group.Definition) bool) bool {
	name := r.Caller.stored(r.Consumer)
	current := sys.Poll(ctx, applyInterval, func() bool { return isCurrent(groupOf(s.catalog, &r.Stream, name)) })
	if one := s.sessions.get(&r.Stream, name); one != nil { // if it belongs to a deleted group, it would end the client's next request
		one.tick()
	}
	return current
}

// reportsSuccess reports whether another broker's response has no error.
func reportsSuccess(response any) bool {
	var decoded server.ApiResponse
	data, _ := response.(json.RawMessage)
	return json.Unmarshal(data, &decoded) == nil && decoded.Error == nil
}

// groupInfoIn returns the info of a group in another broker's response, or nil.
func groupInfoIn(response any) *server.ConsumerInfo {
	var decoded server.JSApiConsumerCreateResponse
	data, _ := response.(json.RawMessage)
	if json.Unmarshal(data, &decoded) != nil || decoded.ConsumerInfo == nil || decoded.Config == nil {
		return nil
	}
	if decoded.Config.Metadata[serverMetadata+metaGroup] == "" {
		return nil
	}
	return decoded.ConsumerInfo
}
