package replicas

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"geomq/admin"
	"geomq/geo"
	"geomq/mirror"
	"geomq/node/logs"
)

// fromAnybody makes the replica anew from the first holder that can be used: the
// origin, or while that is silent a region that has all that is here. An error says
// why none could be; it is errLeave where there is no use in trying again soon.
func (m *mend) fromAnybody(ctx context.Context, held logs.Stored, lacking geo.Ranges) error {
	own, err := held.Extent(ctx)
	if err != nil {
		return err
	}
	told, silent := m.copy.AskAll(ctx, m.copy.holders())
	var whys []string
	for _, region := range slices.Sorted(maps.Keys(silent)) {
		whys = append(whys, fmt.Sprintf("%s does not tell (%v)", region, silent[region]))
	}
	candidates, rest := m.candidates(own, told)
	whys = append(whys, rest...)
	leave := len(silent) == 0 && len(candidates) == len(told)
	for _, region := range candidates {
		err := m.from(ctx, held, lacking, region, told[region])
		if err == nil || errors.Is(err, errWhole) || ctx.Err() != nil {
			return err
		}
		// What an origin that serves its log says is the log's: its link can go on.
		is := errors.Is(err, errLeave)
		leave = leave && is || is && region == m.copy.ID.Origin
		whys = append(whys, fmt.Sprintf("%s: %v", region, err))
	}
	err = errors.New(strings.Join(whys, "; "))
	if leave {
		err = fmt.Errorf("%w: %w; compare its holders: geomq verify %s", errLeave, err, m.copy.ID)
	}
	return err
}

// candidates are the regions that the replica could be made from, and why not the
// others. An origin that is opening its log may want what is here, so it is waited
// for.
func (m *mend) candidates(own geo.Extent, told map[geo.Region]mirror.Standing) (can []geo.Region, whys []string) {
	origin, answers := told[m.copy.ID.Origin]
	if answers && !origin.Ready {
		return nil, []string{fmt.Sprintf("%s is opening the log", m.copy.ID.Origin)}
	}
	for _, region := range slices.Sorted(maps.Keys(told)) {
		switch s := told[region]; {
		case region == m.copy.ID.Origin:
			can = slices.Insert(can, 0, region)
		case !s.Exists || !s.Ready:
			whys = append(whys, fmt.Sprintf("%s does not serve it now", region))
		case s.Extent.Last < own.Last || !s.Extent.Epochs.Extends(own.Epochs):
			whys = append(whys, fmt.Sprintf("%s has not all that is here (offsets %s)", region, s.Extent.Range()))
		default:
			can = append(can, region)
		}
	}
	return can, whys
}

// from makes the replica anew from one region, unless what it lacks is not there
// either, or this region would lose something.
func (m *mend) from(ctx context.Context, held logs.Stored, lacking geo.Ranges, region geo.Region, standing mirror.Standing) error {
	c := m.copy
	known, err := m.knownTo(ctx, held, region, standing)
	if err != nil {
		return err
	}
	left := geo.Minus(lacking, known)
	if len(left) == 0 {
		return errWhole
	}
	has, _, err := c.has(ctx, region, left)
	if err != nil {
		return err
	}
	if len(has) == 0 {
		return fmt.Errorf("%w, for it lacks them, too", errLeave)
	}
	r := &repair{copy: c, held: held, from: region, because: m.what("lacked", left)}
	if region != c.ID.Origin {
		r.why = fmt.Sprintf("the origin %s can't be asked", c.ID.Origin)
	}
	r.fits = func(ctx context.Context) error { return m.fits(ctx, r, left, standing) }
	err = c.Pause(ctx, func(ctx context.Context) error { return r.run(ctx, m.steps(left, region)) })
	if err == nil {
		c.Logger.Warn("a replica was made anew", "from", region, "what", r.text(false))
	}
	return err
}

// knownTo are the offsets of which another holder says why they hold no entry: a
// crash may have come before that was recorded here.
func (m *mend) knownTo(ctx context.Context, held logs.Stored, region geo.Region, standing mirror.Standing) (geo.Ranges, error) {
	known := standing.Extent.Epochs.Skipped()
	if first := standing.Extent.First; first > 1 {
		known = known.Add(geo.Range{First: 1, Last: first - 1}) // they have trimmed it
	}
	after, err := held.Store.Records.Deletions.Last(ctx, m.copy.ID)
	var deletions []geo.Deletion
	for err == nil && after < standing.Deletions {
		var some []geo.Deletion
		if some, err = m.copy.DeletionsBehind(ctx, region, after); err != nil {
			break
		}
		deletions = append(deletions, some...)
		after = some[len(some)-1].Number
	}
	return geo.Union(known, geo.Deleted(deletions)), err
}

// fits is asked when the link is at rest and both sides have been compared. What only
// this region has may go to the ledger where the log's epochs say that it is no part
// of it any more, as a link has it. Anything else is a contradiction, or something
// that the other holder lacks: no machine can tell which.
func (m *mend) fits(ctx context.Context, r *repair, lacking geo.Ranges, standing mirror.Standing) error {
	explained, err := r.held.Explained(ctx, r.extent.Epochs)
	if err != nil {
		return err
	}
	if len(geo.Minus(lacking, explained)) == 0 {
		return errWhole // a deletion was being recorded
	}
	if !standing.Extent.Epochs.Extends(r.extent.Epochs) {
		return fmt.Errorf("%w, for its epochs contradict those of %s", errLeave, r.from)
	}
	if only := geo.Minus(r.lost, standing.Extent.Epochs.Skipped()); len(only) > 0 {
		return fmt.Errorf("%w: %w, for %s has not what is here at offsets %s", errLeave, admin.ErrRefused, r.from, only.Brief())
	}
	return nil
}
