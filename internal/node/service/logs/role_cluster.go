package logs

import (
	"context"
	"errors"
	"sync"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/gossip"
)

// ClusterRole is the Role in a region whose brokers form a cluster. Each log has a leader, which also runs the
// once-per-region tasks for that log.
type ClusterRole struct {
	StandaloneRole
	Node   string
	Gossip Gossip
}

// Gossip lists the reachable nodes of a region.
type Gossip interface {
	Region(geo.Region) []gossip.Node
}

// Writes implements Role. The region's first reachable node is responsible for a replica that does not exist yet. If
// the leader cannot be determined, the previous answer stands.
func (c ClusterRole) Writes(ctx context.Context, log *Log) bool {
	leader, err := log.Store.Broker.Leader(ctx, log.ID)
	if errors.Is(err, broker.ErrNoLog) && log.Pinned && log.IsOrigin() && log.Opened() {
		// Its broker has lost its disk, and is about to create it again. A writer here would unfence it before its recovery.
		return false
	}
	if errors.Is(err, broker.ErrNoLog) {
		nodes := c.Gossip.Region(log.Region)
		return len(nodes) > 0 && nodes[0].Name == c.Node
	}
	if err != nil {
		return log.Leads.Load()
	}
	if leader != "" {
		log.Update(func(s *State) { s.Home = leader })
	}
	return leader == c.Node
}

// WhileWriter implements Role. It checks the leadership when the brokers' reports change, and periodically.
func (c ClusterRole) WhileWriter(ctx context.Context, log *Log, outdated func() bool, work func(context.Context)) {
	log.Leads.Store(true)
	defer log.Leads.Store(false)
	workCtx, stop := context.WithCancel(ctx)
	var working sync.WaitGroup
	working.Go(func() { work(workCtx) })
	for ctx.Err() == nil {
		changed := log.Store.Broker.Reports().LeaderChange(log.ID)
		if !c.Writes(ctx, log) || outdated() {
			break
		}
		select {
		case <-changed:
		case <-time.After(log.Store.UntilIdleTick(time.Second)):
		case <-ctx.Done():
		}
	}
	stop()
	working.Wait()
}

// StreamLeader implements Role.
func (ClusterRole) StreamLeader(b *broker.Broker, log geo.CommitLog) (string, bool) {
	return b.KnownLeader(log)
}

// Alone implements Role.
func (ClusterRole) Alone() bool { return false }

// SharesStreams implements Role.
func (ClusterRole) SharesStreams() bool { return true }
