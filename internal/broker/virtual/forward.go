package virtual

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo/group"
	"geomq/internal/base/sys"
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

// deleteAtLeader forwards a request that deletes a group, and waits until this broker has read the deletion.
func (s *durables) deleteAtLeader(ctx context.Context, r *apiRequest, old *group.Definition) (any, error) {
	response, err := s.peers.toLeader(ctx, r)
	if err != nil || !reportsDeletion(response) {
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

// reportsDeletion reports whether another broker's response says that it has deleted a consumer.
func reportsDeletion(response any) bool {
	var decoded server.JSApiConsumerDeleteResponse
	data, _ := response.(json.RawMessage)
	return json.Unmarshal(data, &decoded) == nil && decoded.Success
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
