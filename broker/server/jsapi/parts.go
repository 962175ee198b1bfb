package jsapi

import (
	"context"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Parts describes the logs, which clients see as streams.
type Parts interface {
	// Info returns an error with CodeStreamNotFound if there is no such log.
	Info(ctx context.Context, id geo.CommitLog) (*server.StreamInfo, error)
	// Infos describes all logs, apart from those whose leaders are silent.
	Infos(ctx context.Context) (infos []*server.StreamInfo, silent []geo.CommitLog, err error)
	// Names lists all logs.
	Names() []geo.CommitLog
	// LedEnds returns the last offsets of the logs that this broker leads with a quorum, by stream.
	LedEnds() map[string]geo.Offset
}

// partOf reports whether Config.Parts has to describe a stream.
func (c *Client) partOf(stream string) (geo.CommitLog, bool) {
	if c.Parts == nil || c.account != "" {
		return geo.CommitLog{}, false
	}
	id, err := geo.ParseLogOrView(stream)
	return id, err == nil
}
