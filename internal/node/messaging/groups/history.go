package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/lifecycle"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// maxTrail limits historyState.trail.
const maxTrail = 32

// historyState is the worker's knowledge of the history that one cursor reads. A cursor does not outlive its stream.
type historyState struct {
	life    uint64
	own     group.Fingerprint
	passed  geo.Offset         // the cursor's last offset as of own
	checked group.Fingerprints // those that the local copy cannot contradict any more
	// previous is the fingerprint of a cursor that disappeared at removedAt, perhaps with its stream.
	previous  group.Fingerprint
	removedAt time.Time
	// trail has entries that the cursors have passed, the older ones at growing distances.
	trail []geo.Anchor
}

func (h *historyState) extendTrail(last geo.Anchor) {
	if len(h.trail) == maxTrail {
		for at := 1; at <= maxTrail/4; at++ { // every second entry of the older half
			h.trail = slices.Delete(h.trail, at, at+1)
		}
	}
	h.trail = append(h.trail, last)
}

// lastShared returns the highest offset of the previous cursor's trail through which a copy has all of its entries, or 0.
func (h *historyState) lastShared(ctx context.Context, held logs.Stored) (shared geo.Offset) {
	for _, anchor := range h.trail {
		found, err := lastEntry(ctx, held, anchor.Offset)
		switch {
		case err == nil && found.Offset == 0: // it has expired
		case found != anchor:
			return shared
		default:
			shared = anchor.Offset
		}
	}
	return shared
}

// startAnchors are the entries of the local copy before and after the start of this node.
type startAnchors struct {
	base, first geo.Anchor
	end         geo.Offset // of the copy, at the last search
}

// checkHistory resets the part if its position has offsets of another history than the local copy, and reports whether it has.
// Otherwise it adds the cursor's fingerprint to the progress in v.
func (r reconciler) checkHistory(ctx context.Context, v *group.View) (wasReset bool, err error) {
	h := &r.state.history
	if !v.Here.Exists && (h.own.ID != 0 || len(h.checked) > 0) { // the stream may have been replaced
		r.aroundStart = startAnchors{}
	}
	switch {
	case h.life != v.Progress.Life:
		*h = historyState{life: v.Progress.Life}
	case !v.Here.Exists && h.own.Last.Offset > h.previous.Last.Offset:
		*h = historyState{life: h.life, previous: h.own, removedAt: time.Now(), trail: h.trail}
	case !v.Here.Exists:
		*h = historyState{life: h.life, previous: h.previous, removedAt: h.removedAt, trail: h.trail}
	}
	assigned := v.Progress.Turn.Region == v.Self
	if assigned && v.Here.Exists && v.Worker == v.Self { // a handover must not depend on it
		shared, diverged, err := r.findDivergence(ctx, v.Progress.Fingerprints)
		if err != nil {
			return false, fmt.Errorf("compare the group's position with the log: %w", err)
		}
		if diverged {
			return true, r.resetTo(ctx, &v.Progress, shared)
		}
	}
	if v.Here.Exists && v.Here.Life == v.Progress.Life && (assigned || h.own.ID != 0) {
		r.updateFingerprint(ctx, &v.Progress)
	}
	return false, nil
}

// updateFingerprint adds the fingerprint of the local cursor to p. If an entry cannot be read, the next round tries again.
func (r reconciler) updateFingerprint(ctx context.Context, p *group.Progress) {
	h := &r.state.history
	if passed := r.state.acked.Last; passed > h.passed {
		if last, err := lastEntry(ctx, r.held, passed); err == nil {
			h.passed = passed
			h.own.Last = last
			h.extendTrail(last)
			h.own.Epoch = r.log.epochs.At(last.Offset)
		}
	}
	if r.findStartAnchors(ctx) == nil {
		h.own.Base = r.aroundStart.base
		h.own.First = r.aroundStart.first
	}
	if h.own == (group.Fingerprint{}) {
		return
	}
	if h.own.ID == 0 || p.Fingerprints.Displaces(h.own.ID) {
		h.own.ID = p.Fingerprints.NextID(time.Now().UnixMilli())
	}
	p.Fingerprints = p.Fingerprints.Merge(group.Fingerprints{h.own})
}

