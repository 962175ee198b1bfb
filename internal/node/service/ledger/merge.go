package ledger

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"geomq/geo/entry"
)

// Merge adds the values of another ledger's Store, which must come in write order. An entry that is closed in either
// ledger is closed afterwards. Corrupt values are skipped, and counted.
func (l *Ledger) Merge(ctx context.Context, other iter.Seq2[Stored, error]) (corrupt int, err error) {
	digests := map[string]entry.Digest{} // by ID in the other ledger
	var marks []Mark
	var failed error
	err = l.PutAll(ctx, func(yield func(Record) bool) {
		for stored, err := range other {
			if err != nil {
				failed = err
				return
			}
			if id, is := strings.CutSuffix(stored.Key, markSuffix); is {
				m, err := decodeMark(stored.Data)
				if err != nil {
					corrupt++
					continue
				}
				marks = append(marks, Mark{ID: id, As: m.as, At: m.at})
				continue
			}
			r, err := record(stored)
			if err != nil {
				corrupt++
				continue
			}
			digests[r.ID] = r.Digest
			if !yield(r) {
				return
			}
		}
	})
	if err = errors.Join(err, failed); err != nil {
		return corrupt, err
	}
	var local []Mark
	for _, m := range marks {
		digest, known := digests[m.ID]
		if !known {
			continue
		}
		if m.ID, err = l.localID(ctx, m.ID, digest); err != nil {
			return corrupt, fmt.Errorf("merge a mark into the ledger: %w", err)
		}
		local = append(local, m)
	}
	return corrupt, l.MarkAll(ctx, local)
}

// localID returns this ledger's ID of an entry that has the given ID in another. Which of two entries at one position has
// the digest suffix depends on their order.
func (l *Ledger) localID(ctx context.Context, id string, digest entry.Digest) (string, error) {
	first := strings.TrimSuffix(id, secondID("", digest))
	second := secondID(first, digest)
	_, found, err := l.store.RecordOf(ctx, second)
	if found {
		return second, err
	}
	return first, err
}
