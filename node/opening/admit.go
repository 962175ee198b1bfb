package opening

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/sleep"
	"geomq/node/logs"
)

// letIn gives the log to producers, unless the node's disk is full.
func (l *Origin) letIn(ctx context.Context, held logs.Stored) error {
	if err := held.EraseDeleted(ctx); err != nil {
		return err
	}
	if err := l.spreadCopy(ctx, held); err != nil {
		return err
	}
	if _, err := l.queue.Advance(ctx, held); err != nil {
		return err
	}
	if l.queue.Former() { // it is open for readers
		if _, err := held.Fence(ctx); err != nil {
			return err
		}
		l.settled(held, "")
		return nil
	}
	if err := held.RecallIDs(ctx); err != nil {
		return err
	}
	l.keeper.AwaitAnswer(ctx)
	why := l.Gate.Why()
	if why == "" {
		var err error
		if why, err = l.queue.Waits(ctx); err != nil {
			return err
		}
	}
	if why != "" {
		if _, err := held.Fence(ctx); err != nil {
			return err
		}
		l.settled(held, why)
		return nil
	}
	if err := l.unfence(ctx, held); err != nil {
		return err
	}
	l.settled(held, "")
	return nil
}

// spreadCopy has a copy that becomes the master's know how its log is spread: links bring
// epochs, and nothing of that.
func (l *Origin) spreadCopy(ctx context.Context, held logs.Stored) error {
	if len(l.keeper.Config.Broker.Nodes) == 0 {
		return nil
	}
	own, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	return held.Respread(ctx, own.Epochs, l.queue.Spread(), l.Config.Topics)
}

// unfence gives the log to producers.
func (l *Origin) unfence(ctx context.Context, held logs.Stored) error {
	fenced, err := held.Fenced(ctx)
	if err == nil && fenced {
		err = held.Unfence(ctx, l.Config.Topics)
	}
	if err != nil {
		return err
	}
	return l.queue.Admit()
}

// KeepFenced opens a control log: nobody but this node writes it.
func (l *Origin) KeepFenced(ctx context.Context, held logs.Stored) error {
	if _, err := held.Fence(ctx); err != nil {
		return err
	}
	if err := held.BeginRestore(ctx, everything); err != nil {
		return err
	}
	l.settled(held, "")
	return nil
}

const (
	// controlWatch is how often the node that leads the control log looks at its fence.
	controlWatch = 2 * time.Second
	// fencePatience bounds one try to put it up. If it is taken away meanwhile, the broker asks
	// in vain where the log ends, and would for a minute.
	fencePatience = 5 * time.Second
)

// WatchFence keeps the control log of several brokers writable until ctx ends. Whoever
// leads it puts the fence up that its writers need; a lead that moves in the middle of
// that, or a late write of somebody who led before, leaves it without.
func (l *Origin) WatchFence(ctx context.Context) {
	kept := false
	for sleep.For(ctx, controlWatch) {
		if !l.keeper.Lead.Writes(ctx, l.Log) {
			kept = false
			continue
		}
		held := l.Stored()
		fenced, err := held.Fenced(ctx)
		if err == nil && !(kept && fenced) {
			short, cancel := context.WithTimeout(ctx, fencePatience)
			err = l.KeepFenced(short, held)
			cancel()
		}
		if kept = err == nil; !kept && ctx.Err() == nil {
			l.Logger.Warn("could not look after the control log's fence, trying again", "error", err)
		}
	}
}

// everything is an offset behind all that a control log will ever have.
const everything = geo.Offset(1) << 62

// Obey fences the open log if there is a reason to, and takes the fence away if there
// is none any more.
func (l *Origin) Obey(ctx context.Context, refusal string) error {
	is, err := l.isFenced(ctx)
	if err == nil && is && refusal == "" {
		refusal, err = l.queue.Waits(ctx)
	}
	if err != nil || !is && refusal == "" {
		return err
	}
	if refusal == "" && l.keeper.Config.Broker.Clustered() {
		if doubt, err := l.learnDoubt(ctx); err != nil || doubt { // it is about to be opened anew
			return err
		}
		if half, err := l.halfOpened(ctx); err != nil || half {
			return err
		}
	}
	if is && refusal != "" { // it may have another reason by now
		l.ShowFenced(refusal)
		return nil
	}
	held := l.Stored()
	text := "producers are let in again"
	if refusal == "" {
		if err := l.unfence(ctx, held); err != nil {
			return err
		}
	} else {
		end, err := held.Fence(ctx)
		if err != nil {
			return err
		}
		text = fmt.Sprintf("closed at offset %d: %s", end, refusal)
	}
	l.ShowFenced(refusal)
	l.Event(control.LogFenced, text)
	return nil
}

// halfOpened opens the log again where it was fenced for a new epoch by a broker that lost
// its lead before that was made. Without its holes producers would write into them.
func (l *Origin) halfOpened(ctx context.Context) (half bool, err error) {
	own, err := l.Stored().Extent(ctx)
	if err != nil || own.Epochs.Latest().First <= own.Last+1 {
		return false, err
	}
	l.Logger.Warn("the log was left behind its fence in the middle of a new epoch: it is opened again")
	l.Close()
	l.awaitOpen(ctx, false)
	return true, ctx.Err()
}

// ShowFenced says why the open log takes nothing from producers.
func (l *Origin) ShowFenced(refusal string) {
	l.Change(func(s *logs.State) { s.Fenced = refusal })
}

// isFenced tells whether the open log takes nothing from producers. In a cluster
// the node that led it before may have fenced it.
func (l *Origin) isFenced(ctx context.Context) (bool, error) {
	if l.keeper.Config.Broker.Clustered() {
		return l.Stored().Fenced(ctx)
	}
	return l.Now().Fenced != "", nil
}
