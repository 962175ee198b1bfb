package logstore

import (
	"context"
	"fmt"

	"geomq/broker/store/engine"
	"geomq/geo"
)

// The engine closes a part that may have lost acknowledged entries. The node must then recover it, and learns of that in one of two
// ways. The info of a replicated origin has logdef.DoubtKey, until a Change removes it. An origin with one copy is reported through
// Config.TailLost, when its broker starts.

// uncleanOrigins returns this broker's single-copy origins that may have lost entries.
func uncleanOrigins(e *engine.Engine) (ids []geo.CommitLog) {
	if !e.HasUnclean() { // the health check asks several times per second
		return nil
	}
	for info := range e.Copies() {
		if info.Unclean && isLog(info) && !info.Config.Replica && !e.Replicated(info.ID) {
			ids = append(ids, info.ID)
		}
	}
	return ids
}

// reportLostTails passes the responsibility for the unclean origins to the node. Without a node they stay closed.
func (s *Store) reportLostTails(ctx context.Context, e *engine.Engine) error {
	if s.cfg.TailLost == nil {
		return nil
	}
	for _, id := range uncleanOrigins(e) {
		if err := s.cfg.TailLost(id); err != nil {
			return fmt.Errorf("record that %s may have lost its newest entries: %w", id, err)
		}
		if err := e.Do(ctx, engine.Request{Part: id, Epoch: 1}); err != nil {
			return err
		}
	}
	return nil
}

// TakeFailure returns why a shard has failed since the last call, or nil. The engine opens it again by itself.
func (s *Store) TakeFailure() error {
	if err := s.failure.Swap(nil); err != nil {
		return *err
	}
	return nil
}

// Failing returns why the Store must be stopped and started again, or nil. That is never because of a replicated shard, which
// other brokers take over while it is opened again.
func (s *Store) Failing() error {
	e := s.engine.Load()
	if e == nil {
		return nil
	}
	if err := e.Stuck(engine.Status.IsSingleCopy); err != nil {
		return err
	}
	if ids := uncleanOrigins(e); len(ids) > 0 && s.cfg.TailLost != nil {
		return fmt.Errorf("a write has failed, so %s may have lost its newest entries", ids[0])
	}
	return nil
}
