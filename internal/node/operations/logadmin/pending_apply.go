package logadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// A copy with open purges is checked again after a delay that grows from minPurgeInterval to maxPurgeInterval,
	// because it may receive more entries.
	minPurgeInterval = 250 * time.Millisecond
	maxPurgeInterval = 4 * time.Second
	// purgeOverdue is the age at which a purge that a reachable region has not applied is a problem.
	purgeOverdue = time.Minute
)

// quiet reports no steps.
var quiet = lifecycle.NewSteps(func(api.Step) {}, false)

// ApplyPurges applies the pending purges of a log that this node leads, until ctx is cancelled.
func (svc *Service) ApplyPurges(ctx context.Context, log *logs.Log) {
	if log.ID.Compacted() {
		return
	}
	c := newPurgedCopy(svc, log)
	for delay := minPurgeInterval; ctx.Err() == nil; delay = min(2*delay, maxPurgeInterval) {
		changed := svc.Pending.changed.Receive()
		more, err := c.apply(ctx)
		log.Task("apply purges").Report(ctx, err)
		var due <-chan time.Time
		if more || err != nil {
			due = time.After(delay)
		}
		select {
		case <-due:
		case <-changed:
			delay = minPurgeInterval / 2
			sys.Sleep(ctx, delay) // at a start, many records are read in a row
		case <-ctx.Done():
		}
	}
}

// CatchUpOnPurges implements recovery.Purges. It reads the control logs of the other regions first. A purge that it misses, or
// cannot complete, is left to ApplyPurges.
func (svc *Service) CatchUpOnPurges(ctx context.Context, log *logs.Log) error {
	syncing, cancel := context.WithTimeout(ctx, logs.SlowQueryTimeout)
	svc.Regions.SyncDecisions(syncing)
	cancel()
	_, err := newPurgedCopy(svc, log).apply(ctx)
	if errors.Is(err, errIncomplete) {
		return nil
	}
	return err
}

// Purged reports whether the origin of a log has yet to apply deletions that this node knows.
func (svc *Service) Purged(ctx context.Context, id geo.CommitLog) bool {
	if svc.Pending.Awaited(id) {
		return true
	}
	provisional, _ := svc.Store.ProvisionalOf(ctx, id) // after an error, the origin reads the purge from a control log
	return len(provisional) > 0
}

// PurgeProblems reports the reachable regions that have not applied a purge within purgeOverdue. The first region that has
// applied it reports them.
func (svc *Service) PurgeProblems(former *FormerOrigins) (all []string) {
	if svc.Role.CheckLeader() != nil {
		return nil
	}
	for _, log := range svc.Workers.Logs() {
		for _, purge := range svc.Pending.open(log.ID, ^uint64(0)) {
			if !log.Leads.Load() || time.Since(purge.At) < purgeOverdue {
				continue
			}
			applied := func(region geo.Region) bool { return svc.Pending.hasApplied(log.ID, purge.ID, region) }
			regions := slices.Sorted(slices.Values(append(svc.reachableHolders(log), log.Region)))
			if first := slices.IndexFunc(regions, applied); regions[max(first, 0)] != log.Region {
				continue
			}
			late := slices.DeleteFunc(regions, func(region geo.Region) bool { return applied(region) || former.removedIn(log.ID, region) })
			if len(late) > 0 {
				all = append(all, fmt.Sprintf("the purge of %s from %s is outstanding in %s: see why in their nodes' log output",
					log.ID, purge.At.Format(time.RFC3339), geo.Names(late)))
				break
			}
		}
	}
	return all
}

// errIncomplete indicates that all readable entries of a purge are deleted, but that it cannot be acknowledged yet.
var errIncomplete = errors.New("the purge is incomplete")

// purgedCopy applies the pending purges to one copy of a log. A replica records provisional deletions. The origin
// numbers them, together with those that it finds itself, and its links then replicate them as usual.
type purgedCopy struct {
	svc     *Service
	log     *logs.Log
	fetcher logs.ProvisionalFetcher
	// searched is the last offset that was searched for each purge, and acked has those that were acknowledged.
	searched map[string]geo.Offset
	acked    map[string]bool
	erased   erasedState
}

// erasedState is the state of a copy when its deleted entries were last removed.
type erasedState struct {
	provisional int
	last        geo.Offset
}

