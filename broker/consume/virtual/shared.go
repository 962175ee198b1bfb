package virtual

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo/group"
	"geomq/internal/sys"
)

// A consumer that has acknowledgements but no durable name is an ephemeral group: it has one position in all regions,
// and ends after its inactive threshold. Unlike a durable consumer it needs no right to groups, has its own limit, and
// has no dead letters. Where no group can be created or served, it is local to the broker like a consumer without
// acknowledgements.

// errLocalOnly is wrapped by the reasons why a consumer cannot be an ephemeral group.
var errLocalOnly = errors.New("the consumer is not shared with other regions, and ends with this broker")

func localOnly(reason error) error { return fmt.Errorf("%w: %v", errLocalOnly, reason) }

// wantsEphemeralGroup reports whether a request asks for a consumer that should be an ephemeral group.
func wantsEphemeralGroup(r *apiRequest, cfg *server.ConsumerConfig) bool {
	return cfg.Durable == "" && cfg.AckPolicy != server.AckNone && !strings.HasPrefix(r.Consumer, pagerPrefix)
}

// electionTimeout is how long a new ephemeral consumer waits for its cluster to have a leader.
const electionTimeout = 2 * time.Second

// putEphemeralGroup is like putGroup. It returns an error that wraps errLocalOnly if the caller should create a local
// consumer instead.
func (s *durables) putEphemeralGroup(
	ctx context.Context, r *apiRequest, existing *group.Definition, request server.CreateConsumerRequest,
) (*group.Definition, error) {
	if s.api.Standalone && !s.peers.isLeader() {
		return nil, localOnly(errors.New("this broker is a slave, or its region was removed"))
	}
	if existing != nil {
		return s.putGroup(ctx, r, existing, &request)
	}
	if err := s.awaitEphemeralGroups(ctx); err != nil {
		return nil, localOnly(err)
	}
	return s.putGroup(ctx, r, nil, &request)
}

// awaitEphemeralGroups returns the reason if a new group would not deliver messages in this region.
func (s *durables) awaitEphemeralGroups(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	if !sys.Poll(ctx, retryInterval, func() bool { return s.catalog.Leader() != "" }) {
		return errors.New("the region's brokers have no leader")
	}
	return s.catalog.AwaitServing(ctx)
}

// nameEphemeralGroup returns the name for a new ephemeral group.
func (s *durables) nameEphemeralGroup(stream *Stream, stored string) (string, error) {
	if err := checkEphemeralLimits(s.catalog.Groups()); err != nil {
		return "", localOnly(err)
	}
	name := group.EphemeralName(stream.namespace(), stored)
	if s.catalog.Group(name) != nil {
		return "", localOnly(fmt.Errorf("the name %s belongs to another group", name))
	}
	return name, nil
}

// checkEphemeralLimits returns an error if there is no room for another ephemeral group. Deleted ones have a limit too,
// because they are forgotten only while all regions are reachable.
func checkEphemeralLimits(groups []*group.Definition) error {
	live, deleted := 0, 0
	for _, g := range groups {
		switch {
		case !g.Ephemeral():
		case g.Deleted:
			deleted++
		default:
			live++
		}
	}
	if live >= maxEphemeralGroups {
		return fmt.Errorf("the deployment has %d ephemeral groups, its limit; see geomq group ls", live)
	}
	if deleted >= maxEphemeralTombstones {
		return fmt.Errorf("%d deleted ephemeral groups have not expired, which needs all regions; see geomq status", deleted)
	}
	return nil
}

// accessName returns the name that decides which teams may use a group.
func accessName(g *group.Definition) string {
	if g.Ephemeral() {
		return g.Client.Consumer
	}
	return g.Name
}
