package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

// An origin that may have lost deletion records fetches them from the other regions before it opens its log. Until
// every region has reported, it numbers no new deletion, because a lost one may have that number. This state is stored
// in the journal with the deletions.

// deletionSyncInterval is how often regions that have not reported are queried.
const deletionSyncInterval = 5 * time.Second

// recoverDeletions fetches the other regions' deletions if this region may have lost some. Regions that replied during
// recovery must report before the log opens; the others may report later.
func (rec *recovery) recoverDeletions(ctx context.Context) error {
	l, records := rec.origin, rec.origin.Store.Records.Deletions
	if l.ID.Control() {
		return nil
	}
	if rec.machine.MayHaveLostRecords() {
		if err := records.MarkUnverified(ctx, l.ID); err != nil {
			return err
		}
	}
	unverified, err := records.Unverified(ctx, l.ID)
	if err != nil || !unverified {
		return err
	}
	for attempt := 1; ; attempt++ {
		pending, err := l.syncDeletions(ctx, rec.held, rec.machine.Responders())
		if err != nil || len(pending) == 0 {
			return err
		}
		left := slices.ContainsFunc(rec.machine.Responders(), func(r geo.Region) bool { return pending[r] != nil })
		if !left || attempt >= maxAttempts {
			break
		}
		if !sys.Sleep(ctx, retryDelay) {
			return ctx.Err()
		}
	}
	l.manager.Tasks.Go(func() { l.syncDeletionsLoop(ctx, rec.held) })
	return nil
}

// syncDeletionsLoop queries the unreachable regions until all have reported.
func (origin *Origin) syncDeletionsLoop(ctx context.Context, held logs.Stored) {
	for sys.Sleep(ctx, deletionSyncInterval) {
		if !origin.deleting.TryLock() {
			continue
		}
		pending, err := origin.syncDeletions(ctx, held, origin.Regions())
		origin.deleting.Unlock()
		origin.Task("fetch the deletions of other regions").Report(ctx, err)
		if err == nil && len(pending) == 0 {
			return
		}
	}
}

// BeginDeletion serialises delete operations on the log. The caller must call end.
func (origin *Origin) BeginDeletion(ctx context.Context) (end func(), err error) {
	if !origin.deleting.TryLock() {
		return nil, fmt.Errorf("%w: another operation is deleting from %s", api.ErrRefused, origin.ID)
	}
	if err := origin.checkDeletionsVerified(ctx, origin.Stored()); err != nil {
		origin.deleting.Unlock()
		return nil, err
	}
	return origin.deleting.Unlock, nil
}

// checkDeletionsVerified refuses a delete operation while another region may know deletions that this one has lost,
// because the operation would reuse their numbers.
func (origin *Origin) checkDeletionsVerified(ctx context.Context, held logs.Stored) error {
	unverified, err := held.Store.Records.Deletions.Unverified(ctx, origin.ID)
	if err != nil || !unverified {
		return err
	}
	pending, err := origin.syncDeletions(ctx, held, origin.Regions())
	if err != nil || len(pending) == 0 {
		return err
	}
	var why []string
	for region, err := range pending {
		why = append(why, fmt.Sprintf("%s (%v)", region, err))
	}
	slices.Sort(why)
	return fmt.Errorf("%w: region %s lost records of %s, and not every other region has reported its deletions since: %s. Start these regions, or remove those that are gone permanently (geomq region remove --lost), and repeat the operation",
		api.ErrRefused, origin.ID.Origin, origin.ID, strings.Join(why, "; "))
}

