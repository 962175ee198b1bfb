package logs

import (
	"context"
	"fmt"

	"geomq/geo"
	"geomq/geo/entry"
)

// Unexplained are the offsets between the log's first and last one that hold no entry
// here though nothing explains it: no epoch skips them, no recorded deletion names
// them, and no operator gave them up. A power cut leaves such a hole where the file
// of an older block was not on the disk yet and that of a newer one was. It says
// nothing of a compacted log, whose entries replace each other.
func (l Stored) Unexplained(ctx context.Context) (geo.Ranges, error) {
	if l.ID().Compacted() {
		return nil, nil
	}
	extent, err := l.Extent(ctx)
	if err != nil {
		return nil, err
	}
	missing, err := l.Missing(ctx, extent.Range())
	if err != nil || len(missing) == 0 {
		return nil, err
	}
	explained, err := l.Explained(ctx, extent.Epochs)
	if err != nil {
		return nil, err
	}
	return geo.Minus(missing, explained), nil
}

// Explained are the offsets of which is known why they hold no entry.
func (l Stored) Explained(ctx context.Context, epochs geo.Epochs) (geo.Ranges, error) {
	gaps, err := l.Gaps(ctx)
	if err != nil {
		return nil, err
	}
	deleted, err := l.Store.Records.Deletions.All(ctx, l.ID())
	if err != nil {
		return nil, err
	}
	return geo.Union(epochs.Skipped(), gaps, geo.Deleted(deleted)), nil
}

// Lacking is what lacking tells, but for blocks that are patched: they are served as
// they should be.
func (l Stored) Lacking(ctx context.Context) (geo.Ranges, error) {
	lacking, err := l.Unexplained(ctx)
	if err != nil || len(lacking) == 0 {
		return nil, err
	}
	blocks, err := l.Store.Records.PatchesOf(l.ID()).Blocks(ctx)
	if err != nil {
		return nil, err
	}
	var patched geo.Ranges
	for _, block := range blocks {
		patched = patched.Add(block.Range())
	}
	return geo.Minus(lacking, patched), nil
}

// EraseDeleted removes entries whose deletion was recorded before a crash kept
// them from being removed.
func (l Stored) EraseDeleted(ctx context.Context) error {
	known, err := l.Store.Records.Deletions.All(ctx, l.ID())
	if err != nil || len(known) == 0 {
		return err
	}
	extent, err := l.Extent(ctx)
	if err != nil {
		return err
	}
	missing, err := l.Missing(ctx, extent.Range())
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
	if err := l.DeleteEntries(ctx, left); err != nil {
		return fmt.Errorf("remove what was deleted: %w", err)
	}
	return nil
}

// SkipTo makes holes behind last, the end of a log that is fenced, up to through.
func (l Stored) SkipTo(ctx context.Context, last, through geo.Offset) error {
	appender, err := l.Append(ctx, last, func(geo.Offset) {})
	if err != nil {
		return err
	}
	defer appender.Close()
	return appender.Skip(ctx, through)
}

// Nothing are the deletions, without their numbers, of offsets at which nobody has an entry: they
// have the digest of nothing.
func Nothing(at geo.Ranges) (planned []geo.Deletion) {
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
