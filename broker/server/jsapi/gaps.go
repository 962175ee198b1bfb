package jsapi

import (
	"context"
	"errors"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// MaxListedGaps is the most deleted sequences that JetStream's API may be asked to list. The server allocates eight
// bytes for each, and a restored log may have a billion.
const MaxListedGaps = 2_000_000

// ErrTooManyGaps means that another broker leads the stream, and that it has more than MaxListedGaps deleted sequences.
var ErrTooManyGaps = errors.New("too many deleted sequences to list")

// Gaps returns the sequences without a message between a stream's first and last one, as its leader has them.
func (c *Client) Gaps(ctx context.Context, info *server.StreamInfo) (geo.Ranges, error) {
	stream := info.Config.Name
	if ctx.Err() == nil && c.Leads(stream) {
		if store, err := c.LocalStore(stream); err == nil {
			_, gaps, err := StoredOffsets(store)
			return gaps, err
		}
	}
	if info.State.NumDeleted > MaxListedGaps {
		return nil, ErrTooManyGaps
	}
	var response server.JSApiStreamInfoResponse
	if err := c.Call(ctx, "STREAM.INFO."+stream, server.JSApiStreamInfoRequest{DeletedDetails: true}, &response); err != nil {
		return nil, err
	}
	var gaps geo.Ranges
	for _, sequence := range response.State.Deleted {
		gaps = appendSequence(gaps, sequence)
	}
	return geo.Union(gaps), nil
}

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
