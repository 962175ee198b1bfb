package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/node/replication/recovery/machine"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// setAsideReason is the ledger reason of the entries that belong back in a log that is being rebuilt. It is stored and
	// compared, so it must not change.
	setAsideReason = "offsets were lacking in the middle of the log at its origin, which was made anew from other regions; this entry was at the origin alone"
	// lostReason is the stored reason of deletions for entries that no region has.
	lostReason = geo.LostPrefix + "a power cut took them at the origin, and no region has them"
	// putBackBatch is how many entries are restored from the ledger at once.
	putBackBatch = 64
)

// firstSurvey skips the search for holes if the log is unclean only because of a master change, which cannot lose
// entries in its middle.
func (rec *recovery) firstSurvey(ctx context.Context) (machine.Event, error) {
	if checkpoint.CauseOf(rec.machine.UncleanReason()) != checkpoint.HandedOver {
		if err := rec.explainHoles(ctx); err != nil {
			return nil, err
		}
		return rec.survey(ctx, "")
	}
	own, err := rec.held.Extent(ctx)
	return machine.ScanResult{Own: own}, err
}

// survey finds the log's missing offsets and the state of earlier repairs. refused is the reason why the last step
// could not be executed.
func (rec *recovery) survey(ctx context.Context, refused string) (machine.Event, error) {
	own, err := rec.held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	s := machine.ScanResult{Own: own, Refused: refused}
	if s.Missing, err = rec.held.Unexplained(ctx); err != nil {
		return nil, err
	}
	if s.Lost, err = rec.lostOffsets(ctx); err != nil {
		return nil, err
	}
	if rec.rebuilding {
		s.Kept, err = rec.savedEntries(ctx, own)
	}
	return s, err
}

// lostOffsets returns the offsets that are recorded as lost.
func (rec *recovery) lostOffsets(ctx context.Context) (lost geo.Ranges, err error) {
	known, err := rec.held.Store.Records.Deletions.All(ctx, rec.origin.ID)
	for i := range known {
		for at, offset := range known[i].Offsets {
			if known[i].Digests[at] == (entry.Digest{}) {
				lost = append(lost, geo.Range{First: offset, Last: offset})
			}
		}
	}
	return geo.Union(lost), err
}

// savedEntries returns the ledger entries that belong after the log's end.
func (rec *recovery) savedEntries(ctx context.Context, own geo.Extent) (kept []machine.Kept, err error) {
	rec.kept = map[geo.Offset]string{}
	epochs := map[geo.Offset]uint64{}
	err = rec.origin.Store.Records.Ledger.Each(ctx, ledger.Filter{Log: rec.origin.ID, Pending: true}, func(r ledger.Record) error {
		if r.Reason == setAsideReason && r.Entry.Offset > own.Last {
			rec.kept[r.Entry.Offset], epochs[r.Entry.Offset] = r.ID, r.Epoch
		}
		return nil
	})
	offsets := make([]geo.Offset, 0, len(epochs))
	for offset := range epochs {
		offsets = append(offsets, offset)
	}
	slices.Sort(offsets)
	for _, r := range geo.RangesOf(offsets) {
		for first := r.First; first <= r.Last; {
			k := machine.Kept{Epoch: epochs[first], Range: geo.Range{First: first, Last: first}}
			for k.Range.Last < r.Last && epochs[k.Range.Last+1] == k.Epoch {
				k.Range.Last++
			}
			kept, first = append(kept, k), k.Range.Last+1
		}
	}
	return kept, err
}

// writeOff records entries that no region has as deletions. It numbers them only once all regions have reported their
// deletions.
func (rec *recovery) writeOff(ctx context.Context, step machine.WriteOff) (machine.Event, error) {
	if err := rec.markUnclean(); err != nil {
		return nil, err
	}
	if _, err := rec.held.Fence(ctx); err != nil {
		return nil, err
	}
	l := rec.origin
	l.deleting.Lock()
	defer l.deleting.Unlock()
	if err := l.Store.Records.Deletions.MarkUnverified(ctx, l.ID); err != nil {
		return nil, err
	}
	pending, err := l.syncDeletions(ctx, rec.held, l.Regions())
	if err != nil {
		return nil, err
	}
	for region, why := range pending {
		return rec.survey(ctx, fmt.Sprintf("%s did not report its deletions (%v)", region, why))
	}
	missing, err := rec.held.Unexplained(ctx) // the fetched deletions may explain some
	if err != nil {
		return nil, err
	}
	if offsets := geo.Common(step.Offsets, missing); len(offsets) > 0 {
		if err := rec.recordLost(ctx, offsets); err != nil {
			return nil, err
		}
	}
	return rec.survey(ctx, "")
}

