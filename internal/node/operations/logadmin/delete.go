package logadmin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
)

// erasable returns an origin log whose entries can be deleted, which is either open or retired.
func (svc *Service) erasable(ctx context.Context, stream string) (*logs.Log, error) {
	id, err := geo.ParseCommitLog(stream)
	if err != nil || id.Origin != svc.Config.Region {
		return svc.OriginLog(stream)
	}
	log := svc.Node.Retired(id)
	if log == nil {
		return svc.OriginLog(stream)
	}
	if err := svc.Role.CheckLeader(); err != nil {
		return nil, err
	}
	held, err := svc.Broker.Lookup(ctx, id)
	if errors.Is(err, broker.ErrNoLog) {
		return nil, fmt.Errorf("%w: region %s holds no %s", api.ErrNotFound, svc.Config.Region, stream)
	}
	if err != nil {
		return nil, err
	}
	log.SetStream(held)
	return log, nil
}

// Delete handles an api.DeleteRequest.
func (svc *Service) Delete(ctx context.Context, op api.DeleteRequest, report api.Report) (api.Outcome, error) {
	id, err := geo.ParseCommitLog(op.Log)
	if err != nil {
		return api.Outcome{}, fmt.Errorf("%w: %w", api.ErrBadRequest, err)
	}
	if err := svc.CheckMember(); err != nil {
		return api.Outcome{}, err
	}
	svc.purging.RLock()
	defer svc.purging.RUnlock()
	out, err := svc.delete(ctx, id, op, lifecycle.NewSteps(report, op.DryRun))
	if err != nil {
		return out, err
	}
	return svc.withOutstanding(svc.withDeadLetters(out, id), id), nil
}

func (svc *Service) delete(ctx context.Context, id geo.CommitLog, op api.DeleteRequest, s lifecycle.Steps) (api.Outcome, error) {
	if id.Origin != svc.Config.Region {
		request, err := newPurgeRequest(ctx, svc, s, id, op.Reason, op.AcceptLoss)
		if err != nil {
			return api.Outcome{}, err
		}
		return request.delete(ctx, op.Offsets, op.Missing)
	}
	log, err := svc.erasable(ctx, op.Log)
	if err != nil {
		return api.Outcome{}, err
	}
	d := deletion{reason: op.Reason, ranges: op.Offsets, onlyMissing: op.Missing, acceptLoss: op.AcceptLoss}
	if !op.Missing && id.Log.Base() == id.Log { // dead letters and delayed messages are deleted too often to keep a record of each
		d.scope = &purgeScope{Stream: id.Stream(), Offsets: op.Offsets, At: time.Now().UTC()}
	}
	return svc.erase(ctx, s, log, d)
}

// unreadable returns the offsets in ranges that are not in planned, and have no recorded reason for having no entry.
func unreadable(ctx context.Context, log *logs.Log, held logs.Stored, ranges geo.Ranges, planned []geo.Deletion) (geo.Ranges, error) {
	extent, err := held.Extent(ctx)
	if err != nil {
		return nil, err
	}
	known, err := held.Explained(ctx, extent.Epochs)
	if err != nil {
		return nil, err
	}
	if extent.First > 1 {
		known = known.Add(geo.Range{First: 1, Last: extent.First - 1})
	}
	known = geo.Union(known, geo.Deleted(planned))
	if ranges[0].First > extent.Last {
		return nil, fmt.Errorf("%w: %s ends at %d in %s; offset %d does not exist yet", api.ErrRefused, log.ID, extent.Last, log.ID.Origin, ranges[0].First)
	}
	return geo.Minus(ranges.Intersect(geo.Range{First: 1, Last: extent.Last}), known), nil
}

// planOffsets returns the deletions for the entries at d's offsets. Those that cannot be read are first repaired. The deletions for
// the rest record their loss, which damage describes.
func (svc *Service) planOffsets(ctx context.Context, s lifecycle.Steps, log *logs.Log, d deletion) (planned []geo.Deletion, damage string, err error) {
	held := log.Stored()
	var left geo.Ranges
	plan := func() (err error) {
		if planned, err = plannedDeletions(ctx, s, held, d); err == nil {
			left, err = unreadable(ctx, log, held, d.ranges, planned)
		}
		if d.onlyMissing {
			planned = nil
		}
		return err
	}
	if err := plan(); err != nil || len(left) == 0 {
		return planned, "", err
	}
	if d.internal || log.ID.Compacted() { // only an operator may give entries up, and a compacted log has holes anyway
		return nil, "", fmt.Errorf("%w: offsets %s of %s cannot be read in %s: wait for their repair, and see geomq status", api.ErrRefused, left.Brief(), log.ID, log.Region)
	}
	why := svc.Node.RepairDamage(ctx, log, left)
	if err := plan(); err != nil || len(left) == 0 {
		return planned, "", err
	}
	return append(planned, logs.LostDeletions(left, d.reason)...), describeDamage(log, left, why), nil
}

// describeDamage describes the loss of unreadable offsets. why is the error of their repair, if that has noticed them.
func describeDamage(log *logs.Log, offsets geo.Ranges, why error) string {
	if why == nil {
		why = fmt.Errorf("offsets %s of %s cannot be read in %s", offsets.Brief(), log.ID, log.Region)
	}
	return fmt.Sprintf("%v. Offsets %s are recorded as lost, and are also deleted in any region that still has them", why, offsets.Brief())
}

// nothingMissing is the outcome of an api.DeleteRequest with Missing that finds no such entry.
func nothingMissing(log *logs.Log, offsets geo.Ranges) api.Outcome {
	return api.Outcome{Text: fmt.Sprintf("no entry is missing at offsets %s of %s in %s, so nothing is deleted", offsets.Brief(), log.ID, log.Region)}
}

