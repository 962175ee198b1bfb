package streams

import (
	"context"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Stream gives the components of a CommitLog access to its stream. It is safe for concurrent use.
type Stream interface {
	// Info queries the stream's leader.
	Info(ctx context.Context) (*server.StreamInfo, error)
	// Seen is like Info, but uses local state where possible.
	Seen(ctx context.Context) (*server.StreamInfo, error)
	// Extent returns the log's extent, from local state where possible.
	Extent(ctx context.Context) (geo.Extent, error)
	// ExtentOf returns the extent for a result of Info. It may begin before the stream.
	ExtentOf(info *server.StreamInfo) geo.Extent
	// End returns the newest visible offset.
	End(ctx context.Context) (geo.Offset, error)
	// Change applies edit to the stream's configuration. The result is durable when Change returns.
	Change(ctx context.Context, edit func(*server.StreamInfo) (server.StreamConfig, error)) error
	// Flush syncs the acknowledged entries to disk.
	Flush(ctx context.Context) error
}
