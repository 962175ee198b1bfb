package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/wan"
	"geomq/internal/node/replication/recovery/machine"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

const (
	// restoreSlack is how far beyond a holder's reported end a restore is announced, since the holder may have received
	// more from another one.
	restoreSlack = 1_000_000
	// pullTimeout is how long a pull may make no progress.
	pullTimeout = 10 * time.Second
	// pullPollInterval is how often the progress of a pull is checked.
	pullPollInterval = 100 * time.Millisecond
)

// markUnclean marks the log as unclean before any repair, so that it does not look safe after a crash. It also
// checkpoints the offsets that other regions reported, because they may be unreachable during the next recovery.
func (rec *recovery) markUnclean() error {
	unclean, stream := rec.machine.UncleanReason(), rec.origin.ID.Stream()
	if unclean == "" {
		return nil
	}
	if rec.rebuilding {
		unclean = checkpoint.Rebuilding.Reason()
	}
	if err := rec.origin.DataDir.Marker.MarkUnclean(stream, unclean); err != nil {
		return err
	}
	return rec.origin.DataDir.Checkpoints.RaiseFloor(stream, rec.machine.Floor())
}

// setEpochs returns when the table is on disk, since later steps depend on it.
func (rec *recovery) setEpochs(ctx context.Context, table geo.Epochs) error {
	if err := rec.held.SetEpochs(ctx, table); err != nil {
		return err
	}
	return rec.held.Flush(ctx)
}

// pullBack fetches the entries that this region lost from a holder.
func (rec *recovery) pullBack(ctx context.Context, step machine.PullBack) (machine.Event, error) {
	if err := rec.markUnclean(); err != nil {
		return nil, err
	}
	last, err := rec.held.Fence(ctx)
	if err != nil {
		return nil, err
	}
	// The holders may have deleted entries while this origin was away, and the link accepts only known holes.
	fetcher := logs.ProvisionalFetcher{Log: rec.origin.Log}
	if err := fetcher.Fetch(ctx, rec.purged); err != nil {
		return nil, err
	}
	// Seals beyond the end belong to lost entries.
	if err := rec.held.DropSeals(ctx, last); err != nil {
		return nil, err
	}
	if err := rec.held.BeginRestore(ctx, step.Through+restoreSlack); err != nil {
		return nil, err
	}
	if step.KeepEpochs > 0 {
		if err := rec.held.CutEpochs(ctx, step.KeepEpochs); err != nil {
			return nil, err
		}
	}
	if step.Table != nil {
		if err := rec.jump(ctx, last, step); err != nil {
			return nil, err
		}
	}
	rec.origin.manager.Limits.AwaitOverrides(ctx, rec.origin.ID)
	began := time.Now()
	failed, err := rec.pullPast(ctx, step)
	if err != nil {
		return nil, err
	}
	if err := rec.held.EndRestore(ctx); err != nil {
		return nil, err
	}
	own, err := rec.held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	if failed != nil && own.Last < step.Through {
		failed.Own = own
		rec.waited += min(time.Since(began), pullTimeout)
		return *failed, nil
	}
	return machine.PulledBack{Own: own}, nil
}

// jump empties the log and continues at the holders' first offset, because the origin's retention had removed
// everything before it. If it is interrupted, recovery decides again.
func (rec *recovery) jump(ctx context.Context, last geo.Offset, step machine.PullBack) error {
	if err := rec.held.Trim(ctx, last+1); err != nil {
		return err
	}
	if err := rec.setEpochs(ctx, step.Table); err != nil {
		return err
	}
	return rec.held.SkipTo(ctx, last, step.First-1)
}

