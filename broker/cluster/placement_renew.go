package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/storage"
	"geomq/broker/server/jsapi"
)

const (
	// pollInterval is the time between checks of a stream's copies.
	pollInterval = 100 * time.Millisecond
	// sealsTimeout limits the wait for the copies of a log's seals.
	sealsTimeout = 30 * time.Second
	// removalDelay gives brokers time to remove a copy's files, which continues after the cluster has dropped it.
	removalDelay = time.Second
	// offlineTimeout is how long a change of copies waits for unreachable brokers.
	offlineTimeout = 5 * time.Second
)

// RenewCopies rebuilds all other copies of a fenced log from the leader's, and waits until a majority is complete.
// After a power failure on several machines, a broker's stream may hold entries that the Raft log has lost. JetStream
// would mistake them for later entries at the same offsets, and the copies would diverge permanently.
//
// It does nothing for a single-copy log. A crash leaves one copy until OpenOrigin or KeepCopies requests more. So do
// unreachable brokers, if JetStream cannot place the copies without them.
func (l *Placement) RenewCopies(ctx context.Context) error {
	if l.cfg.Replicas() <= 1 {
		return nil
	}
	for alone := false; !alone; { // repeat if a broker that opens the log has requested all copies meanwhile
		if err := l.setCopies(ctx, 1, 1); err != nil {
			return fmt.Errorf("remove the other copies of %s: %w", l.cfg.ID, err)
		}
		if err := pause(ctx, removalDelay); err != nil {
			return err
		}
		info, err := l.cfg.API.StreamInfo(ctx, l.cfg.ID.Stream())
		alone = err == nil && Settled(info, 1) == 1
	}
	if err := l.setCopies(ctx, l.cfg.Replicas(), l.cfg.Replicas()/2+1); err != nil && !jsapi.HasCode(err, jsapi.CodeNoPeers) {
		return fmt.Errorf("copy %s to the other brokers again: %w", l.cfg.ID, err)
	}
	return nil
}

// KeepCopies sets the number of copies of the log and its seals. New copies catch up while the log stays in use. The
// seals are completed first, so the state of the log's copies shows when the change is done. It fails immediately if
// too few brokers are connected.
func (l *Placement) KeepCopies(ctx context.Context, copies int) error {
	if err := l.connected(copies); err != nil {
		return fmt.Errorf("keep %d copies of %s: %w", copies, l.cfg.ID, err)
	}
	ctx, cancel := context.WithTimeout(ctx, sealsTimeout)
	defer cancel()
	err := jsapi.Retry(ctx, func() error {
		if err := l.cfg.OpenSeals(ctx, copies); err != nil {
			return err
		}
		info, err := l.cfg.API.StreamInfo(ctx, storage.SealStream(l.cfg.ID))
		if err == nil && Settled(info, copies) < copies {
			err = jsapi.ErrNotYet
		}
		return jsapi.IgnoreNoStream(err)
	})
	if err == nil {
		err = l.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
			next := info.Config
			next.Replicas = copies
			return next, nil
		})
	}
	if err != nil {
		return fmt.Errorf("keep %d copies of %s: %w", copies, l.cfg.ID, err)
	}
	return nil
}

// setCopies requests a number of copies and waits until enough are complete. It repeats the request if a broker that
// opens the log resets the number.
func (l *Placement) setCopies(ctx context.Context, copies, enough int) error {
	deadline := time.Now().Add(offlineTimeout)
	for complete, offline := 0, false; ; {
		err := l.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
			complete = Settled(info, copies)
			offline = slices.ContainsFunc(Copies(info, l.cfg.Broker), func(c Copy) bool { return c.Offline })
			next := info.Config
			next.Replicas = copies
			return next, nil
		})
		if err == nil && complete >= enough {
			return nil
		}
		if jsapi.HasCode(err, jsapi.CodeNoPeers) && l.connected(copies) != nil { // the missing brokers get their copies when they return
			return err
		}
		if time.Now().After(deadline) {
			if jsapi.HasCode(err, jsapi.CodeNoPeers) {
				return err
			}
			if offline { // a broker that is only slow keeps its consumers
				if err := l.dropLost(ctx); err != nil && !jsapi.Temporary(err) {
					return err
				}
			}
			deadline = time.Now().Add(offlineTimeout)
		}
		if err == nil || jsapi.Temporary(err) {
			err = pause(ctx, pollInterval)
		}
		if err != nil {
			return err
		}
	}
}

// connected returns an error if fewer than copies brokers are connected.
func (l *Placement) connected(copies int) error {
	brokers, err := l.cfg.Neighbours()
	if err == nil && len(brokers) < copies {
		err = fmt.Errorf("only %d brokers are connected", len(brokers))
	}
	return err
}

// Settled counts the complete copies, including the leader's. It returns 0 during a membership change.
func Settled(info *server.StreamInfo, want int) int {
	if info.Config.Replicas != want || info.Cluster == nil || info.Cluster.Desired != nil || len(info.Cluster.Replicas) != want-1 {
		return 0
	}
	complete := 1
	for _, peer := range info.Cluster.Replicas {
		if peer.Current && !peer.Offline && !peer.Pending {
			complete++
		}
	}
	return complete
}
