package replication

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service"
	"geomq/internal/node/service/peers"
	"geomq/internal/sys"
	"geomq/mirror"
)

// TuningDeps are the dependencies of a Tuning.
type TuningDeps struct {
	*service.Shared
	Decisions peers.Decisions
}

// Tuning tracks the overrides for a node's links. It is safe for concurrent use.
type Tuning struct {
	TuningDeps
	overrides overrideSet
	limiters  limiterSet
	pool      *mirror.CreditPool // credit pool of all links
	restored  atomic.Bool        // the overrides from before this node's start have been applied
	// restoreDeadline returns the time at which AwaitOverrides gives up. Its first call sets it.
	restoreDeadline func() time.Time
}

// NewTuning returns a Tuning without overrides.
func NewTuning(deps TuningDeps) *Tuning {
	return &Tuning{
		TuningDeps:      deps,
		pool:            mirror.NewCreditPool(deps.Memory.CreditPool()),
		restoreDeadline: sync.OnceValue(func() time.Time { return time.Now().Add(restoreTimeout) }),
	}
}

// restoreTimeout limits the wait of AwaitOverrides, since the control log may be waiting for an unreachable region.
const restoreTimeout = 10 * time.Second

// NoteStart receives the control.NodeStarted records of this region. The record of the current run follows all earlier overrides.
func (tn *Tuning) NoteStart(r control.Record) {
	if r.Node == tn.Config.Node && !r.At.Before(tn.Started) {
		tn.restored.Store(true)
	}
}

// NoteReplayed is called when the stored records of this region's control log have been read. They include all overrides,
// unless the disk was empty and the control log has yet to be recovered.
func (tn *Tuning) NoteReplayed() {
	if !tn.DataDir.Marker.Previous().Missing {
		tn.restored.Store(true)
	}
}

// AwaitOverrides delays the first transfer of a log until the region's pauses and rate limits have been read from its control
// log. A slave writes no record of its start, and gets the limits from its master without crossing a limited path.
func (tn *Tuning) AwaitOverrides(ctx context.Context, id geo.CommitLog) {
	if id.Control() {
		return
	}
	sys.Poll(ctx, tn.Store.Stretched(50*time.Millisecond), func() bool {
		isSlave := tn.Role.HasStandbys() && tn.Role.CheckLeader() != nil
		return isSlave || tn.restored.Load() || time.Now().After(tn.restoreDeadline())
	})
}

// Dialer returns the dialer for the links, repairs and recovery of a log, which applies the rate limits.
func (tn *Tuning) Dialer(id geo.CommitLog) mirror.Dialer {
	return limitedDialer{Network: tn.Network, tuning: tn, log: id}
}
