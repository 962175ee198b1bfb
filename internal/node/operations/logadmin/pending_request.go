package logadmin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

const (
	// applyTimeout is how long an operation waits for reachable regions to apply a purge, before it reports them as
	// outstanding.
	applyTimeout = 20 * time.Second
	// maxPendingRanges keeps the record of a purge below the size limit of a control log.
	maxPendingRanges = 500
	// maxPendingText limits its subject and its reason, for the same purpose.
	maxPendingText = 1024
)

// purgeRequest is an operation that deletes entries of another region's log, because that region is unavailable.
type purgeRequest struct {
	svc        *Service
	steps      lifecycle.Steps
	acceptLoss string

	log     *logs.Log
	held    logs.Stored
	extent  geo.Extent   // empty if the replica has not been created
	holders []geo.Region // the other holders that have responded
	// withoutCopy are the regions that have no copy of a log without an origin, and so nothing to delete.
	withoutCopy []geo.Region
	purge       pendingPurge
}

// newPurgeRequest looks up the local replica of a log, and fixes the cutoff.
func newPurgeRequest(ctx context.Context, svc *Service, s lifecycle.Steps, id geo.CommitLog, reason, acceptLoss string) (*purgeRequest, error) {
	log, err := svc.LeaderLog(id.Stream())
	if err != nil {
		return nil, err
	}
	if err := svc.Role.CheckLeader(); err != nil {
		return nil, err
	}
	r := &purgeRequest{svc: svc, steps: s, acceptLoss: acceptLoss, log: log}
	if r.held, r.extent, err = lifecycle.Lookup(ctx, log); err != nil {
		return nil, err
	}
	log.SetStream(r.held.CommitLog) // features read the entries that the purge selects
	end := r.extent.Last
	queried := svc.reachableHolders(log)
	if log.NoOrigin() && slices.Contains(svc.Settings.Current().Regions, id.Origin) {
		queried = append(queried, id.Origin) // it may have kept its copy
	}
	replies, _ := log.QueryAll(ctx, queried)
	for region, reply := range replies {
		end = max(end, reply.Extent.Last)
		if reply.Exists || !log.NoOrigin() {
			r.holders = append(r.holders, region)
		} else {
			r.withoutCopy = append(r.withoutCopy, region)
		}
	}
	// The time is taken last, so that all entries up to End precede it.
	r.purge = pendingPurge{ID: uuid.NewString(), Stream: id.Stream(), Reason: reason, End: end, At: time.Now().UTC(), By: log.Region}
	r.purge.Newest, err = r.newest(ctx)
	return r, err
}

// newest returns the origin's timestamp of the last local entry, or zero if there is none.
func (r *purgeRequest) newest(ctx context.Context) (time.Time, error) {
	if r.extent.Entries == 0 {
		return time.Time{}, nil
	}
	present, err := r.held.Present(ctx, r.extent.Range())
	if err != nil || len(present) == 0 {
		return time.Time{}, err
	}
	return r.held.OriginTime(ctx, present[len(present)-1].Last)
}

// delete deletes the entries at the given offsets.
func (r *purgeRequest) delete(ctx context.Context, offsets geo.Ranges, onlyMissing bool) (api.Outcome, error) {
	if len(offsets) > maxPendingRanges {
		return api.Outcome{}, fmt.Errorf("%w: while the origin of %s is unavailable, one command deletes at most %d separate ranges: split the list", api.ErrRefused, r.log.ID, maxPendingRanges)
	}
	if last := offsets[len(offsets)-1].Last; last > r.purge.End {
		return api.Outcome{}, fmt.Errorf("%w: %s ends at %d in the reachable regions, and its origin is unavailable; offset %d does not exist yet", api.ErrRefused, r.log.ID, r.purge.End, last)
	}
	r.purge.Offsets = offsets
	if onlyMissing {
		if _, _, err := r.plan(ctx); err != nil {
			return api.Outcome{}, err
		}
		if len(r.purge.Lost) == 0 {
			return nothingMissing(r.log, offsets), nil
		}
		r.purge.Offsets = r.purge.Lost
	}
	return r.erase(ctx)
}

// run executes a purge by subject or of the oldest entries.
func (r *purgeRequest) run(ctx context.Context, op api.PurgeRequest) (out api.Outcome, err error) {
	if op.Subject != "" {
		if r.purge.Subject, err = geo.ParseTopic(op.Subject); err != nil {
			return out, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
		}
		return r.erase(ctx)
	}
	var present geo.Ranges
	if r.extent.Entries > 0 {
		if present, err = r.held.Present(ctx, r.extent.Range()); err != nil {
			return out, err
		}
	}
	first := op.Before
	if op.Keep != nil {
		first = newest(present, *op.Keep, r.extent)
	}
	if first > r.purge.End+1 {
		return out, fmt.Errorf("%w: %s ends at %d in the reachable regions, and its origin is unavailable; offset %d is not there yet", api.ErrRefused, r.log.ID, r.purge.End, first)
	}
	r.purge.Before = max(first, 1)
	removed := present.Intersect(geo.Range{First: 1, Last: r.purge.Before - 1})
	err = r.svc.Features.Approve(ctx, r.steps, lifecycle.Operation{Kind: lifecycle.LogPurge, Stream: r.log, Offsets: removed, AcceptLoss: r.acceptLoss})
	if err != nil {
		return out, err
	}
	return r.record(ctx, removed.Len())
}