func newPurgedCopy(svc *Service, log *logs.Log) *purgedCopy {
	return &purgedCopy{
		svc: svc, log: log, fetcher: logs.ProvisionalFetcher{Log: log}, searched: map[string]geo.Offset{}, acked: map[string]bool{},
	}
}

// isOrigin reports whether this copy may number deletions.
func (c *purgedCopy) isOrigin() bool {
	return c.log.IsOwn() && c.log.IsOrigin() && c.svc.Role.CheckLeader() == nil
}

// apply makes one pass over the open purges, and reports whether more passes are needed.
func (c *purgedCopy) apply(ctx context.Context) (more bool, err error) {
	id, records := c.log.ID, c.svc.Store.Records
	provisional, err := records.Provisional.All(ctx, id)
	if err != nil {
		return false, err
	}
	if len(provisional) == 0 && len(c.svc.Pending.open(id, 0)) == 0 {
		return false, nil
	}
	lastDeletion, err := records.Deletions.Last(ctx, id)
	if err != nil {
		return true, err
	}
	open := c.svc.Pending.open(id, lastDeletion)
	if len(open) == 0 && len(provisional) == 0 {
		return false, nil
	}
	if len(open) > 0 {
		if err := c.fetcher.Fetch(ctx, c.svc.reachableHolders(c.log)); err != nil {
			return true, err
		}
	}
	held, extent, err := lifecycle.Lookup(ctx, c.log)
	if err != nil {
		return true, err
	}
	if held.CommitLog != nil {
		if err := c.applyTo(ctx, held, extent, open); err != nil {
			return true, err
		}
	}
	return true, c.acknowledge(ctx, open)
}

// applyTo deletes the entries that the purges and the provisional deletions select.
func (c *purgedCopy) applyTo(ctx context.Context, held logs.Stored, extent geo.Extent, open []*pendingPurge) error {
	var incomplete error
	for _, purge := range open {
		err := c.applyOne(ctx, held, extent, purge)
		if errors.Is(err, errIncomplete) {
			incomplete = err
		} else if err != nil {
			return err
		}
	}
	if c.isOrigin() {
		if err := c.number(ctx, held, extent); errors.Is(err, api.ErrRefused) {
			incomplete = fmt.Errorf("%w: %w", errIncomplete, err) // the deletions stay provisional meanwhile
		} else if err != nil {
			return err
		}
	}
	if err := c.erase(ctx, held, extent); err != nil {
		return err
	}
	return incomplete
}

// applyOne trims the copy, or records provisional deletions for the entries that have arrived since the last pass.
func (c *purgedCopy) applyOne(ctx context.Context, held logs.Stored, extent geo.Extent, purge *pendingPurge) error {
	if purge.Before > 0 {
		gone := geo.Range{First: max(extent.First, 1), Last: min(purge.Before-1, extent.Last)}
		if gone.Len() == 0 {
			return nil
		}
		if later, err := purge.precedes(ctx, held, extent); later || err != nil {
			return err
		}
		_, err := c.svc.trim(ctx, quiet, c.log, held, purge.Reason, gone, nil)
		return err
	}
	unsearched := geo.Range{First: max(extent.First, c.searched[purge.ID]+1), Last: extent.Last}
	if !c.isOrigin() && c.svc.originResponds(c.log) {
		unsearched.Last = min(unsearched.Last, purge.End) // the origin knows better which later entries precede the purge
	}
	if unsearched.Len() == 0 {
		return nil
	}
	if later, err := purge.precedes(ctx, held, extent); later || err != nil {
		return err
	}
	planned, unknown, err := purge.find(ctx, quiet, c.svc, held, unsearched, c.cutoff(ctx, purge))
	if err != nil {
		return err
	}
	planned = append(planned, logs.LostDeletions(geo.Common(unknown, purge.Lost), purge.Reason)...)
	unknown = geo.Minus(unknown, purge.Lost)
	for i := range planned {
		planned[i].At = purge.At.UnixNano()
		planned[i].Reason = cmp.Or(planned[i].Reason, purge.Reason)
	}
	if err := c.svc.Store.Records.Provisional.Add(ctx, c.log.ID, planned); err != nil {
		return err
	}
	if len(unknown) > 0 {
		return fmt.Errorf("%w: offsets %s are missing or corrupt, and may match", errIncomplete, unknown.Brief())
	}
	c.searched[purge.ID] = unsearched.Last
	return nil
}