// recordLost records lost entries as deletions with zero digests. Seals that include their real digests could never
// match again, so they are dropped and recomputed.
func (rec *recovery) recordLost(ctx context.Context, lost geo.Ranges) error {
	if err := rec.held.DropSeals(ctx, lost[0].First-1); err != nil {
		return err
	}
	l := rec.origin
	if err := rec.held.RecordDeletions(ctx, logs.EmptyDeletions(lost), lostReason, func(uint64) {}); err != nil {
		return err
	}
	l.Events.Record(control.Record{
		Kind: control.LogDeleted, Key: fmt.Sprintf("%s/lost/%d", l.Key(control.LogDeleted), lost[0].First), Log: l.ID.Stream(), Offset: lost[len(lost)-1].Last,
		Text: fmt.Sprintf("%d acknowledged messages of %s, offsets %s, are lost: they are gone from the origin's disk, and no region has them. The loss is recorded, so replication continues", lost.Len(), l.ID, lost.List()),
	})
	return nil
}

// repair restores the missing entries in place.
func (rec *recovery) repair(ctx context.Context, step machine.Rebuild) (machine.Event, error) {
	if err := rec.markUnclean(); err != nil {
		return nil, err
	}
	l, began := rec.origin, time.Now()
	failed := l.manager.Repairer.RepairMissing(ctx, l.ID, step.From)
	missing, err := rec.held.Unexplained(ctx)
	if err != nil {
		return nil, err
	}
	if missing.Len() < step.Missing.Len() {
		return rec.survey(ctx, "")
	}
	sys.Sleep(ctx, retryDelay)
	rec.waited += time.Since(began)
	if rec.waited < l.openWait() {
		return rec.survey(ctx, "")
	}
	return rec.survey(ctx, fmt.Sprint(cmp.Or(failed, errors.New("the leader's copy is not on this broker"))))
}

// rebuild removes a diverged log, once the regions that have its entries have confirmed that again and the entries that
// only this region has are in the ledger. If the removal is interrupted, the next start completes it.
func (rec *recovery) rebuild(ctx context.Context, step machine.Rebuild) (machine.Event, error) {
	rec.rebuilding = true
	if err := rec.markUnclean(); err != nil {
		return nil, err
	}
	if _, err := rec.held.Fence(ctx); err != nil {
		return nil, err
	}
	kept := uint64(0)
	for _, r := range step.Keep {
		entries, unread, err := rec.origin.Store.Records.CopyReadable(ctx, rec.held, r, setAsideReason, step.Keep)
		if err != nil {
			return nil, err
		}
		if len(unread) > 0 {
			return rec.survey(ctx, fmt.Sprintf("only this region has entries at offsets %s, and they cannot be read", unread.List()))
		}
		kept += uint64(len(entries))
	}
	if began := time.Now(); !rec.confirmed(ctx, step) {
		rec.waited += time.Since(began)
		return machine.Tick{Elapsed: rec.waited}, nil
	}
	l := rec.origin
	if _, _, err := l.Store.Records.CopyReadable(ctx, rec.held, step.Diverged, divergedReason, geo.Ranges{step.Diverged}); err != nil {
		return nil, err
	}
	l.Event(control.LogRepaired, fmt.Sprintf("%s has moved its diverged entries %s to the ledger at its origin %s, and is being rebuilt from %s; %d entries that no other region has are kept in the ledger until they are restored",
		l.ID, step.Diverged, l.ID.Origin, geo.Names(slices.Sorted(slices.Values(step.From))), kept))
	if err := l.manager.Broker.RemoveOrigin(ctx, l.ID); err != nil {
		return nil, err
	}
	home := ""
	if l.Pinned {
		home = l.manager.Config.Node
	}
	if !l.create(ctx, home) {
		return nil, ctx.Err()
	}
	rec.held = l.Stored()
	if _, err := rec.held.Fence(ctx); err != nil {
		return nil, err
	}
	return rec.survey(ctx, "")
}

