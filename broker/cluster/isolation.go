package cluster

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/log/gate"
	"geomq/broker/log/streams"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// IsolationConfig describes the broker to isolate. See broker.Config for the undocumented fields.
type IsolationConfig struct {
	Name, Data string
	Standalone bool // a standalone broker needs no isolation
	Incomplete bool
	Blocked    []geo.Topic
	Checkpoint func(geo.CommitLog) (seen, ceiling geo.Offset)
	Secret     []byte
}

// Isolation tracks the subjects that a broker's servers hide from the cluster.
type Isolation struct {
	cfg      IsolationConfig
	subjects []string // denied on the first server's routes
	next     []string // hidden by the server that is about to start
	hidden   atomic.Pointer[[]string]
	api      *jsapi.Client
	held     *Inventory

	snapshotted sync.Map // the streams of which Elected has taken a snapshot
}

// NewIsolation determines the subjects that the first server must not exchange with the cluster.
func NewIsolation(cfg IsolationConfig) (i *Isolation, err error) {
	i = &Isolation{cfg: cfg}
	if cfg.Standalone {
		i.cfg.Checkpoint = nil
		return i, nil
	}
	if i.cfg.Checkpoint != nil {
		if i.subjects, err = GroupSubjects(cfg.Data); len(i.subjects) == 0 {
			i.cfg.Checkpoint = nil // it was not a member of any Raft group
		}
	}
	if i.cfg.Incomplete {
		i.subjects = append(i.subjects, gate.QueueSubject+">", gate.RoutedSubject+">")
		for _, topic := range i.cfg.Blocked {
			i.subjects = append(i.subjects, string(topic))
		}
	}
	return i, err
}

// Join waits until the queues assigned to the first server exist, and fences the logs that may have lost entries. It
// reports whether the server must be restarted to rejoin the cluster. If that is interrupted, the next New needs the
// same Config.
func (i *Isolation) Join(ctx context.Context, api *jsapi.Client, held *Inventory) (restart bool, err error) {
	if len(i.subjects) == 0 {
		return false, nil
	}
	i.api, i.held = api, held
	began := time.Now()
	err = api.Await(ctx, "the streams that the cluster has assigned to it", func() error { return i.hasItsStreams(ctx, time.Since(began) > missingStreamTimeout) })
	if err == nil {
		err = i.markUnclean(ctx)
	}
	if err != nil {
		return false, fmt.Errorf("%w: get the streams assigned to this broker: %w", embedded.ErrStart, err)
	}
	i.subjects = nil
	return true, nil
}

// missingStreamTimeout limits the wait for an unresponsive stream. This server creates its own streams as soon as it
// has caught up with the cluster. Other streams may be waiting for brokers that are down.
const missingStreamTimeout = 10 * time.Second

// hasItsStreams returns jsapi.ErrNotYet while this server lags behind the cluster or is missing a stream that is
// assigned to it. If late is set, it ignores streams whose placement is unknown.
func (i *Isolation) hasItsStreams(ctx context.Context, late bool) error {
	if !i.api.Server().JetStreamIsCurrent() {
		return jsapi.ErrNotYet
	}
	if !i.cfg.Incomplete {
		return nil
	}
	missing, err := i.api.Missing(ctx)
	if err != nil {
		return err
	}
	own, err := i.held.Streams()
	for _, c := range own {
		delete(missing, c.Name)
	}
	for _, info := range missing {
		mayBeAssigned := info == nil && !late // its placement is unknown
		assigned := info != nil && streams.HomeOf(info.Config.Placement) == i.cfg.Name
		if assigned || mayBeAssigned {
			return jsapi.ErrNotYet
		}
	}
	return err
}