// erase plans the deletion of individual entries from the local replica, and then records the purge.
func (r *purgeRequest) erase(ctx context.Context) (api.Outcome, error) {
	planned, damage, err := r.plan(ctx)
	if err != nil {
		return api.Outcome{}, err
	}
	offsets := geo.Union(geo.Deleted(planned), r.purge.Lost)
	err = r.svc.Features.Approve(ctx, r.steps, lifecycle.Operation{Kind: lifecycle.LogDelete, Stream: r.log, Offsets: offsets, Damage: damage, AcceptLoss: r.acceptLoss})
	if err != nil {
		return api.Outcome{}, err
	}
	return r.record(ctx, offsets.Len())
}

// plan returns the deletions for the local replica. Named offsets that it is missing are first repaired. The purge records the loss
// of the rest, which damage describes.
func (r *purgeRequest) plan(ctx context.Context) (planned []geo.Deletion, damage string, err error) {
	if r.extent.Range().Len() == 0 {
		return nil, "", nil
	}
	planned, unknown, err := r.purge.find(ctx, r.steps, r.svc, r.held, r.extent.Range(), time.Time{})
	if err != nil || r.purge.Subject != "" || len(unknown) == 0 {
		return planned, "", err
	}
	why := r.svc.Node.RepairDamage(ctx, r.log, unknown)
	planned, unknown, err = r.purge.find(ctx, r.steps, r.svc, r.held, r.extent.Range(), time.Time{})
	if err != nil || len(unknown) == 0 {
		return planned, "", err
	}
	if len(unknown) > maxPendingRanges {
		return nil, "", fmt.Errorf("%w: while the origin of %s is unavailable, one command records the loss of at most %d separate ranges: name fewer offsets", api.ErrRefused, r.log.ID, maxPendingRanges)
	}
	r.purge.Lost = unknown
	return planned, describeDamage(r.log, unknown, why), nil
}

// record writes the purge to the control log, and waits for the reachable holders. count is the number of entries that
// it deletes from the local replica.
func (r *purgeRequest) record(ctx context.Context, count uint64) (api.Outcome, error) {
	id := r.log.ID
	if len(r.purge.Reason) > maxPendingText || len(r.purge.Subject) > maxPendingText {
		return api.Outcome{}, fmt.Errorf("%w: the subject and the reason may each have at most %d bytes", api.ErrBadRequest, maxPendingText)
	}
	selected := r.purge.Offsets.Add(geo.Range{First: 1, Last: max(r.purge.Before, 1) - 1})
	if err := r.svc.eraseDelayedOriginals(ctx, r.steps, r.log, r.held, selected.Intersect(r.extent.Range())); err != nil {
		return api.Outcome{}, err
	}
	if err := r.purge.scope().record(ctx, r.steps, r.svc, r.log); err != nil {
		return api.Outcome{}, err
	}
	err := r.steps.Do(ctx, "record the purge", count, "in place of the origin "+string(id.Origin), func(ctx context.Context, _ func(uint64)) error {
		text := fmt.Sprintf("entries of %s are to be deleted%s", id, lifecycle.Because(r.purge.Reason))
		select {
		case <-r.log.Events.Record(purgeRecord(control.PurgeRequested, r.purge.ID, text, r.purge)):
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	if err != nil {
		return api.Outcome{}, err
	}

	reachable := slices.Sorted(slices.Values(append(r.holders, r.log.Region)))
	applied := func(region geo.Region) bool {
		switch {
		case slices.Contains(r.withoutCopy, region):
			return true
		case r.steps.Dry:
			return slices.Contains(reachable, region)
		}
		return r.svc.Pending.hasApplied(id, r.purge.ID, region)
	}
	err = r.steps.Do(ctx, "wait for the reachable regions", 0, "", func(ctx context.Context, _ func(uint64)) error {
		deadline := time.Now().Add(applyTimeout)
		return lifecycle.Until(ctx, func() bool {
			return time.Now().After(deadline) || len(slices.DeleteFunc(slices.Clone(reachable), applied)) == 0
		})
	})
	out := api.Outcome{Entries: count, Text: fmt.Sprintf("%s of %s %s deleted", geo.Entries(count), id, geo.Are(count))}
	if r.steps.Dry {
		out.Text = fmt.Sprintf("%s of %s would be deleted", geo.Entries(count), id)
	}
	out.Outstanding = slices.DeleteFunc(append(r.log.OtherRegions(), r.log.Region, id.Origin), applied)
	return out, err
}

// find returns the deletions for the entries in r that the purge selects, and the offsets that may match too but cannot
// be read. Entries after End are selected only if they are older than cutoff.
func (p *pendingPurge) find(ctx context.Context, s lifecycle.Steps, svc *Service, held logs.Stored, r geo.Range, cutoff time.Time) (planned []geo.Deletion, unknown geo.Ranges, err error) {
	holes, err := held.Unexplained(ctx) // before the search, which may miss entries that are restored meanwhile
	if err != nil {
		return nil, nil, err
	}
	d := deletion{topic: p.Subject, ranges: p.Offsets.Intersect(r), end: &p.End, cutoff: cutoff}
	if p.Subject == "" {
		unknown = geo.Common(holes, d.ranges)
	} else {
		d.ranges, unknown, err = search(ctx, s, svc.Broker, held, p.Subject, r)
		unknown = geo.Union(unknown, holes).Intersect(r)
	}
	if err != nil {
		return nil, nil, err
	}
	if planned, err = plannedDeletions(ctx, s, held, d); err != nil {
		return nil, nil, err
	}
	unknown, err = withDamage(ctx, held, unknown, r)
	if p.Subject == "" {
		unknown = geo.Common(unknown, d.ranges)
	}
	return planned, unknown, err
}