// pull runs a link from the holders into the log until it reaches step.Through, or returns the reason why it did not.
func (rec *recovery) pull(ctx context.Context, step machine.PullBack) *machine.PullFailed {
	cfg := rec.origin.manager.Link(rec.origin.ID, step.From)
	cfg.NoOrigin, cfg.Until = true, step.Through
	cfg.Admission = nil // waiting for admission would count against the holder
	link := mirror.NewLink(cfg)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		link.Run(ctx)
	}()
	defer func() { <-done }()
	defer cancel()
	ticker := time.NewTicker(pullPollInterval)
	defer ticker.Stop()
	var applied geo.Offset
	var deletions uint64
	lastProgress := time.Now()
	for {
		select {
		case <-done:
			return nil
		case <-ticker.C:
		}
		s := link.Status()
		rec.showPulled(&s)
		rateLimited := s.Unpaid > 0
		if s.Applied > applied || s.Deletions > deletions || rateLimited { // deletions are sent before any entry
			applied = max(applied, s.Applied)
			deletions = max(deletions, s.Deletions)
			lastProgress = time.Now()
		}
		halted := s.State == mirror.StateHalted
		handshake := wan.HandshakeRoundTrips * wan.MaxLatency(cfg.Dialer, s.From)
		if halted || time.Since(lastProgress) > pullTimeout+handshake {
			return &machine.PullFailed{Region: s.From, Contradicts: halted && s.Cause.Contradicts(), Reason: s.Reason}
		}
	}
}

// newEpoch starts the decided epoch. The table is recorded before the holes are written, so that recovery can complete
// it after a crash.
func (rec *recovery) newEpoch(ctx context.Context, step machine.NewEpoch) (machine.Event, error) {
	if err := rec.markUnclean(); err != nil {
		return nil, err
	}
	if err := rec.origin.manager.Role.Reserve(ctx, rec.origin.ID, step.Table, step.Epoch.First-1); err != nil {
		return nil, err
	}
	last, err := rec.held.Fence(ctx)
	if err != nil {
		return nil, err
	}
	// Another broker has led meanwhile and removed the fence. The table would exclude the entries that it has acknowledged.
	if last >= step.Skip.First && last != step.Skip.Last {
		return nil, errOutdated
	}
	for _, r := range step.Retire {
		if err := rec.held.Retire(ctx, r, step.Why); err != nil {
			return nil, err
		}
	}
	if err := rec.held.DropSeals(ctx, last); err != nil {
		return nil, err
	}
	if err := rec.setEpochs(ctx, step.Table); err != nil {
		return nil, err
	}
	rec.reportEpoch(step)
	return rec.skip(ctx, step.Epoch.First-1)
}

// skip turns the offsets from the log's end up to through into holes.
func (rec *recovery) skip(ctx context.Context, through geo.Offset) (machine.Event, error) {
	last, err := rec.held.Fence(ctx)
	if err != nil {
		return nil, err
	}
	if err := rec.held.SkipTo(ctx, last, through); err != nil {
		return nil, err
	}
	own, err := rec.held.Extent(ctx)
	return machine.Executed{Own: own}, err
}

// admit completes recovery and admits producers.
func (rec *recovery) admit(ctx context.Context) error {
	l := rec.origin
	own, err := rec.held.Extent(ctx)
	if err != nil {
		return err
	}
	if err := rec.recoverDeletions(ctx); err != nil {
		return err
	}
	if len(rec.purged) > 0 {
		rec.showStep("applies the deletions that were made while it was unavailable")
		if err := l.manager.Purges.CatchUpOnPurges(ctx, l.Log); err != nil {
			return err
		}
	}
	if err := rec.origin.manager.Role.Reserve(ctx, rec.origin.ID, own.Epochs, own.Last); err != nil {
		return err
	}
	rec.settled = true // from here on it may be recorded as open
	if err := l.DataDir.Settle(l.ID, own.Last); err != nil {
		return fmt.Errorf("record that %s is open: %w", l.ID, err)
	}
	if l.manager.Role.SharesStreams() {
		if err := errors.Join(l.share(ctx, rec.held), rec.held.Trust(ctx)); err != nil {
			return err
		}
	}
	if err := rec.reportLeftovers(); err != nil {
		return err
	}
	l.manager.Gossip.Opened(own.Epochs.Latest().Number)
	if l.ID.Control() {
		return l.KeepFenced(ctx, rec.held)
	}
	if last := own.Epochs.Generation(); last > 0 {
		l.queue.RestoreGeneration(ctx, last)
	}
	if err := l.admitProducers(ctx, rec.held); err != nil {
		return err
	}
	l.Events.Record(control.Record{
		Kind: control.LogOpened, Key: l.Key(control.LogOpening), Log: l.ID.Stream(),
		Epoch: own.Epochs.Latest().Number, Offset: own.Last, Text: fmt.Sprintf("%s is open in %s at offset %d", l.ID, l.Region, own.Last+1),
	})
	return nil
}