// findStartAnchors updates w.aroundStart until the log has an entry that is newer than this node.
func (w *logWorker) findStartAnchors(ctx context.Context) error {
	if w.aroundStart.first.Offset > 0 || w.aroundStart.end == w.end {
		return nil
	}
	extent, err := w.held.Extent(ctx)
	if err != nil {
		return err
	}
	found := startAnchors{end: w.end}
	found.base, err = lastEntry(ctx, w.held, extent.Last)
	if err == nil && found.base.Time >= w.coord.started.UnixNano() {
		found.base, found.first, err = entriesAround(ctx, w.held, extent, w.coord.started)
	}
	if err == nil {
		w.aroundStart = found
	}
	return err
}

// findDivergence reports whether the local copy contradicts a fingerprint, and if so the offset through which it shares the
// history of all of them.
func (r reconciler) findDivergence(ctx context.Context, all group.Fingerprints) (shared geo.Offset, diverged bool, err error) {
	h := &r.state.history
	var extent *geo.Extent
	for _, f := range all {
		if f.ID == h.own.ID || slices.Contains(h.checked, f) {
			continue
		}
		if extent == nil {
			current, err := r.held.Extent(ctx)
			if err != nil {
				return 0, false, err
			}
			extent = &current
		}
		// An open origin has every entry of its history that is older than this node, or has skipped its offset.
		complete := r.IsOrigin() && r.Opened() && f.Last.Time < r.coord.started.UnixNano()
		through, conflicts, err := compareHistory(ctx, r.held, *extent, f, complete)
		if f.ID == h.previous.ID {
			// A repair may have put an older and shorter history in place, of which all entries that can be compared match.
			inGap := extent.Epochs.LastUsed(f.Last.Offset) < f.Last.Offset
			beyondEnd := f.Last.Offset > extent.Last && r.isCompleteAt(extent.Last, h.removedAt)
			conflicts = conflicts || inGap || beyondEnd
			if conflicts {
				through = h.lastShared(ctx, r.held)
			}
		}
		switch {
		case err != nil:
			return 0, false, err
		case conflicts && (!diverged || through < shared):
			shared = through
			diverged = true
		case !conflicts && max(f.Base.Offset, f.First.Offset, f.Last.Offset) <= extent.Last:
			h.checked = h.checked.Merge(group.Fingerprints{f})
		}
	}
	return shared, diverged, nil
}

// isCompleteAt reports whether the origin has ended at an offset, or before it, at some time after t.
func (l *groupLog) isCompleteAt(end geo.Offset, t time.Time) bool {
	if l.IsOrigin() {
		return l.Opened()
	}
	s := l.Link.Status()
	return s.State == mirror.StateStreaming && s.Origin && s.HeadAt.After(t) && s.Head.Last <= end
}

// compareHistory reports whether a copy of a log contradicts f, and returns an offset through which it has f's history. A complete
// copy also contradicts f by ending before it.
func compareHistory(ctx context.Context, held logs.Stored, extent geo.Extent, f group.Fingerprint, complete bool) (shared geo.Offset, conflicts bool, err error) {
	for _, anchor := range f.Anchors() {
		found, err := lastEntry(ctx, held, anchor.Offset)
		switch {
		case err != nil:
			return 0, false, err
		case found == anchor:
			shared = anchor.Offset
			continue
		case complete && anchor.Offset > extent.Last: // its next entries will reuse the offsets
		case !anchor.ConflictsWith(found):
			continue
		case found.Time < anchor.Time: // the copy has the earlier history, and times do not show where the later one began
			return shared, true, nil
		default:
			extent.Last = found.Offset - 1
		}
		// The copy's own entries were written after f's history had ended, so those before the anchor's time belong to both.
		older, err := logs.Before(ctx, held, extent, time.Unix(0, anchor.Time).Add(-geo.ClockTolerance))
		if at := slices.IndexFunc(extent.Epochs, func(e geo.Epoch) bool { return e.Number > f.Epoch }); at > 0 {
			older = min(older, extent.Epochs[at].PrevEnd) // the origin's clock may have been set back
		}
		return max(shared, older), true, err
	}
	return shared, false, nil
}