// cutoff returns a time on the origin's clock that is not later than the purge. The origin measures the skew if the
// purge's region responds: that region's clock is ahead by at most the time in its reply, less the time of the query.
func (c *purgedCopy) cutoff(ctx context.Context, purge *pendingPurge) time.Time {
	skew := geo.ClockTolerance
	if c.isOrigin() {
		asking, cancel := context.WithTimeout(ctx, logs.SlowQueryTimeout)
		defer cancel()
		asked := time.Now()
		reply, _, err := mirror.QueryHolder(asking, c.log.Querier, purge.By, c.log.ID, c.log.Region)
		if err == nil && !reply.Purged.IsZero() {
			skew = reply.Purged.Sub(asked)
		}
	}
	return purge.At.Add(-skew)
}

// number turns the provisional deletions into numbered ones. The error wraps api.ErrRefused if the origin may not
// number deletions now.
func (c *purgedCopy) number(ctx context.Context, held logs.Stored, extent geo.Extent) error {
	planned, err := c.svc.Store.Records.Provisional.Unnumbered(ctx, c.log.ID, extent.Epochs)
	if err != nil || len(planned) == 0 {
		return err
	}
	c.log.SetStream(held.CommitLog) // a retired log has not been opened
	end, err := c.svc.Node.BeginDeletion(ctx, c.log)
	if err != nil {
		return err
	}
	defer end()
	planned = logs.WithoutOffsets(planned, geo.Ranges{{First: extent.Last + 1, Last: ^geo.Offset(0)}})
	return held.RecordDeletions(ctx, planned, "", func(uint64) {})
}

// erase removes the entries that are recorded as deleted. It drops the provisional deletions once the origin has
// numbered all of them.
func (c *purgedCopy) erase(ctx context.Context, held logs.Stored, extent geo.Extent) error {
	id, records := c.log.ID, c.svc.Store.Records
	provisional, err := records.Provisional.All(ctx, id)
	if err != nil || len(provisional) == 0 {
		return err
	}
	if now := (erasedState{len(provisional), extent.Last}); now != c.erased {
		if err := c.removeEntries(ctx, held, extent, provisional); err != nil {
			return err
		}
		c.erased = now
	}
	unnumbered, err := records.Provisional.Unnumbered(ctx, id, extent.Epochs)
	if err != nil || len(unnumbered) > 0 {
		return err
	}
	c.erased = erasedState{}
	return records.Provisional.Drop(ctx, id)
}

// removeEntries removes those entries of the deletions that the copy still has, and records an event.
func (c *purgedCopy) removeEntries(ctx context.Context, held logs.Stored, extent geo.Extent, deletions []geo.Deletion) error {
	present, err := held.Present(ctx, extent.Range())
	if err != nil {
		return err
	}
	offsets := geo.Common(geo.Deleted(deletions), present)
	if len(offsets) == 0 {
		return nil
	}
	if err := held.EraseDeleted(ctx); err != nil {
		return err
	}
	c.svc.Node.Removed(ctx, c.log)
	count := offsets.Len()
	c.log.Events.Record(control.Record{
		Kind: control.LogDeleted, Key: c.log.Key(control.LogDeleted) + "/pending", Log: c.log.ID.Stream(),
		Text: fmt.Sprintf("%s of %s %s deleted in %s%s", geo.Entries(count), c.log.ID, geo.Are(count), c.log.Region, lifecycle.Because(deletions[len(deletions)-1].Reason)),
	})
	return nil
}

// acknowledge records that the region has applied the purges. A slave leaves that to its master.
func (c *purgedCopy) acknowledge(ctx context.Context, open []*pendingPurge) error {
	id := c.log.ID
	if c.svc.Role.CheckLeader() != nil || (c.log.IsOwn() && !c.isOrigin()) {
		return nil
	}
	for _, purge := range open {
		if c.acked[purge.ID] || c.svc.Pending.hasApplied(id, purge.ID, c.log.Region) {
			continue
		}
		ack := purgeAck{ID: purge.ID, Stream: purge.Stream}
		if c.log.IsOwn() {
			var err error
			if ack.Deletion, err = c.svc.Store.Records.Deletions.Last(ctx, id); err != nil {
				return err
			}
		}
		c.log.Events.Record(purgeRecord(control.PurgeApplied, purge.ID, fmt.Sprintf("%s has applied a purge of %s", c.log.Region, id), ack))
		c.acked[purge.ID] = true
	}
	return nil
}
