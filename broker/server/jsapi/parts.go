package jsapi

import (
	"context"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Parts describes the logs that are not JetStream's streams.
type Parts interface {
	// Info returns an error with CodeStreamNotFound if there is no such log.
	Info(ctx context.Context, id geo.CommitLog) (*server.StreamInfo, error)
	// Infos describes all logs, apart from those whose leaders are silent.
	Infos(ctx context.Context) (infos []*server.StreamInfo, silent []geo.CommitLog, err error)
	// Newest returns the offset of the newest entry that matches a topic, or 0.
	Newest(ctx context.Context, id geo.CommitLog, topics geo.Topics) (geo.Offset, error)
	// Names lists all logs.
	Names() []geo.CommitLog
	Leads(id geo.CommitLog) bool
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

// Newest returns the offset of a log's newest entry that matches any of the topics, or 0 if there is none.
func (c *Client) Newest(ctx context.Context, id geo.CommitLog, topics geo.Topics) (newest geo.Offset, _ error) {
	if c.Parts != nil {
		return c.Parts.Newest(ctx, id, topics)
	}
	for _, topic := range topics {
		found, err := c.NewestAt(ctx, id.Stream(), string(topic))
		if err == nil {
			newest = max(newest, geo.Offset(found.Sequence))
		} else if !HasCode(err, CodeNoMessage) {
			return 0, err
		}
	}
	return newest, nil
}
