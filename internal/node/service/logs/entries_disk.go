package logs

import (
	"context"
	"fmt"
	"iter"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// EntrySource has the signature of Entries.
type EntrySource func(context.Context, Stored, geo.Range) iter.Seq2[*entry.Entry, error]

// followTimeout is how long EntriesOfOwnCopy waits for the end of its range.
const followTimeout = 5 * time.Second

// EntriesOnDisk is like Entries, but omits the entries that are corrupt on this broker's disk although a cache still has them.
// It requests their repair.
func EntriesOnDisk(ctx context.Context, log Stored, r geo.Range) iter.Seq2[*entry.Entry, error] {
	files, err := log.Store.Broker.Store().Copy(log.ID())
	if err != nil { // only other brokers store the log
		return Entries(ctx, log, r)
	}
	return verifying(files, r, func(r geo.Range) iter.Seq2[*entry.Entry, error] { return Entries(ctx, log, r) })
}

// EntriesOfOwnCopy is like EntriesOnDisk, but never reads from the log's leader. It fails if this broker's copy ends before r.
func EntriesOfOwnCopy(ctx context.Context, log Stored, r geo.Range) iter.Seq2[*entry.Entry, error] {
	files, err := log.Store.Broker.Store().Copy(log.ID())
	if err != nil {
		return failure(err)
	}
	waiting, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	if !sys.Poll(waiting, followTimeout/100, func() bool { return files.Range().Last >= r.Last }) {
		return failure(fmt.Errorf("its copy of %s ends at offset %d, before %d; see geomq broker ls", log.ID(), files.Range().Last, r.Last))
	}
	return verifying(files, r, func(r geo.Range) iter.Seq2[*entry.Entry, error] {
		return func(yield func(*entry.Entry, error) bool) {
			if err := files.Read(r, func(e *entry.Entry) bool { return yield(e, nil) }); err != nil {
				yield(nil, err)
			}
		}
	})
}

// verifying yields what read returns for r. It first verifies each segment, so that read does not take a corrupt chunk from a cache.
func verifying(files *logstore.Copy, r geo.Range, read func(geo.Range) iter.Seq2[*entry.Entry, error]) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		for rest := r; rest.Len() > 0; {
			verified := rest
			var err error
			if rest, err = files.VerifySome(rest); err != nil {
				yield(nil, err)
				return
			}
			if rest.Len() > 0 {
				verified.Last = rest.First - 1
			}
			for e, err := range read(verified) {
				if !yield(e, err) || err != nil {
					return
				}
			}
		}
	}
}

func failure(err error) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) { yield(nil, err) }
}
