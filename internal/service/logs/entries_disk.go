package logs

import (
	"context"
	"fmt"
	"iter"

	"geomq/geo"
	"geomq/geo/entry"
)

// EntriesOnDisk is like Entries, but omits the entries that are corrupt on this broker's disk although a cache still has them.
// It requests their repair.
func EntriesOnDisk(ctx context.Context, log Stored, r geo.Range) iter.Seq2[*entry.Entry, error] {
	files, err := log.Store.Broker.BlockFiles(log.ID())
	if err != nil { // only other brokers store the log
		return Entries(ctx, log, r)
	}
	return func(yield func(*entry.Entry, error) bool) {
		for rest := r; rest.Len() > 0; {
			check, found, err := files.Check(rest.First)
			if err != nil {
				yield(nil, fmt.Errorf("read offset %d of %s from the disk: %w", rest.First, log.ID(), err))
				return
			}
			if check.Damaged() {
				files.Suspect(rest.First)
			}
			inFile := rest
			if found {
				inFile.Last = min(rest.Last, check.Last)
			}
			for e, err := range Entries(ctx, log, inFile) {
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
