package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
	"geomq/mirror/verify"
)

// find returns the replica that an operator names, and its stream.
func (mgr *Manager) find(ctx context.Context, stream string) (*Copy, logs.Stored, error) {
	c, err := mgr.replica(stream)
	if err != nil {
		return nil, logs.Stored{}, err
	}
	held, err := c.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) {
		err = fmt.Errorf("%w: region %s holds no %s", api.ErrNotFound, c.Region, stream)
	}
	return c, held, err
}

// Repair handles an api.RepairRequest. The replica is
// rebuilt from another holder, after the entries that only this region has were saved in the ledger.
func (mgr *Manager) Repair(ctx context.Context, op api.RepairRequest, report api.Report) (api.Outcome, error) {
	c, held, err := mgr.find(ctx, op.Log)
	if err != nil {
		return api.Outcome{}, err
	}
	r := &repair{copy: c, held: held}
	if err := r.choose(ctx, op.From); err != nil {
		return api.Outcome{}, err
	}
	if err := r.checkComplete(ctx); err != nil {
		return api.Outcome{}, err
	}
	s := lifecycle.NewSteps(report, op.DryRun)
	if err := s.Do(ctx, "compare with "+string(r.from), 0, r.why, func(context.Context, func(uint64)) error { return nil }); err != nil {
		return api.Outcome{}, err
	}
	if err := r.compare(ctx); err != nil {
		return api.Outcome{}, fmt.Errorf("%w: compare %s with region %s: %w", api.ErrRefused, op.Log, r.from, err)
	}
	if s.Dry {
		s.Plan(saveStep, r.lost.Len(), r.note())
		s.Plan(rebuildStep, r.extent.Entries, "")
	} else if err := c.Pause(ctx, func(ctx context.Context) error { return r.run(ctx, s) }); err != nil {
		return api.Outcome{}, err
	}
	if log := mgr.Shared.Workers.Find(c.ID); log != nil {
		mgr.Features.DescribeRecovery(s, log)
	}
	return api.Outcome{Entries: r.lost.Len(), Text: r.text(s.Dry)}, nil
}

// The steps of a repair.
const (
	saveStep    = "save the entries that only this region has"
	rebuildStep = "rebuild the replica"
)

// repair rebuilds one replica.
type repair struct {
	copy   *Copy
	held   logs.Stored
	from   geo.Region
	why    string // why the source is not the origin
	extent geo.Extent
	only   geo.Ranges // offsets whose entries the other holder does not have, or has differently
	lost   geo.Ranges // the readable part of only, for the ledger
	unread geo.Ranges // the unreadable part of only
	same   uint64     // entries that both have
	// orphaned are the offsets that the other holder's epochs exclude. Any other entry in only may be corrupt, deleted at the
	// origin or never acknowledged, so it waits in the ledger for an operator.
	orphaned geo.Ranges
}

func (r *repair) text(dry bool) string {
	is, are := "is", "are"
	if dry {
		is, are = "would be", "would be"
	}
	text := fmt.Sprintf("the replica of %s in %s %s rebuilt from %s: %d entries are the same there, %d that only this region has %s kept in its ledger (geomq ledger ls)",
		r.copy.ID, r.copy.owner(), is, r.from, r.same, r.lost.Len(), are)
	if n := r.unread.Len(); n > 0 {
		text += fmt.Sprintf(", and %d can't be read here: offsets %s are fetched from other holders if they have them, and are lost otherwise", n, r.unread[:min(len(r.unread), 5)].List())
		if len(r.unread) > 5 {
			text += " and more"
		}
	}
	return text
}

// note lists the affected offsets.
func (r *repair) note() string {
	text := r.lost.List()
	if len(r.unread) > 0 {
		text = strings.TrimPrefix(text+"; can't be read: "+r.unread.List(), "; ")
	}
	return text
}

