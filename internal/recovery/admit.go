package recovery

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/logs"
	"geomq/internal/sys"
)

// admitProducers opens the log to producers, unless there is a reason to keep it fenced, such as a full disk.
func (l *Origin) admitProducers(ctx context.Context, held logs.Stored) error {
	if err := held.EraseDeleted(ctx); err != nil {
		return err
	}
	if err := l.applyLayout(ctx, held); err != nil {
		return err
	}
	if _, err := l.queue.Advance(ctx, held); err != nil {
		return err
	}
	if l.queue.Former() { // open only for readers
		if _, err := held.Fence(ctx); err != nil {
			return err
		}
		l.settled(held, "")
		return nil
	}
	if err := held.RecallIDs(ctx); err != nil {
		return err
	}
	l.manager.Regions.AwaitAnswer(ctx)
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

// applyLayout sets the queue layout on a copy that becomes the master's. Links replicate epochs, but not the layout.
func (l *Origin) applyLayout(ctx context.Context, held logs.Stored) error {
	if len(l.manager.Config.Broker.Nodes) == 0 {
		return nil
	}
	own, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	return held.Respread(ctx, own.Epochs, l.queue.Spread(), l.Config.Topics)
}

// unfence opens the log to producers.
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

// KeepFenced opens a control log, which only this node writes.
func (l *Origin) KeepFenced(ctx context.Context, held logs.Stored) error {
	if _, err := held.Fence(ctx); err != nil {
		return err
	}
	if err := held.BeginRestore(ctx, maxControlOffset); err != nil {
		return err
	}
	l.settled(held, "")
	return nil
}

const (
	// controlFenceInterval is how often the control log's leader checks its fence.
	controlFenceInterval = 2 * time.Second
	// fenceTimeout limits one attempt to fence the log. If the fence is removed concurrently, the broker would
	// otherwise keep querying the log's end for a minute.
	fenceTimeout = 5 * time.Second
)

// WatchFence keeps a clustered control log writable until ctx is cancelled. The leader sets the fence that the log's
// writers need. A leader change during that, or a late write by a former leader, can leave the log without it.
func (l *Origin) WatchFence(ctx context.Context) {
	kept := false
	for sys.Sleep(ctx, controlFenceInterval) {
		if !l.manager.Lead.Writes(ctx, l.Log) {
			kept = false
			continue
		}
		held := l.Stored()
		fenced, err := held.Fenced(ctx)
		if err == nil && !(kept && fenced) {
			short, cancel := context.WithTimeout(ctx, fenceTimeout)
			err = l.KeepFenced(short, held)
			cancel()
		}
		if kept = err == nil; !kept && ctx.Err() == nil {
			l.Logger.Warn("could not maintain the control log's fence, retrying", "error", err)
		}
	}
}

// maxControlOffset is higher than any offset of a control log.
const maxControlOffset = geo.Offset(1) << 62

// SyncFence fences the open log if refusal gives a reason, and removes the fence when there is none.
func (l *Origin) SyncFence(ctx context.Context, refusal string) error {
	is, err := l.isFenced(ctx)
	if err == nil && is && refusal == "" {
		refusal, err = l.queue.Waits(ctx)
	}
	if err != nil || !is && refusal == "" {
		return err
	}
	if refusal == "" && l.manager.Config.Broker.Clustered() {
		if doubt, err := l.checkClusterUnclean(ctx); err != nil || doubt { // it is about to be recovered again
			return err
		}
		if interrupted, err := l.resumeInterrupted(ctx); err != nil || interrupted {
			return err
		}
	}
	if is && refusal != "" { // the reason may have changed
		l.ShowFenced(refusal)
		return nil
	}
	held := l.Stored()
	text := "producers are admitted again"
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

// resumeInterrupted recovers the log again if a broker fenced it for a new epoch and lost leadership before it wrote
// the epoch's holes. Otherwise producers would write into those offsets.
func (l *Origin) resumeInterrupted(ctx context.Context) (interrupted bool, err error) {
	own, err := l.Stored().Extent(ctx)
	if err != nil || own.Epochs.Latest().First <= own.Last+1 {
		return false, err
	}
	l.Logger.Warn("the log was left fenced with an incomplete new epoch: recovering it again")
	l.Close()
	l.awaitOpen(ctx, false)
	return true, ctx.Err()
}

// ShowFenced records in the status why the open log accepts no writes.
func (l *Origin) ShowFenced(refusal string) {
	l.Update(func(s *logs.State) { s.Fenced = refusal })
}

// isFenced reports whether the open log rejects producers. In a cluster, the previous leader may have fenced it.
func (l *Origin) isFenced(ctx context.Context) (bool, error) {
	if l.manager.Config.Broker.Clustered() {
		return l.Stored().Fenced(ctx)
	}
	return l.State().Fenced != "", nil
}