// lastEntry returns the last entry at or before an offset, or the zero Anchor. It passes over damaged entries.
func lastEntry(ctx context.Context, held logs.Stored, through geo.Offset) (geo.Anchor, error) {
	if when, err := held.OriginTime(ctx, through); err == nil {
		return geo.Anchor{Offset: through, Time: when.UnixNano()}, nil
	}
	extent, err := held.Extent(ctx)
	if err != nil {
		return geo.Anchor{}, err
	}
	through = extent.Epochs.LastUsed(min(through, extent.Last))
	if through < max(extent.First, 1) {
		return geo.Anchor{}, nil
	}
	if when, err := held.OriginTime(ctx, through); err == nil {
		return geo.Anchor{Offset: through, Time: when.UnixNano()}, nil
	}
	present, err := held.Present(ctx, geo.Range{First: 1, Last: through - 1})
	if err != nil || len(present) == 0 {
		return geo.Anchor{}, err
	}
	return lastEntry(ctx, held, present[len(present)-1].Last)
}

// entriesAround returns the last entry that is older than t, and the entry after it. Either may be zero.
func entriesAround(ctx context.Context, held logs.Stored, extent geo.Extent, t time.Time) (before, after geo.Anchor, err error) {
	older, err := logs.Before(ctx, held, extent, t)
	if err != nil {
		return before, after, err
	}
	if older >= max(extent.First, 1) {
		if before, err = lastEntry(ctx, held, older); err != nil {
			return before, after, err
		}
	}
	next, when, err := logs.FirstFrom(ctx, held, geo.Range{First: older + 1, Last: extent.Last})
	if err == nil && next <= extent.Last {
		after = geo.Anchor{Offset: next, Time: when.UnixNano()}
	}
	return before, after, err
}

// resetTo resets the part to its committed offset, or to shared if that is lower. Positions are merged by union, so only a new
// incarnation removes offsets from them, and from the cursors of all regions.
func (r reconciler) resetTo(ctx context.Context, p *group.Progress, shared geo.Offset) error {
	c := r.coord
	c.resetting.Lock()
	defer c.resetting.Unlock()
	old, err := c.lookupGroup(r.g.Name)
	if err != nil {
		return err
	}
	part := r.g.PartOf(r.ID, r.Region)
	before := r.g.Start(part)
	if old.Revision != r.g.Revision { // the next round compares the position again
		return nil
	}
	if p.Life > old.Revision {
		return errors.New("its position belongs to another history of the log, and the record of its latest reset has not arrived; see geomq link ls")
	}
	floor := min(p.Done.Floor(), shared)
	g := *old
	g.Starts = map[group.Part]group.Start{}
	maps.Copy(g.Starts, old.Starts)
	g.Starts[part] = group.Start{Life: old.Revision + 1, Floor: floor, Since: p.Began(before).Since, Again: before.Again}
	text := fmt.Sprintf("group %s was reset to offset %d of %s, because %s has other entries after offset %d than the group had processed; some messages may be delivered again",
		g.Name, floor+1, r.ID, r.Region, shared)
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	if err := c.Applications.record(ctx, lifecycle.NewSteps(func(api.Step) {}, false), old, &g, text); err != nil {
		return fmt.Errorf("reset the group, whose position belongs to another history of the log: %w", err)
	}
	r.Logger.Warn(text)
	return nil
}
