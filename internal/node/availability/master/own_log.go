package master

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/vote"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// ownLogs holds this node's copies of the logs that the region writes.
type ownLogs struct {
	*shared

	mu    sync.Mutex // guards known
	known map[geo.CommitLog]*ownLog
}

type ownLog struct {
	*logs.Log
	*shared
	throughput logs.RateMeter // throughput of a slave's link
	rate       writeRate      // owned by Run
}

// all returns the node's current own logs.
func (o *ownLogs) all() (all []*ownLog) {
	for _, log := range o.Workers.Logs() {
		if log.IsOwn() {
			all = append(all, o.of(log))
		}
	}
	return all
}

func (o *ownLogs) of(log *logs.Log) *ownLog {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.known[log.ID] == nil {
		o.known[log.ID] = &ownLog{Log: log, shared: o.shared}
	}
	return o.known[log.ID]
}

// ForgetLog drops the state of a log that was removed from this node.
func (o *ownLogs) ForgetLog(id geo.CommitLog) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.known, id)
}

// fence durably closes the region's logs on this node and returns their ends. Logs without a local copy are omitted.
func (o *ownLogs) fence(ctx context.Context) (reaches []vote.Position, err error) {
	for _, l := range o.all() {
		held, err := l.Lookup(ctx)
		if errors.Is(err, mirror.ErrNoLog) {
			continue
		}
		if err != nil {
			return nil, err
		}
		end, err := held.Fence(ctx)
		if err != nil {
			return nil, err
		}
		extent, err := held.Extent(ctx)
		if err != nil {
			return nil, err
		}
		reaches = append(reaches, reachOf(l.ID, extent.Epochs, end))
	}
	return reaches, nil
}

func reachOf(id geo.CommitLog, epochs geo.Epochs, last geo.Offset) vote.Position {
	return vote.Position{Log: id.Stream(), Epochs: epochs[max(0, len(epochs)-vote.MaxEpochs):], Offset: last}
}

// sampleThroughput records the bytes that a slave's links have transferred.
func (o *ownLogs) sampleThroughput(now time.Time) {
	for _, l := range o.all() {
		if !l.IsOrigin() {
			l.throughput.Sample(l.Link.Status().Wire, now)
		}
	}
}

// haveAll reports whether all copies had caught up when the master was last seen.
func (o *ownLogs) haveAll() bool {
	return !slices.ContainsFunc(o.all(), func(l *ownLog) bool { return !l.wasInSync() })
}
