package streams

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// SetGaps replaces the set of offsets that an operator has accepted as missing here. Offsets before the log's first are
// dropped.
func (m *Metadata) SetGaps(ctx context.Context, gaps geo.Ranges) error {
	err := m.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		kept := gaps.Intersect(geo.Range{First: geo.Offset(info.State.FirstSeq), Last: ^geo.Offset(0) - 1})
		return WithMetadata(info.Config, GapsKey, FormatRanges(kept)), nil
	})
	if err != nil {
		return fmt.Errorf("set the gaps of %s: %w", m.id, err)
	}
	return nil
}

// Gaps returns the offsets recorded by SetGaps. The error is ErrMetadata if they cannot be parsed.
func (m *Metadata) Gaps(ctx context.Context) (geo.Ranges, error) {
	info, err := m.stream.Seen(ctx)
	if err != nil {
		return nil, err
	}
	gaps, err := ParseRanges(info.Config.Metadata[GapsKey])
	if err != nil {
		return nil, fmt.Errorf("read the gaps of %s: %w", m.id, err)
	}
	return gaps, nil
}
