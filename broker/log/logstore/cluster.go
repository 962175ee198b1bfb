package logstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/geo"
)

// Roster lists the brokers of a cluster. *cluster.Roster implements it.
type Roster interface {
	// Brokers is engine.Config.Region, or nil while that is not known.
	Brokers() []string
	// Removed is that of engine.Config.
	Removed(broker string) bool
	// Changed returns a channel that is closed at the next change of the list.
	Changed() <-chan struct{}
}

// prepareMember completes the start of a broker of a cluster. That needs its single-copy parts. In a copied directory it needs all
// shards, because each has to give up its member's ID.
func (s *Store) prepareMember(ctx context.Context, e *engine.Engine) error {
	if !s.Clustered() {
		return nil
	}
	for _, status := range e.Shards() {
		if status.Error != "" && (s.cfg.Copied || status.IsSingleCopy()) {
			return errors.New(status.Error)
		}
	}
	s.cfg.Copied = false
	return s.fenceSingleCopies(ctx, e)
}

// followRoster passes the list of brokers to the engine, until ctx is cancelled.
func (s *Store) followRoster(ctx context.Context, e *engine.Engine) {
	for ctx.Err() == nil {
		changed := s.cfg.Roster.Changed()
		e.SetRegion(s.cfg.Roster.Brokers())
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Join returns nil once a started Store knows all logs of its cluster, and has the definitions of its single-copy origins. Until
// then its error is temporary.
func (s *Store) Join(ctx context.Context) error {
	if !s.Clustered() {
		return nil
	}
	if err := s.call(ctx, func(_ context.Context, e *engine.Engine) error { return e.CheckDirectory() }); err != nil {
		return err
	}
	return s.restoreDefinitions(ctx)
}

// Behind is engine.Engine.Behind.
func (s *Store) Behind() error {
	if e := s.engine.Load(); e != nil {
		return e.Behind()
	}
	return errStopped
}

// Stuck returns why one of this broker's shards cannot be opened, or nil.
func (s *Store) Stuck() error {
	if e := s.engine.Load(); e != nil {
		return e.Stuck(func(engine.Status) bool { return true })
	}
	return nil
}

// Keeps is engine.Engine.Keeps.
func (s *Store) Keeps(id geo.CommitLog) bool {
	e := s.engine.Load()
	return e != nil && e.Keeps(id)
}

// LedEnds is engine.Engine.LedEnds.
func (s *Store) LedEnds() map[string]geo.Offset {
	if e := s.engine.Load(); e != nil {
		return e.LedEnds()
	}
	return nil
}

// CopyInfo is like Info for this broker's copy of a log, and names no leader. It returns nil if there is no copy.
func (s *Store) CopyInfo(id geo.CommitLog) *server.StreamInfo {
	state, found := s.copyState(id)
	if !found {
		return nil
	}
	info, _ := s.infoOf(&state) // it is nil unless the part is a log
	return info
}

// CopyTerm returns the Raft term of the last entry in this broker's copy of a log, or 0 if it has no copy or the only one.
func (s *Store) CopyTerm(id geo.CommitLog) uint64 {
	state, _ := s.copyState(id)
	return state.Term
}

func (s *Store) copyState(id geo.CommitLog) (engine.State, bool) {
	if e := s.engine.Load(); e != nil {
		return e.CopyState(id)
	}
	return engine.State{}, false
}

// clusterInfoOf describes the copies of a part as JetStream does.
func (s *Store) clusterInfoOf(state *engine.State) *server.ClusterInfo {
	info := &server.ClusterInfo{Name: s.cfg.Cluster, Leader: state.Leader}
	if state.Term > 0 {
		info.RaftGroup = state.Shard
	}
	if state.Term > 0 && state.Leader != "" {
		info.LeaderSince = new(state.Since.UTC())
	}
	for _, f := range state.Followers {
		peer := &server.PeerInfo{Name: f.Broker, Peer: f.Broker, Current: f.InSync, Lag: f.Lag}
		if !f.HeardAt.IsZero() {
			peer.Active = max(state.Now.Sub(f.HeardAt), 1) // 0 means never
		}
		peer.Offline = peer.Active == 0 || peer.Active >= jsapi.FollowerTimeout
		info.Replicas = append(info.Replicas, peer)
	}
	slices.SortFunc(info.Replicas, func(a, b *server.PeerInfo) int { return strings.Compare(a.Name, b.Name) })
	return info
}

// HandOver is engine.Engine.HandOver.
func (s *Store) HandOver(ctx context.Context, fit func(broker string) bool, progress func(done, total int)) error {
	if e := s.engine.Load(); e != nil {
		return e.HandOver(ctx, fit, progress)
	}
	return nil
}

// Rebalance is engine.Engine.Rebalance.
func (s *Store) Rebalance(ctx context.Context, fit func(broker string) bool) (moved bool, _ error) {
	if e := s.engine.Load(); e != nil {
		return e.Rebalance(ctx, fit)
	}
	return false, nil
}

// TakeLead makes this broker the leader of a replicated log, and thus of all logs in its shard.
func (s *Store) TakeLead(ctx context.Context, id geo.CommitLog) error {
	state, found := s.copyState(id)
	if !found {
		return fmt.Errorf("broker %s cannot lead %s, because it has no copy", s.cfg.Name, id)
	}
	return s.call(ctx, func(ctx context.Context, e *engine.Engine) error { return e.Transfer(ctx, state.Shard, s.cfg.Name) })
}
