package recovery

import (
	"context"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// admitProducers opens the log to producers, unless there is a reason to keep it fenced, such as a full disk.
func (origin *Origin) admitProducers(ctx context.Context, held logs.Stored) error {
	if err := held.EraseDeleted(ctx); err != nil {
		return err
	}
	if err := origin.applyLayout(ctx, held); err != nil {
		return err
	}
	if _, err := origin.queue.Advance(ctx, held); err != nil {
		return err
	}
	if origin.queue.Former() { // open only for readers
		if _, err := held.Fence(ctx); err != nil {
			return err
		}
		origin.settled(held, "")
		return nil
	}
	origin.manager.Regions.AwaitAnswer(ctx)
	why := origin.Gate.Why()
	if why == "" {
		var err error
		if why, err = origin.queue.WaitReason(ctx); err != nil {
			return err
		}
	}
	if why != "" {
		if _, err := held.Fence(ctx); err != nil {
			return err
		}
		origin.settled(held, why)
		return nil
	}
	if err := origin.unfence(ctx, held); err != nil {
		return err
	}
	origin.settled(held, "")
	return nil
}

// applyLayout sets the queue layout on a copy that becomes the master's. Links replicate epochs, but not the layout.
func (origin *Origin) applyLayout(ctx context.Context, held logs.Stored) error {
	if !origin.manager.Role.HasStandbys() {
		return nil
	}
	own, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	return held.Respread(ctx, own.Epochs, origin.queue.Spread(), origin.Current().Topics)
}

// unfence opens the log to producers.
func (origin *Origin) unfence(ctx context.Context, held logs.Stored) error {
	fenced, err := held.Fenced(ctx)
	if err == nil && fenced {
		err = held.Unfence(ctx, origin.Current().Topics)
	}
	if err != nil {
		return err
	}
	return origin.queue.Admit()
}

// KeepFenced opens a control log, which only this node writes.
func (origin *Origin) KeepFenced(ctx context.Context, held logs.Stored) error {
	if _, err := held.Fence(ctx); err != nil {
		return err
	}
	if err := held.BeginRestore(ctx, maxControlOffset); err != nil {
		return err
	}
	origin.settled(held, "")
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
// writers need, and announces the offsets that they may write. A leader change during that, or a late configuration
// update by a former leader, can leave the log without either.
func (origin *Origin) WatchFence(ctx context.Context) {
	task := origin.Task("maintain the control log's fence")
	kept := false
	for sys.Sleep(ctx, controlFenceInterval) {
		if !origin.manager.Role.Writes(ctx, origin.Log) {
			kept = false
			task.Report(ctx, nil)
			continue
		}
		if unclean, err := origin.checkClusterUnclean(ctx); err == nil && unclean {
			origin.Logger.Warn("the control log may have lost its newest records: recovering it again")
			origin.Close()
			origin.awaitOpen(ctx, false)
		}
		held := origin.Stored()
		writable, err := acceptsRecords(ctx, held)
		if err == nil && !(kept && writable) {
			short, cancel := context.WithTimeout(ctx, fenceTimeout)
			err = origin.KeepFenced(short, held)
			cancel()
		}
		kept = err == nil
		task.Report(ctx, err)
	}
}

// acceptsRecords reports whether a control log is fenced and all of its offsets are announced.
func acceptsRecords(ctx context.Context, held logs.Stored) (bool, error) {
	fenced, err := held.Fenced(ctx)
	if err != nil || !fenced {
		return false, err
	}
	announced, err := held.Announced(ctx)
	return announced >= maxControlOffset, err
}

// maxControlOffset is higher than any offset of a control log.
const maxControlOffset = geo.Offset(1) << 62

// SyncFence fences the open log if refusal gives a reason, and removes the fence when there is none.
func (origin *Origin) SyncFence(ctx context.Context, refusal string) error {
	fenced, err := origin.isFenced(ctx)
	if err == nil && fenced && refusal == "" {
		refusal, err = origin.queue.WaitReason(ctx)
	}
	if err != nil {
		return err
	}
	if !fenced && refusal == "" {
		return nil
	}
	if refusal == "" && origin.manager.Role.SharesStreams() {
		if unclean, err := origin.checkClusterUnclean(ctx); err != nil || unclean { // it is about to be recovered again
			return err
		}
		if interrupted, err := origin.resumeInterrupted(ctx); err != nil || interrupted {
			return err
		}
	}
	if fenced && refusal != "" { // the reason may have changed
		origin.ShowFenced(refusal)
		return nil
	}
	held := origin.Stored()
	text := "producers are admitted again"
	if refusal == "" {
		if err := origin.unfence(ctx, held); err != nil {
			return err
		}
	} else {
		end, err := held.Fence(ctx)
		if err != nil {
			return err
		}
		text = fmt.Sprintf("closed at offset %d: %s", end, refusal)
	}
	origin.ShowFenced(refusal)
	origin.Event(control.LogFenced, text)
	return nil
}

// resumeInterrupted recovers the log again if a broker fenced it for a new epoch and lost leadership before it wrote
// the epoch's holes. Otherwise producers would write into those offsets.
func (origin *Origin) resumeInterrupted(ctx context.Context) (interrupted bool, err error) {
	own, err := origin.Stored().Extent(ctx)
	if err != nil || !hasIncompleteEpoch(own) {
		return false, err
	}
	origin.Logger.Warn("the log was left fenced with an incomplete new epoch: recovering it again")
	origin.Close()
	origin.awaitOpen(ctx, false)
	return true, ctx.Err()
}

// ShowFenced records in the status why the open log accepts no writes.
func (origin *Origin) ShowFenced(refusal string) {
	origin.Update(func(s *logs.State) { s.Fenced = refusal })
}

// isFenced reports whether the open log rejects producers. In a cluster, the previous leader may have fenced it.
func (origin *Origin) isFenced(ctx context.Context) (bool, error) {
	if origin.manager.Role.SharesStreams() {
		return origin.Stored().Fenced(ctx)
	}
	return origin.State().Fenced != "", nil
}