// Erase deletes the entries at these offsets in all regions.
func (svc *Service) Erase(ctx context.Context, s lifecycle.Steps, log *logs.Log, reason string, gone geo.Ranges) error {
	_, err := svc.erase(ctx, s, log, deletion{reason: reason, ranges: gone, internal: true})
	return err
}

// deletion selects entries to erase.
type deletion struct {
	ranges     geo.Ranges
	topic      geo.Topic // empty matches all
	reason     string
	acceptLoss string
	// onlyMissing spares the entries that can be read or repaired.
	onlyMissing bool
	internal    bool // a feature deletes its own entries, so features are not consulted
	// scope, if it is set, is recorded once the deletion is approved.
	scope *purgeScope
	// Entries after end, if it is set, are selected only if they are older than cutoff.
	end    *geo.Offset
	cutoff time.Time
}

// erase deletes the selected entries. The deletion is recorded first, block by block, so that every holder learns why
// they are missing.
func (svc *Service) erase(ctx context.Context, s lifecycle.Steps, log *logs.Log, d deletion) (api.Outcome, error) {
	end, err := svc.Node.BeginDeletion(ctx, log)
	if err != nil {
		return api.Outcome{}, err
	}
	defer end()
	held := log.Stored()
	if !s.Dry {
		// Finish deletions that an interrupted operation recorded.
		if err := held.EraseDeleted(ctx); err != nil {
			return api.Outcome{}, err
		}
	}
	planned, unknown, err := svc.prepare(ctx, s, log, d)
	if err == nil && d.topic == "" && !d.internal { // a purge by subject covers the log of delayed messages itself
		err = svc.eraseDelayedOriginals(ctx, s, log, held, geo.Deleted(planned))
	}
	if err == nil && d.scope != nil {
		err = d.scope.record(ctx, s, svc, log)
	}
	if err != nil {
		return api.Outcome{}, err
	}
	count := geo.Deleted(planned).Len()
	if d.onlyMissing && count == 0 {
		return nothingMissing(log, d.ranges), nil
	}
	outcome := api.Outcome{Entries: count, Text: fmt.Sprintf("%s of %s %s deleted; its replicas follow within a heartbeat", geo.Entries(count), log.ID, geo.Are(count))}
	if s.Dry {
		outcome.Text = fmt.Sprintf("%s of %s would be deleted", geo.Entries(count), log.ID)
	}
	err = s.Do(ctx, "record the deletions", uint64(len(planned)), "", func(ctx context.Context, done func(uint64)) error {
		return held.RecordDeletions(ctx, planned, d.reason, done)
	})
	if err == nil && count > 0 {
		err = s.Do(ctx, "remove the entries", count, "", func(ctx context.Context, done func(uint64)) error {
			// Replicas delete the entries even if the caller disconnects.
			return svc.removeDeleted(context.WithoutCancel(ctx), log, held, planned, d.reason, done)
		})
	}
	if err != nil || len(unknown) == 0 {
		return outcome, err
	}
	// This is no refusal, because damage that cannot be repaired would prevent every purge.
	outcome.Text += fmt.Sprintf(". Offsets %s are missing or corrupt in %s, and may match too: wait for log.repaired in geomq events, and repeat the command",
		unknown.Brief(), log.ID.Origin)
	if s.Dry {
		return outcome, nil
	}
	return outcome, errors.New(outcome.Text)
}

// prepare returns the approved deletions, and the offsets that may match d.topic too but cannot be read.
func (svc *Service) prepare(ctx context.Context, s lifecycle.Steps, log *logs.Log, d deletion) (planned []geo.Deletion, unknown geo.Ranges, err error) {
	held := log.Stored()
	holes, err := held.Unexplained(ctx) // before the search, which may miss entries that are restored meanwhile
	if err != nil {
		return nil, nil, err
	}
	var damage string
	if d.topic == "" {
		planned, damage, err = svc.planOffsets(ctx, s, log, d)
	} else if d.ranges, unknown, err = search(ctx, s, svc.Broker, held, d.topic, d.ranges[0]); err == nil {
		unknown = geo.Union(unknown, holes)
		planned, err = plannedDeletions(ctx, s, held, d)
	}
	if err == nil && d.topic != "" {
		unknown, err = withDamage(ctx, held, unknown, geo.Range{First: 1, Last: math.MaxInt64})
	}
	if err == nil && !d.internal {
		err = svc.Features.Approve(ctx, s, lifecycle.Operation{
			Kind: lifecycle.LogDelete, Stream: log, Offsets: geo.Deleted(planned), Damage: damage, AcceptLoss: d.acceptLoss,
		})
	}
	return planned, unknown, err
}

// eraseTimeout limits the removal of one block's entries. If it passes, the next operation or the log's recovery removes
// the rest.
const eraseTimeout = 10 * time.Minute

func (svc *Service) removeDeleted(ctx context.Context, log *logs.Log, held logs.Stored, planned []geo.Deletion, reason string, done func(uint64)) error {
	removed := uint64(0)
	for _, p := range planned {
		ctx, cancel := context.WithTimeout(ctx, eraseTimeout)
		err := held.DeleteEntries(ctx, p.Offsets)
		cancel()
		if err != nil {
			return err
		}
		removed += uint64(len(p.Offsets))
		done(removed)
	}
	svc.Node.Removed(ctx, log)
	log.Events.Record(control.Record{
		Kind: control.LogDeleted, Key: fmt.Sprintf("%s/%d", log.Key(control.LogDeleted), planned[0].Number), Log: log.ID.Stream(),
		Text: fmt.Sprintf("%s of %s %s deleted%s", geo.Entries(removed), log.ID, geo.Are(removed), lifecycle.Because(reason)),
	})
	return nil
}