// confirmed queries the source regions of a rebuild again, and reports whether the decision still holds.
func (rec *recovery) confirmed(ctx context.Context, step machine.Rebuild) bool {
	l := rec.origin
	for _, region := range step.From {
		ctx, cancel := context.WithTimeout(ctx, logs.SlowQueryTimeout)
		state, err := mirror.QueryForRecovery(ctx, l.Querier, region, l.ID, true)
		cancel()
		if err != nil {
			state.Problem = err.Error()
		}
		rec.machine.Step(replyEvent(region, state))
	}
	again, is := rec.machine.Decision().(machine.Rebuild)
	return is && again.Diverged == step.Diverged && slices.Equal(again.Keep, step.Keep) && slices.Equal(again.From, step.From)
}

// putBack restores entries from the ledger at their original offsets.
func (rec *recovery) putBack(ctx context.Context, step machine.PutBack) (machine.Event, error) {
	if err := rec.markUnclean(); err != nil {
		return nil, err
	}
	last, err := rec.held.Fence(ctx)
	if err != nil {
		return nil, err
	}
	if step.Table != nil {
		if err := rec.setEpochs(ctx, step.Table); err != nil {
			return nil, err
		}
	}
	if err := rec.held.SkipTo(ctx, last, step.Range.First-1); err != nil {
		return nil, err
	}
	if err := rec.held.BeginRestore(ctx, step.Range.Last); err != nil {
		return nil, err
	}
	ids, failed := rec.appendKept(ctx, step.Range.First-1, step.Range)
	if err := rec.held.EndRestore(ctx); err != nil {
		return nil, err
	}
	if failed != nil {
		return nil, failed
	}
	if err := rec.held.Flush(ctx); err != nil {
		return nil, err
	}
	own, err := rec.held.Extent(ctx)
	for i, id := range ids {
		if offset := step.Range.First + geo.Offset(i); err == nil && offset <= own.Last {
			as := fmt.Sprintf("%s/%d/%d", rec.origin.ID.Stream(), own.Epochs.At(offset), offset)
			err = rec.origin.Store.Records.Ledger.MarkRepublished(ctx, id, as, time.Now())
		}
	}
	return machine.PutBackDone{Own: own}, err
}

// appendKept appends ledger entries, waits until the broker has stored them, and returns their record IDs.
func (rec *recovery) appendKept(ctx context.Context, last geo.Offset, r geo.Range) (ids []string, err error) {
	appender, err := rec.held.Append(ctx, last, func(geo.Offset) {})
	if err != nil {
		return nil, err
	}
	defer appender.Close()
	var batch []entry.Entry
	for offset := r.First; offset <= r.Last; offset++ {
		record, err := rec.origin.Store.Records.Ledger.Show(ctx, rec.kept[offset])
		if err != nil {
			return nil, err
		}
		ids, batch = append(ids, record.ID), append(batch, record.Entry)
		if offset < r.Last && len(batch) < putBackBatch {
			continue
		}
		if err := appender.Append(ctx, batch); err != nil {
			return nil, err
		}
		batch = batch[:0:0]
	}
	return ids, appender.Skip(ctx, r.Last) // skips nothing; only waits
}

// pullPast pulls past offsets that are recorded as lost, which the holders may not know yet.
func (rec *recovery) pullPast(ctx context.Context, step machine.PullBack) (*machine.PullFailed, error) {
	lost, err := rec.lostOffsets(ctx)
	if err != nil {
		return nil, err
	}
	if len(lost) == 0 {
		return rec.pull(ctx, step), nil
	}
	if err := rec.held.SetGaps(ctx, lost); err != nil {
		return nil, err
	}
	failed := rec.pull(ctx, step)
	return failed, rec.held.SetGaps(ctx, nil)
}

// reportLeftovers reports the holes that recovery could not repair. The log stays unclean, so the next start tries
// again.
func (rec *recovery) reportLeftovers() error {
	missing, why := rec.machine.Left()
	if why == "" || len(missing) == 0 {
		return nil
	}
	l := rec.origin
	text := fmt.Sprintf("offsets %s of %s are missing %s", missing[:min(len(missing), 5)].List(), l.ID, why)
	l.Logger.Error("holes remain in the log", "offsets", missing.List(), "why", why)
	l.Update(func(s *logs.State) { s.Incomplete = text })
	return l.DataDir.Marker.MarkUnclean(l.ID.Stream(), "offsets were missing in its middle at its last recovery")
}
