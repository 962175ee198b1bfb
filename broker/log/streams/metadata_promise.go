package streams

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// A broker's checkpoint of a log's end is also stored in the stream's configuration, which all brokers have. The bound
// therefore survives the loss of that broker's disk and a change of leader.

// Promise returns the values of the last Promised: the log had reached seen, and nothing after ceiling was
// acknowledged. Both are 0 if none were recorded.
func (m *Metadata) Promise(ctx context.Context) (seen, ceiling geo.Offset, err error) {
	info, err := m.stream.Info(ctx)
	if err != nil {
		return 0, 0, err
	}
	return promiseOf(&info.Config)
}

// Promised records in the cluster that the log has reached seen, and that nothing after ceiling will be acknowledged
// before the next call returns. The bound is never lowered. After an error either bound may be in effect.
func (m *Metadata) Promised(ctx context.Context, seen, ceiling geo.Offset) error {
	err := m.stream.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		return WithPromise(info.Config, seen, ceiling)
	})
	if err != nil {
		return fmt.Errorf("record the offset bound of %s in the cluster: %w", m.id, err)
	}
	return nil
}

// WithPromise returns c with the given bound, unless it has a higher one.
func WithPromise(c server.StreamConfig, seen, ceiling geo.Offset) (server.StreamConfig, error) {
	had, top, err := promiseOf(&c)
	if err != nil || ceiling <= top {
		return c, err
	}
	return WithMetadata(c, promise, fmt.Sprintf("%d %d", max(seen, had), ceiling)), nil
}

func promiseOf(c *server.StreamConfig) (seen, ceiling geo.Offset, err error) {
	text := c.Metadata[promise]
	if text == "" {
		return 0, 0, nil
	}
	if _, err := fmt.Sscanf(text, "%d %d", &seen, &ceiling); err != nil {
		return 0, 0, fmt.Errorf("%w: %s of stream %s is %q: %w", ErrMetadata, promise, c.Name, text, err)
	}
	return seen, ceiling, nil
}
