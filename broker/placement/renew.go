package placement

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/jsapi"
	"geomq/broker/seals"
)

const (
	// copiesPause parts two looks at how far the copies of a stream are.
	copiesPause = 100 * time.Millisecond
	// sealsPatience is for how long a log's own copies wait for those of its seals.
	sealsPatience = 30 * time.Second
	// removalPause is given to brokers to remove the files of a copy, which goes on
	// after the cluster has forgotten it.
	removalPause = time.Second
	// awayPatience is how long a change of copies may take before it goes on without brokers that are away.
	awayPatience = 5 * time.Second
)

// RenewCopies makes all other copies of a fenced log inside the cluster anew from
// the leader's, and returns when a majority has one. After a power cut of several
// machines a broker's stream may hold entries that the cluster's Raft log has lost;
// JetStream then takes later ones at the same offsets for those, and the copies
// differ for good. A log that is kept once is left alone. A crash on the way leaves
// a single copy, until OpenOrigin or KeepCopies asks for more; and so do brokers that
// are away, if JetStream can't place copies without them.
func (l *Log) RenewCopies(ctx context.Context) error {
	if l.cfg.Replicas() <= 1 {
		return nil
	}
	for alone := false; !alone; { // unless a broker that opens the log has asked for all copies meanwhile
		if err := l.setCopies(ctx, 1, 1); err != nil {
			return fmt.Errorf("give up the other copies of %s: %w", l.cfg.ID, err)
		}
		if err := pause(ctx, removalPause); err != nil {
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

// KeepCopies has so many of the cluster's brokers keep the log and its seals from now on. Who
// is new among them copies what the others have, while the log is read and written. The seals
// come first, and are whole before the log follows: its copies tell whether all is done. While
// too few brokers are connected it fails at once.
func (l *Log) KeepCopies(ctx context.Context, copies int) error {
	if err := l.connected(copies); err != nil {
		return fmt.Errorf("have %d brokers keep %s: %w", copies, l.cfg.ID, err)
	}
	ctx, cancel := context.WithTimeout(ctx, sealsPatience)
	defer cancel()
	err := jsapi.Retry(ctx, func() error {
		if err := l.cfg.OpenSeals(ctx, copies); err != nil {
			return err
		}
		info, err := l.cfg.API.StreamInfo(ctx, seals.Stream(l.cfg.ID))
		if err == nil && Settled(info, copies) < copies {
			err = jsapi.ErrNotYet
		}
		return err
	})
	if err == nil {
		err = l.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
			next := info.Config
			next.Replicas = copies
			return next, nil
		})
	}
	if err != nil {
		return fmt.Errorf("have %d brokers keep %s: %w", copies, l.cfg.ID, err)
	}
	return nil
}

// setCopies returns when so many copies are asked for, and enough of them are whole. Brokers
// that open the log meanwhile ask for as many as are configured; it then asks again.
func (l *Log) setCopies(ctx context.Context, copies, enough int) error {
	late := time.Now().Add(awayPatience)
	for whole, away := 0, false; ; {
		err := l.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
			whole = Settled(info, copies)
			away = slices.ContainsFunc(Copies(info, l.cfg.Broker), func(c Copy) bool { return c.Offline })
			next := info.Config
			next.Replicas = copies
			return next, nil
		})
		if err == nil && whole >= enough {
			return nil
		}
		if jsapi.HasCode(err, jsapi.CodeNoPeers) && l.connected(copies) != nil { // they get theirs when they are back
			return err
		}
		if time.Now().After(late) {
			if jsapi.HasCode(err, jsapi.CodeNoPeers) {
				return err
			}
			if away { // who is only slow keeps its consumers
				if err := l.dropLost(ctx); err != nil && !jsapi.Temporary(err) {
					return err
				}
			}
			late = time.Now().Add(awayPatience)
		}
		if err == nil || jsapi.Temporary(err) {
			err = pause(ctx, copiesPause)
		}
		if err != nil {
			return err
		}
	}
}

// connected says that too few brokers are for so many copies.
func (l *Log) connected(copies int) error {
	near, err := l.cfg.Neighbours()
	if err == nil && len(near) < copies {
		err = fmt.Errorf("%d are connected", len(near))
	}
	return err
}

// Settled counts the copies that are whole, the leader's included; none while
// the cluster is still changing whose they are.
func Settled(info *server.StreamInfo, want int) int {
	if info.Config.Replicas != want || info.Cluster == nil || info.Cluster.Desired != nil || len(info.Cluster.Replicas) != want-1 {
		return 0
	}
	whole := 1
	for _, peer := range info.Cluster.Replicas {
		if peer.Current && !peer.Offline && !peer.Pending {
			whole++
		}
	}
	return whole
}