// choose selects the holder to compare with and rebuild from: the one that the operation names, else the origin, else
// one that serves all local entries.
func (r *repair) choose(ctx context.Context, from geo.Region) (err error) {
	c, self := r.copy, r.copy.Region
	if from != "" {
		r.from = from
		if from == self || !slices.Contains(c.Regions(), from) {
			return fmt.Errorf("%w: %s is not another region that holds %s", api.ErrBadRequest, from, c.ID)
		}
		return nil
	}
	if r.extent, err = r.held.Extent(ctx); err != nil {
		return err
	}
	replies, unreachable := c.QueryAll(ctx, slices.DeleteFunc(slices.Clone(c.Regions()), func(o geo.Region) bool { return o == self }))
	if s, ok := replies[c.ID.Origin]; ok && s.Exists {
		r.from = c.ID.Origin
		return nil // whether it serves the log is checked again before any change
	}
	why := "it does not serve the log"
	if err := unreachable[c.ID.Origin]; err != nil {
		why = err.Error()
	}
	var others []string
	for _, region := range slices.Sorted(maps.Keys(replies)) {
		switch s := replies[region]; {
		case !s.Exists || !s.Ready:
		case s.Extent.Last >= r.extent.Last && s.Extent.Epochs.Extends(r.extent.Epochs):
			if r.from == "" || s.Extent.Last > replies[r.from].Extent.Last {
				r.from, r.why = region, fmt.Sprintf("the origin %s cannot be queried (%s)", c.ID.Origin, why)
			}
		default:
			others = append(others, fmt.Sprintf("%s (offsets %s)", region, s.Extent.Range()))
		}
	}
	if r.from != "" {
		return nil
	}
	if len(others) == 0 {
		return fmt.Errorf("%w: the origin %s cannot be queried (%s), and no other region serves %s", api.ErrRefused, c.ID.Origin, why, c.ID)
	}
	return fmt.Errorf("%w: the origin %s cannot be queried (%s), and no other region has all local entries of %s (offsets %s): use --from to name one of %s",
		api.ErrRefused, c.ID.Origin, why, c.ID, r.extent.Range(), strings.Join(others, ", "))
}

// compare finds the entries that only this region has by comparing digests.
func (r *repair) compare(ctx context.Context) error {
	var err error
	if r.extent, err = r.held.Extent(ctx); err != nil {
		return err
	}
	client, err := r.copy.manager.Peers.Holder(ctx, r.from)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := r.compareWith(ctx, client.Holder(r.from)); err != nil {
		return err
	}
	present, err := r.held.Present(ctx, r.extent.Range())
	if err != nil {
		return err
	}
	r.only = geo.Common(r.only, present)
	r.same = r.extent.Entries - min(r.extent.Entries, r.only.Len())
	return r.survey(ctx)
}

// compareWith sets r.only to the offsets at which a holder has no entry, or a different one.
func (r *repair) compareWith(ctx context.Context, holder verify.Holder) error {
	theirs, err := holder.Extent(ctx, r.copy.ID)
	if err != nil {
		return err
	}
	r.orphaned = theirs.Epochs.Skipped()
	if r.copy.ID.Control() && !r.copy.Link.Status().Cause.Contradicts() {
		// Unless the copies have diverged, differences within an epoch are records that compaction has replaced or that have not arrived yet.
		r.only = r.orphaned.Intersect(r.extent.Range())
		return nil
	}
	shared := r.extent.Range().Intersect(theirs.Range())
	comparable := theirs.Epochs.Comparable(shared)
	r.only = comparable.Without(shared) // the other holder has no entries in the rest
	for _, part := range comparable {
		if err := r.compareShared(ctx, holder, part); err != nil {
			return err
		}
	}
	// Entries beyond the other holder's end exist only here. Those before its start do not count if it has trimmed them.
	r.only = r.only.Add(geo.Range{First: max(theirs.Last+1, r.extent.First), Last: r.extent.Last})
	neverThere := r.orphaned.Add(geo.Range{First: firstUnknown(r.extent.Epochs, theirs.Epochs), Last: r.extent.Last})
	r.only = geo.Union(r.only, neverThere.Intersect(geo.Range{First: r.extent.First, Last: min(max(theirs.First, 1)-1, r.extent.Last)}))
	return nil
}

// firstUnknown returns the first offset of the first epoch in ours that theirs does not have, or the highest offset.
func firstUnknown(ours, theirs geo.Epochs) geo.Offset {
	for _, epoch := range ours {
		if !slices.Contains(theirs, epoch) {
			return epoch.First
		}
	}
	return math.MaxUint64
}

// survey determines which of the entries that only this region has are readable.
func (r *repair) survey(ctx context.Context) error {
	if err := r.resetFindings(ctx); err != nil {
		return err
	}
	for _, only := range r.only {
		var read []geo.Offset
		err := logs.EachReadable(ctx, r.held, only, func(e *entry.Entry) bool { read = append(read, e.Offset); return true })
		if err != nil {
			return err
		}
		unread, err := logs.UnreadOffsets(ctx, r.held, only, read)
		if err != nil {
			return err
		}
		r.found(read, unread)
	}
	return nil
}

// resetFindings precedes the calls of found. Damage is no entry, so the comparison has passed it.
func (r *repair) resetFindings(ctx context.Context) (err error) {
	r.lost = nil
	r.unread, err = r.held.Damaged(ctx)
	return err
}

func (r *repair) found(read []geo.Offset, unread geo.Ranges) {
	r.lost, r.unread = append(r.lost, geo.RangesOf(read)...), append(r.unread, unread...)
}

