package logs

import (
	"context"
	"fmt"
	"iter"
	"time"

	"geomq/broker"
	"geomq/broker/log/blocks"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// EntriesOnDisk is like Entries, but omits the entries that are corrupt on this broker's disk although a cache still has them.
// It requests their repair.
func EntriesOnDisk(ctx context.Context, log Stored, r geo.Range) iter.Seq2[*entry.Entry, error] {
	if broker.UsesEngine {
		return verifiedEntries(ctx, log, r)
	}
	files, err := log.Store.Broker.Blocks().Copy(log.ID())
	if err != nil { // only other brokers store the log
		return Entries(ctx, log, r)
	}
	return checkedOnDisk(files, log.ID(), r, func(r geo.Range) iter.Seq2[*entry.Entry, error] { return Entries(ctx, log, r) })
}

// EntrySource has the signature of Entries.
type EntrySource func(context.Context, Stored, geo.Range) iter.Seq2[*entry.Entry, error]

// followTimeout is how long EntriesOfOwnCopy waits for the end of its range.
const followTimeout = 5 * time.Second

// EntriesOfOwnCopy is like EntriesOnDisk, but never reads from the log's leader. It fails if this broker's copy ends before r.
func EntriesOfOwnCopy(ctx context.Context, log Stored, r geo.Range) iter.Seq2[*entry.Entry, error] {
	if broker.UsesEngine {
		return ownEntries(ctx, log, r)
	}
	files, err := log.Store.Broker.Blocks().Copy(log.ID())
	if err == nil {
		waiting, cancel := context.WithTimeout(ctx, followTimeout)
		defer cancel()
		if !sys.Poll(waiting, followTimeout/100, func() bool { return files.Extent().Last >= r.Last }) {
			err = fmt.Errorf("its copy of %s ends at offset %d, before %d; see geomq broker ls", log.ID(), files.Extent().Last, r.Last)
		}
	}
	var missing geo.Ranges
	if err == nil {
		missing, err = files.Missing()
	}
	if err != nil {
		return func(yield func(*entry.Entry, error) bool) { yield(nil, err) }
	}
	return checkedOnDisk(files, log.ID(), r, func(r geo.Range) iter.Seq2[*entry.Entry, error] {
		return func(yield func(*entry.Entry, error) bool) {
			defer files.Evict(r)
			for _, stored := range missing.Without(r) { // a gap between epochs has too many offsets to look up
				for offset := stored.First; offset <= stored.Last; offset++ {
					if ctx.Err() != nil {
						yield(nil, context.Cause(ctx))
						return
					}
					if e, found := files.Entry(offset); found && !yield(&e, nil) {
						return
					}
				}
			}
		}
	})
}

// checkedOnDisk calls read for each block file of r, and omits the entries whose checksums on the disk are wrong.
func checkedOnDisk(files *blocks.Copy, id geo.CommitLog, r geo.Range, read func(geo.Range) iter.Seq2[*entry.Entry, error]) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		for rest := r; rest.Len() > 0; {
			check, found, err := files.Check(rest.First)
			if err != nil {
				yield(nil, fmt.Errorf("read offset %d of %s from the disk: %w", rest.First, id, err))
				return
			}
			if check.Damaged() {
				files.Suspect(rest.First)
			}
			inFile := rest
			if found {
				inFile.Last = min(rest.Last, check.Last)
			}
			for e, err := range read(inFile) {
				if err != nil {
					yield(nil, err)
					return
				}
				if !check.Corrupt.Contains(e.Offset) && !yield(e, nil) {
					return
				}
			}
			rest.First = inFile.Last + 1
		}
	}
}
