package events

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/geo/sleep"
	"geomq/mirror"
	"geomq/node/logs"
)

const (
	// Remembered is how many events a node keeps in memory.
	Remembered = 10_000
	// gatePause is how often held records are looked at again.
	gatePause = time.Second
)

// Follower reads one region's control log as this region holds it, and puts its records into the
// Recent, in their order, when the logs that they name have come as far here.
type Follower struct {
	Region geo.Region
	Store  *logs.Store
	Recent *Recent
	Log    *slog.Logger
	// Log by its name, as the node works on it, or nil.
	Find func(geo.CommitLog) *logs.Log
	// Take hears of each record as soon as it is read, and tells whether it is one for people. Let
	// hears of those when the logs that they name have come as far.
	Take func(ctx context.Context, r control.Record) (people bool)
	Let  func(control.Record)
	// HasRead hears up to which offset records were taken; 0: they are read again.
	HasRead func(geo.Offset)

	next geo.Offset
	gate control.Gate
	// Records that are not in Recent yet, in the order of their offsets: held by
	// the gate, or behind one that is. A cursor is an offset, so whoever was shown
	// a record is never shown one in front of it.
	behind []*placed
}

// Run reads until ctx ends.
func (f *Follower) Run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := f.read(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, mirror.ErrNoLog) {
			f.Log.Debug("reading the control log again", "error", err)
		}
		sleep.For(ctx, gatePause)
	}
}

// placed is a record on its way into Recent.
type placed struct {
	control.Placed
	free bool // the gate has let it go
}

// read reads until something fails.
func (f *Follower) read(ctx context.Context) error {
	held, err := f.Store.Held(ctx, geo.ControlLog(f.Region))
	if err != nil {
		return err
	}
	reader, err := held.Read(ctx, max(f.next, 1))
	if errors.Is(err, broker.ErrBeyondEnd) {
		f.Log.Warn("the control log ends before what was read of it, as if it was made anew: reading all of it again", "next", f.next)
		f.next, f.gate, f.behind = 1, control.Gate{}, nil
		f.Recent.Forget(f.Region)
		f.HasRead(0)
	}
	if err != nil {
		return err
	}
	defer reader.Close()
	for {
		some, err := f.some(ctx, reader)
		if err != nil {
			return err
		}
		for i := range some {
			f.take(ctx, &some[i])
			f.HasRead(some[i].Offset)
		}
		f.release(ctx)
	}
}

// some returns what comes next, or nothing after a pause while records are held.
func (f *Follower) some(ctx context.Context, reader mirror.Reader) ([]entry.Entry, error) {
	if f.gate.Held() == 0 {
		return reader.Next(ctx)
	}
	short, cancel := context.WithTimeout(ctx, gatePause)
	defer cancel()
	some, err := reader.Next(short)
	if err != nil && ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded) {
		return nil, nil
	}
	return some, err
}

func (f *Follower) take(ctx context.Context, e *entry.Entry) {
	f.next = e.Offset + 1
	r, err := control.Decode(e.Body)
	if err != nil {
		f.Log.Warn("passed over what is no record", "offset", e.Offset, "error", err)
		return
	}
	if !f.Take(ctx, r) {
		return
	}
	p := &placed{Placed: control.Placed{Record: r, At: e.Offset}}
	f.gate.Add(p.Placed)
	f.behind = append(f.behind, p)
}

func (f *Follower) release(ctx context.Context) {
	known := map[string]control.Standing{} // many records name the same log
	released := f.gate.Release(func(log string) control.Standing {
		standing, ok := known[log]
		if !ok {
			standing = f.standing(ctx, log)
			known[log] = standing
		}
		return standing
	})
	for _, r := range released {
		f.Let(r.Record)
		at, _ := slices.BinarySearchFunc(f.behind, r.At, func(p *placed, o geo.Offset) int { return cmp.Compare(p.At, o) })
		f.behind[at].free = true
	}
	for len(f.behind) > 0 && f.behind[0].free {
		f.Recent.Add(Event{Record: f.behind[0].Record, Origin: f.Region, Offset: f.behind[0].At})
		f.behind = f.behind[1:]
	}
}

// standing is how far this region holds a log. While its broker does not answer
// it counts as not far enough. Nothing is waited for that may never come: a log
// that this region does not keep, or whose link is halted until a person comes.
func (f *Follower) standing(ctx context.Context, stream string) control.Standing {
	id, err := geo.ParseCommitLog(stream)
	d := f.Find(id)
	if err != nil || d == nil {
		return control.Standing{}
	}
	if !d.IsOrigin() && d.Link.Status().State == mirror.StateHalted {
		return control.Standing{}
	}
	held, err := f.Store.Lookup(ctx, id)
	if err != nil {
		return control.Standing{Held: true}
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return control.Standing{Held: true}
	}
	return control.Standing{Held: true, Last: extent.Last, Epochs: extent.Epochs}
}