// compareShared compares whole blocks first, and then the differing ones offset by offset.
func (r *repair) compareShared(ctx context.Context, holder verify.Holder, shared geo.Range) error {
	differing, err := r.differing(ctx, holder, shared, geo.BlockSize)
	if err != nil {
		return err
	}
	for _, block := range differing {
		single, err := r.differing(ctx, holder, block, 1)
		if err != nil {
			return err
		}
		r.only = append(r.only, single...)
	}
	r.only = geo.Union(r.only)
	return nil
}

// differing returns the ranges of step offsets whose digests differ between the two copies.
func (r *repair) differing(ctx context.Context, holder verify.Holder, within geo.Range, step uint64) (geo.Ranges, error) {
	var theirs []verify.Stretch
	err := holder.Digests(ctx, r.copy.ID, within, step, func(s verify.Stretch) error {
		theirs = append(theirs, s)
		return nil
	})
	if err != nil {
		return nil, err
	}
	var found geo.Ranges
	at := 0
	err = r.copy.manager.Local.Digests(ctx, api.DigestQuery{Stream: r.copy.ID.Stream(), Range: within, Step: step}, func(s verify.Stretch) error {
		if at >= len(theirs) || theirs[at].Range != s.Range || theirs[at].Digest != s.Digest {
			found = append(found, s.Range)
		}
		at++
		return nil
	})
	return found, err
}

// checkSource verifies that the other holder serves the log. A replica reports itself as not ready from before this
// query until its rebuild is complete, so two replicas are never rebuilt from each other.
func (r *repair) checkSource(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sourceCheckTimeout)
	defer cancel()
	state, _, err := mirror.QueryHolder(ctx, r.copy.Querier, r.from, r.copy.ID, r.copy.Region)
	switch {
	case err != nil:
		return fmt.Errorf("%w: ask %s whether it serves %s: %w", api.ErrRefused, r.from, r.copy.ID, err)
	case !state.Exists || !state.Ready:
		return fmt.Errorf("%w: region %s does not serve %s now: it is itself recovering or rebuilding it", api.ErrRefused, r.from, r.copy.ID)
	}
	return nil
}

// checkComplete refuses a holder that has a hole itself, because the new replica would end before it.
func (r *repair) checkComplete(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sourceCheckTimeout)
	defer cancel()
	state, _, _ := mirror.QueryMissing(ctx, r.copy.Querier, r.from, r.copy.ID, r.copy.Region) // the comparison reports errors
	if len(state.Lacking) == 0 {
		return nil
	}
	return fmt.Errorf("%w: region %s is missing offsets %s of %s itself, so the new replica would stop there: wait for its repair, name another region with --from, or record their loss as geomq status suggests",
		api.ErrRefused, r.from, state.Lacking.Brief(), r.copy.ID)
}

// sourceCheckTimeout limits the queries of the other holder's state.
const sourceCheckTimeout = 5 * time.Second

// keep copies entries to the ledger. Entries that the broker cannot read are the reason for the repair and cannot be
// saved.
func (r *repair) keep(ctx context.Context, reason string) error {
	if err := r.resetFindings(ctx); err != nil {
		return err
	}
	for _, only := range r.only {
		read, unread, err := r.held.Store.Records.CopyReadable(ctx, r.held, only, reason, r.orphaned)
		if err != nil {
			return err
		}
		r.found(read, unread)
	}
	if len(r.unread) > 0 {
		r.copy.Logger.Warn("unreadable entries could not be saved in the ledger", "offsets", r.unread.List())
	}
	return nil
}

// run executes the repair. The link must be paused.
func (r *repair) run(ctx context.Context, s lifecycle.Steps) error {
	if err := r.checkSource(ctx); err != nil {
		return err
	}
	if err := r.compare(ctx); err != nil { // the link may have appended more since
		return err
	}
	err := s.Do(ctx, saveStep, r.lost.Len(), r.note(), func(ctx context.Context, done func(uint64)) error {
		reason := fmt.Sprintf("only region %s had it when its replica was repaired from %s", r.copy.owner(), r.from)
		if err := r.keep(ctx, reason); err != nil {
			return err
		}
		done(r.lost.Len())
		return nil
	})
	if err != nil {
		return err
	}
	return s.Do(ctx, rebuildStep, 0, "its link fetches everything again", func(ctx context.Context, _ func(uint64)) error {
		// The deletions may belong to a log that no longer exists. They are removed first, because the absence of the log
		// implies that they are gone. The provisional ones stay, because the source may still have those entries.
		if err := r.held.Store.Records.Deletions.Drop(ctx, r.copy.ID); err != nil {
			return err
		}
		if err := r.copy.Remove(ctx); err != nil {
			return err
		}
		r.copy.Event(control.LogRepaired, r.text(false))
		return nil
	})
}
