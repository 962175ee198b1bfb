package streams

import (
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/jsapi"
	"geomq/broker/metadata"
	"geomq/geo"
)

// Extent reads what a stream's state says. An unreadable epoch table, which
// SetEpochs never writes, is an empty one.
func Extent(info *server.StreamInfo) geo.Extent {
	epochs, _ := geo.ParseEpochs(info.Config.Metadata[metadata.EpochsKey])
	e := geo.Extent{
		First: geo.Offset(info.State.FirstSeq), Last: geo.Offset(info.State.LastSeq),
		Entries: info.State.Msgs, Bytes: info.State.Bytes, LastTime: info.State.LastTime, Epochs: epochs,
	}
	if e.Entries == 0 {
		e.First = e.Last + 1
	}
	return e
}

// TopicsOf are those that producers may write into a stream, none where it is a replica or
// fenced.
func TopicsOf(c *server.StreamConfig) (topics []geo.Topic) {
	if Role(c.Metadata[jsapi.MetaRole]) != Origin || IsFenced(c) {
		return nil
	}
	names := c.Subjects
	if c.Metadata[metadata.SpreadKey] != "" {
		names = strings.Fields(c.Metadata[metadata.TopicsKey])
	}
	for _, name := range names {
		topics = append(topics, geo.Topic(name))
	}
	return topics
}

// Escaped are the offsets at which an origin's entries stand as in a replica, since they were
// pulled back or are going to be.
func Escaped(c *server.StreamConfig) (geo.Ranges, error) {
	return metadata.ParseRanges(c.Metadata[metadata.EscapedKey])
}

// SpreadOf is how the log of which an origin is a queue is spread over its queues.
func SpreadOf(c *server.StreamConfig) (geo.Spread, error) {
	text := c.Metadata[metadata.SpreadKey]
	if text == "" {
		return geo.Spread{}, nil
	}
	return geo.ParseSpread(text)
}

// RoleOf is false for a stream that is no CommitLog.
func RoleOf(c *server.StreamConfig) (role Role, ok bool) {
	role = Role(c.Metadata[jsapi.MetaRole])
	return role, role == Origin || role == Replica
}