// syncDeletions queries those of regions that have not reported, and executes the deletions that are missing locally.
// It returns the regions that still have to report, with the reasons. If there are none, the log's deletions are marked
// as verified. It must not be called concurrently.
func (origin *Origin) syncDeletions(ctx context.Context, held logs.Stored, regions []geo.Region) (pending map[geo.Region]error, err error) {
	records := held.Store.Records.Deletions
	own, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	replies, pending := origin.QueryAll(ctx, records.Unreported(origin.ID, regions))
	for _, region := range slices.Sorted(maps.Keys(replies)) {
		var err error
		if theirs := replies[region]; logs.EpochsCompatible(own.Epochs, theirs.Extent.Epochs) {
			err = origin.syncFrom(ctx, held, region, theirs.Deletions)
		}
		switch {
		case errors.Is(err, logs.ErrContradicts):
			origin.reportContradiction(region, err)
		case errors.Is(err, logs.ErrIncompleteDeletions):
			pending[region] = err
			continue
		case err != nil:
			return pending, err
		}
		records.MarkReported(origin.ID, region)
	}
	for _, region := range records.Unreported(origin.ID, origin.Regions()) {
		if pending[region] == nil {
			pending[region] = logs.ErrIncompleteDeletions
		}
	}
	if len(pending) > 0 {
		return pending, nil
	}
	return nil, records.MarkVerified(ctx, origin.ID)
}

// syncFrom executes a region's deletions up to number theirs that are missing locally. The last deletion that both have
// must be identical.
func (origin *Origin) syncFrom(ctx context.Context, held logs.Stored, region geo.Region, theirs uint64) error {
	own, err := held.Store.Records.Deletions.Last(ctx, origin.ID)
	if err != nil || theirs == 0 {
		return err
	}
	after := min(own, theirs)
	if after > 0 {
		after--
	}
	for after < theirs {
		page, err := origin.DeletionsAfter(ctx, region, after)
		if err != nil {
			return err
		}
		for i := range page {
			if err := origin.applyDeletion(ctx, held, &page[i]); err != nil {
				return err
			}
		}
		after = page[len(page)-1].Number
	}
	if after > own {
		origin.Events.Record(control.Record{
			Kind: control.LogDeleted, Key: origin.Key(control.LogDeleted) + "/learnt/" + string(region), Log: origin.ID.Stream(),
			Text: fmt.Sprintf("%d deletions of %s that %s had lost were fetched from %[4]s and executed again", after-own, origin.ID, origin.ID.Origin, region),
		})
	}
	return nil
}

// applyDeletion records a deletion under its number and then executes it. It never overwrites a record, and removes no
// entry whose digest differs from the deletion's.
func (origin *Origin) applyDeletion(ctx context.Context, held logs.Stored, deletion *geo.Deletion) error {
	isNew, err := held.CheckDeletion(ctx, deletion)
	if err != nil || !isNew {
		return err
	}
	if err := held.AdoptDeletion(ctx, *deletion); err != nil {
		return err
	}
	return held.DeleteEntries(ctx, deletion.Offsets)
}

func (origin *Origin) reportContradiction(region geo.Region, err error) {
	origin.Logger.Error("another region's deletions differ from the local ones", "from", region, "error", err)
	origin.Events.Record(control.Record{
		Kind: control.LogDeleted, Key: origin.Key(control.LogDeleted) + "/contradicts/" + string(region), Log: origin.ID.Stream(),
		Text: fmt.Sprintf("%s and %s do not agree on what was deleted of %s: %v; the link into %s halts until its replica is repaired", origin.ID.Origin, region, origin.ID, err, region),
	})
}

// explainHoles fetches the other regions' deletions if the log has holes. Their records may have been lost, and the
// deleted entries would then count as missing.
func (rec *recovery) explainHoles(ctx context.Context) error {
	missing, err := rec.held.Unexplained(ctx)
	if err != nil || len(missing) == 0 {
		return err
	}
	l := rec.origin
	l.deleting.Lock()
	defer l.deleting.Unlock()
	if err := l.Store.Records.Deletions.MarkUnverified(ctx, l.ID); err != nil {
		return err
	}
	_, err = l.syncDeletions(ctx, rec.held, l.Regions()) // recoverDeletions asks the others again
	return err
}
