package logadmin

import (
	"context"
	"slices"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
)

// A republished message is a copy at another offset, and often in another region's log. Deleting the original deletes the copy. Deleting
// the copy keeps the original from being republished again. Neither holds for a purge of the oldest entries, which only frees space.

// republishedCopy is a run of copies, with the record that has it.
type republishedCopy struct {
	control.Copy
	record *republished
}

// copiesIn returns the copies of the messages at some offsets.
func (x *erasures) copiesIn(offsets geo.Range) (copies []republishedCopy) {
	for i := range x.republished {
		for _, c := range x.republished[i].Copies {
			if c.Originals().Intersect(offsets).Len() > 0 {
				copies = append(copies, republishedCopy{c, &x.republished[i]})
			}
		}
	}
	return copies
}

// deletionsOfCopies returns the operations that have removed one of some copies of a message.
func (index *erasureIndex) deletionsOfCopies(original *entry.Entry, copies []republishedCopy) (deletions []purgeScope) {
	for _, c := range copies {
		if !c.Originals().Contains(original.Offset) {
			continue
		}
		stored := entry.Entry{Offset: c.To.First + original.Offset - c.From, Subject: original.Subject, Time: c.record.at.UnixNano()}
		for _, p := range c.record.applicable(index.purges[c.Stream]) {
			if p.covers(&stored) {
				p.Missed = nil // those are offsets of the copy's log
				deletions = append(deletions, p)
			}
		}
	}
	return deletions
}

// applicable returns the purges that may apply to the copies, which excludes those that were undone by making them.
func (r *republished) applicable(purges []purgeScope) []purgeScope {
	return slices.DeleteFunc(slices.Clone(purges), func(p purgeScope) bool {
		isUndone := slices.Contains(r.Undone, p.name()) && p.At.Before(r.at.Add(maxClockSkew))
		return p.Before > 0 || isUndone
	})
}

// erasedCopies returns the offsets of the copies in a log whose originals an operator has deleted.
func (index *erasureIndex) erasedCopies(ctx context.Context, held logs.Stored) (erased []geo.Offset, _ error) {
	for source, records := range index.republished {
		for i := range records {
			record := &records[i]
			x := erasures{purges: record.applicable(index.purges[source])}
			for _, c := range record.Copies {
				mayCover := func(p purgeScope) bool { return p.At.UnixNano() >= c.Newest }
				if c.Stream != held.ID().Stream() || !slices.ContainsFunc(x.purges, mayCover) {
					continue
				}
				for e, err := range logs.Entries(ctx, held, c.To) {
					if err != nil {
						return nil, err
					}
					if x.purged(&entry.Entry{Offset: c.From + e.Offset - c.To.First, Subject: e.Subject, Time: c.Newest}) {
						erased = append(erased, e.Offset)
					}
				}
			}
		}
	}
	slices.Sort(erased)
	return slices.Compact(erased), nil
}
