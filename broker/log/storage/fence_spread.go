package storage

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/geo"
)

// Respread durably records a new queue assignment for a fenced origin, starting with the epoch that epochs adds.
// Unfence applies it.
func (f *Fencer) Respread(ctx context.Context, epochs geo.Epochs, s geo.Spread, topics []geo.Topic) error {
	if err := epochs.Validate(); err != nil {
		return fmt.Errorf("change the queue assignment of %s: %w", f.cfg.ID, err)
	}
	err := f.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		if f.cfg.Replica || !streams.IsFenced(&info.Config) {
			return info.Config, fmt.Errorf("%w: it is not a fenced origin", streams.ErrRole)
		}
		if known := streams.Extent(info).Epochs; !epochs.Extends(known) {
			return info.Config, fmt.Errorf("%w: %s does not extend %s", geo.ErrEpochs, epochs.Describe(), known.Describe())
		}
		var spread, topicList string
		if s.Several() {
			spread, topicList = s.String(), streams.Joined(topics)
		}
		next := streams.WithMetadata(info.Config, streams.EpochsKey, epochs.String())
		next = streams.WithMetadata(next, streams.SpreadKey, spread)
		next = streams.WithMetadata(next, streams.TopicsKey, topicList)
		return next, nil
	})
	if err != nil {
		return fmt.Errorf("change the queue assignment of %s: %w", f.cfg.ID, err)
	}
	return nil
}
