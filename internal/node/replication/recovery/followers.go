package recovery

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/rpc"
)

// A log that is retired, drained or out of disk space stays fenced after its recovery. Its stream then looks like one that
// is still being recovered, so a follower asks the leader.
const (
	// recoveredPrefix is followed by the name of the leader. The request is the name of a stream, and the reply a bool.
	recoveredPrefix = "geomq.recovered."
	// recoveredTimeout limits one request. The follower repeats it.
	recoveredTimeout = time.Second
	// maxRecoveredRequests limits the concurrent requests. A follower that starts sends one for each log.
	maxRecoveredRequests = 1024
)

// ServeBrokers answers the other brokers of a cluster until ctx is cancelled. It returns at once.
func (m *Manager) ServeBrokers(ctx context.Context) error {
	if !m.Role.SharesStreams() {
		return nil
	}
	return errors.Join(m.serveFollowers(ctx), m.serveOverrides(ctx))
}

// serveFollowers reports which fenced logs this broker has recovered.
func (m *Manager) serveFollowers(ctx context.Context) error {
	subject := recoveredPrefix + m.Broker.Name()
	return rpc.Serve(ctx, m.Broker.Conn(), subject, maxRecoveredRequests, func(msg *nats.Msg, stream string) {
		origins := m.Workers.Origins()
		i := slices.IndexFunc(origins, func(origin *Origin) bool { return origin.ID.Stream() == stream })
		rpc.Reply(msg, i >= 0 && origins[i].fencedAfterRecovery(ctx))
	})
}

// fencedAfterRecovery reports whether this node leads the log, and would unfence it as soon as the reason for the fence
// has gone.
func (origin *Origin) fencedAfterRecovery(ctx context.Context) bool {
	state := origin.State()
	if !state.Open || state.Fenced == "" || !origin.Leads.Load() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, recoveredTimeout)
	defer cancel()
	held := origin.Stored()
	unclean, err := held.Doubt(ctx)
	if err != nil || unclean != "" {
		return false
	}
	extent, err := held.Extent(ctx)
	return err == nil && !hasIncompleteEpoch(extent)
}

// leaderHasRecovered reports whether the leader of a fenced log confirms that it has recovered it.
func (origin *Origin) leaderHasRecovered(ctx context.Context) bool {
	leader := origin.State().Home
	if leader == "" || origin.ID.Control() {
		return false
	}
	recovered, err := rpc.Call[bool](ctx, origin.manager.Broker.Conn(), recoveredPrefix+leader, origin.ID.Stream(), recoveredTimeout)
	return err == nil && recovered
}
