package logs

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/mirror"
)

// Unexplained returns the offsets within the log's extent that have no local entry for no recorded reason: no epoch
// skips them, no deletion names them, and no operator accepted their loss. They include damage. It returns
// nothing for a compacted log.
func (s Stored) Unexplained(ctx context.Context) (geo.Ranges, error) {
	if s.ID().Compacted() {
		return nil, nil
	}
	extent, err := s.Extent(ctx)
	if err != nil {
		return nil, err
	}
	absent, err := s.Missing(ctx, extent.Range())
	if err != nil || len(absent) == 0 {
		return nil, err
	}
	reasons, err := s.Reasons(ctx, extent.Epochs)
	if err != nil {
		return nil, err
	}
	return geo.Classify(absent, extent.First, reasons), nil
}

// Reasons returns the recorded reasons for offsets without an entry.
func (s Stored) Reasons(ctx context.Context, epochs geo.Epochs) (geo.Reasons, error) {
	accepted, err := s.Gaps(ctx)
	if err != nil {
		return geo.Reasons{}, err
	}
	deletions, err := s.Store.Records.Provisional.WithNumbered(ctx, s.ID())
	if err != nil {
		return geo.Reasons{}, err
	}
	return geo.Reasons{Epochs: epochs, Deleted: geo.Deleted(deletions), Accepted: accepted}, nil
}

// Explained returns the offsets that have a recorded reason for having no entry.
func (s Stored) Explained(ctx context.Context, epochs geo.Epochs) (geo.Ranges, error) {
	reasons, err := s.Reasons(ctx, epochs)
	return reasons.Explained(), err
}

// holeReasons implements part.Reasons for one log.
type holeReasons struct{ log Stored }

func (h holeReasons) Explained(ctx context.Context, _ geo.CommitLog) (geo.Ranges, error) {
	extent, err := h.log.Extent(ctx)
	if err != nil {
		return nil, err
	}
	return h.log.Explained(ctx, extent.Epochs)
}

func (h holeReasons) Suspect(id geo.CommitLog, _ geo.Offset) {
	h.log.Store.Broker.Store().Suspect(id)
}

// EraseDeleted removes entries whose deletion was recorded but interrupted by a crash.
func (s Stored) EraseDeleted(ctx context.Context) error {
	known, err := s.Store.Records.Provisional.WithNumbered(ctx, s.ID())
	if err != nil || len(known) == 0 {
		return err
	}
	extent, err := s.Extent(ctx)
	if err != nil {
		return err
	}
	missing, err := s.Missing(ctx, extent.Range())
	if err != nil {
		return err
	}
	var left []geo.Offset
	for _, d := range known {
		for _, o := range d.Offsets {
			if extent.Range().Contains(o) && !missing.Contains(o) {
				left = append(left, o)
			}
		}
	}
	slices.Sort(left)
	if err := s.DeleteEntries(ctx, slices.Compact(left)); err != nil {
		return fmt.Errorf("remove deleted entries: %w", err)
	}
	return nil
}

// SkipTo turns the offsets after last, the end of a fenced log, up to through into holes.
func (s Stored) SkipTo(ctx context.Context, last, through geo.Offset) error {
	appender, err := s.Append(ctx, last, func(geo.Offset) {})
	if err != nil {
		return err
	}
	defer appender.Close()
	return appender.Skip(ctx, through)
}

// EmptyDeletions returns unnumbered deletions with zero digests, for offsets at which no holder has an entry.
func EmptyDeletions(at geo.Ranges) (planned []geo.Deletion) {
	for _, offset := range geo.OffsetsOf(at) {
		block := geo.BlockOf(offset)
		if len(planned) == 0 || planned[len(planned)-1].Block != block {
			planned = append(planned, geo.Deletion{Block: block})
		}
		p := &planned[len(planned)-1]
		p.Offsets, p.Digests = append(p.Offsets, offset), append(p.Digests, entry.Digest{})
	}
	return planned
}

// LostDeletions returns unnumbered deletions that record the loss of entries, with an operator's reason.
func LostDeletions(at geo.Ranges, reason string) []geo.Deletion {
	planned := EmptyDeletions(at)
	for i := range planned {
		planned[i].Reason = geo.LostPrefix + cmp.Or(reason, "damage that could not be repaired")
	}
	return planned
}

// Lacking is Unexplained under the released name that mirror.GapReporter requires. For a compacted log it is Damaged.
func (s Stored) Lacking(ctx context.Context) (geo.Ranges, error) {
	if s.ID().Compacted() {
		return s.Damaged(ctx)
	}
	return s.Unexplained(ctx)
}

var _ mirror.GapReporter = Stored{}
