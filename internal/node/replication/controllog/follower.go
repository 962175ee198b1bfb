package controllog

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// MaxRecent is the number of events that a node keeps in memory.
	MaxRecent = 10_000
	// recheckInterval is the interval at which held records are checked.
	recheckInterval = time.Second
)

// Follower reads the local copy of one region's control log. It adds the records to Recent in order, each once the log
// that it refers to has been replicated that far.
type Follower struct {
	Region  geo.Region
	Store   *logs.Store
	Recent  *Recent
	Log     *slog.Logger
	Workers logs.Set
	// OnRead is called with each record as it is read, and reports whether it is a user-visible event. OnRelease is
	// called with each such event once its log has caught up.
	OnRead    func(ctx context.Context, r control.Record) (visible bool)
	OnRelease func(control.Record)
	// HasRead is called with the last offset read, or with 0 when reading restarts.
	HasRead func(geo.Offset)
	// OnReplayed is called, at least once, after the records that were stored when reading began.
	OnReplayed func()

	next geo.Offset
	gate control.Gate
	// pending holds the records that are not yet in Recent, in offset order: those that the gate holds, and all after
	// them. A cursor is an offset, so events must become visible in order.
	pending []*pendingRecord
}

// Run reads until ctx is cancelled.
func (f *Follower) Run(ctx context.Context) {
	// On an empty disk the log appears within moments, and the node's links wait until it has been read.
	backoff := sys.Backoff{Min: minRetryDelay, Max: maxRetryDelay}
	for ctx.Err() == nil {
		err := f.read(ctx)
		if errors.Is(err, mirror.ErrNoLog) {
			err = nil // its link has yet to create the replica
		}
		f.task().Report(ctx, err)
		sys.Sleep(ctx, backoff.Next())
	}
}

// pendingRecord is a record that is not yet in Recent.
type pendingRecord struct {
	control.Placed
	free bool // released by the gate
}

func (f *Follower) task() sys.Task {
	return sys.Task{Name: "read a control log", Log: geo.ControlLog(f.Region).Stream()}
}

// read reads until an error occurs.
func (f *Follower) read(ctx context.Context) error {
	held, err := f.Store.Lookup(ctx, geo.ControlLog(f.Region))
	if err != nil {
		return err
	}
	stored, err := held.Extent(ctx)
	if err == nil {
		stored.Last, err = held.LastReadable(ctx, stored)
	}
	if err != nil {
		return err
	}
	reader, err := held.Read(ctx, max(f.next, 1))
	if errors.Is(err, logstore.ErrBeyondEnd) {
		f.Log.Warn("the control log is shorter than before, and may have been recreated: rereading it", "next", f.next)
		f.next = 1
		f.gate = control.Gate{}
		f.pending = nil
		f.Recent.Forget(f.Region)
		f.HasRead(0)
	}
	if err != nil {
		return err
	}
	defer reader.Close()
	defer f.task().Connected(ctx)()
	for {
		if stored.Entries == 0 || f.next > stored.Last {
			f.OnReplayed()
		}
		batch, err := f.nextBatch(ctx, reader)
		if err != nil {
			return err
		}
		for i := range batch {
			f.take(ctx, &batch[i])
			f.HasRead(batch[i].Offset)
		}
		f.release(ctx)
	}
}

// nextBatch returns the next entries. While records are held, it returns none after recheckInterval.
func (f *Follower) nextBatch(ctx context.Context, reader mirror.Reader) ([]entry.Entry, error) {
	if f.gate.Held() == 0 {
		return reader.Next(ctx)
	}
	short, cancel := context.WithTimeout(ctx, recheckInterval)
	defer cancel()
	nextBatch, err := reader.Next(short)
	if err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return nil, nil
	}
	return nextBatch, err
}

func (f *Follower) take(ctx context.Context, e *entry.Entry) {
	f.next = e.Offset + 1
	r, err := control.Decode(e.Body)
	if err != nil {
		f.Log.Warn("skipping an invalid control log record", "offset", e.Offset, "error", err)
		return
	}
	r = r.StoredAt(f.Region, e.Offset)
	if !f.OnRead(ctx, r) {
		return
	}
	p := &pendingRecord{Placed: control.Placed{Record: r, At: e.Offset}}
	f.gate.Add(p.Placed)
	f.pending = append(f.pending, p)
}

func (f *Follower) release(ctx context.Context) {
	known := map[string]control.Position{} // many records name the same log
	released := f.gate.Release(func(log string) control.Position {
		position, ok := known[log]
		if !ok {
			position = f.position(ctx, log)
			known[log] = position
		}
		return position
	})
	for _, r := range released {
		f.OnRelease(r.Record)
		at, _ := slices.BinarySearchFunc(f.pending, r.At, func(p *pendingRecord, o geo.Offset) int { return cmp.Compare(p.At, o) })
		f.pending[at].free = true
	}
	for len(f.pending) > 0 && f.pending[0].free {
		f.Recent.Add(Event{Record: f.pending[0].Record, Origin: f.Region, Offset: f.pending[0].At})
		f.pending = f.pending[1:]
	}
}

// position returns how far this region has replicated a log. If the broker does not respond, the log counts as lagging.
// A log that this region does not hold, or whose link is halted, is not waited for.
func (f *Follower) position(ctx context.Context, stream string) control.Position {
	id, err := geo.ParseCommitLog(stream)
	log := f.Workers.Find(id)
	if err != nil || log == nil {
		return control.Position{}
	}
	if !log.IsOrigin() && log.Link.Status().State == mirror.StateHalted {
		return control.Position{}
	}
	held, err := f.Store.Lookup(ctx, id)
	if err != nil {
		return control.Position{Held: true}
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return control.Position{Held: true}
	}
	return control.Position{Held: true, Last: extent.Last, Epochs: extent.Epochs}
}
