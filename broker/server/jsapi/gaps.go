package jsapi

import (
	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// MaxListedGaps is the most deleted sequences that JetStream's API may be asked to list. The server allocates eight
// bytes for each, and a restored log may have a billion.
const MaxListedGaps = 2_000_000

// StoredOffsets returns the range of a store's messages, and the gaps in it. Unlike StreamStore.State, its cost does
// not depend on the size of a gap.
func StoredOffsets(store server.StreamStore) (stored geo.Range, gaps geo.Ranges, err error) {
	encoded, err := store.EncodedStreamState(0, false)
	if err != nil {
		return stored, nil, err
	}
	return DecodeOffsets(encoded)
}

// DecodeOffsets is like StoredOffsets for an encoded stream state, such as a Raft snapshot.
func DecodeOffsets(encoded []byte) (stored geo.Range, gaps geo.Ranges, err error) {
	state, err := server.DecodeStreamState(encoded)
	if err != nil {
		return stored, nil, err
	}
	stored = geo.Range{First: geo.Offset(state.FirstSeq), Last: geo.Offset(state.LastSeq)}
	if state.Msgs == 0 {
		stored.First = stored.Last + 1
	}
	for _, block := range state.Deleted {
		if run, ok := block.(*server.DeleteRange); ok {
			gaps = append(gaps, geo.Range{First: geo.Offset(run.First), Last: geo.Offset(run.First + run.Num - 1)})
			continue
		}
		block.Range(func(sequence uint64) bool {
			gaps = appendSequence(gaps, sequence)
			return true
		})
	}
	return stored, geo.Union(gaps).Intersect(stored), nil
}

func appendSequence(ranges geo.Ranges, sequence uint64) geo.Ranges {
	o := geo.Offset(sequence)
	if n := len(ranges); n > 0 && ranges[n-1].Last+1 == o {
		ranges[n-1].Last = o
		return ranges
	}
	return append(ranges, geo.Range{First: o, Last: o})
}
