package logdef

import (
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// Extent returns the extent of a stream. An invalid epoch table, which SetEpochs never writes, reads as empty.
func Extent(info *server.StreamInfo) geo.Extent {
	epochs, _ := geo.ParseEpochs(info.Config.Metadata[EpochsKey])
	e := geo.Extent{
		First: geo.Offset(info.State.FirstSeq), Last: geo.Offset(info.State.LastSeq),
		Entries: info.State.Msgs, Bytes: info.State.Bytes, LastTime: info.State.LastTime, Epochs: epochs,
	}
	if e.Entries == 0 && info.State.NumDeleted == 0 {
		e.First = e.Last + 1
	}
	return e
}

// TopicsOf returns the topics that producers may write to a stream. A replica or fenced origin has none.
func TopicsOf(c *server.StreamConfig) (topics []geo.Topic) {
	if Role(c.Metadata[jsapi.MetaRole]) != Origin || IsFenced(c) {
		return nil
	}
	names := c.Subjects
	if c.Metadata[SpreadKey] != "" {
		names = strings.Fields(c.Metadata[TopicsKey])
	}
	for _, name := range names {
		topics = append(topics, geo.Topic(name))
	}
	return topics
}

// Escaped returns the offsets of an origin that a backup escapes as in a replica, because they were or will be restored.
func Escaped(c *server.StreamConfig) (geo.Ranges, error) {
	return ParseRanges(c.Metadata[EscapedKey])
}

// WritableThrough returns the last offset that an Appender may write after last. An origin must be fenced, and accepts only the
// offsets that were announced.
func WritableThrough(c *server.StreamConfig, last geo.Offset) (geo.Offset, error) {
	const unlimited = ^geo.Offset(0)
	if role, _ := RoleOf(c); role == Replica {
		return unlimited, nil
	}
	if !IsFenced(c) {
		return 0, fmt.Errorf("%w: the origin is not fenced, so producers write it", ErrRole)
	}
	escaped, err := Escaped(c)
	if err != nil {
		return 0, err
	}
	if announced := escaped.Intersect(geo.Range{First: last + 1, Last: unlimited}); len(announced) > 0 && announced[0].First == last+1 {
		return announced[0].Last, nil
	}
	return last, nil
}

// SpreadOf returns the queue assignment recorded in an origin.
func SpreadOf(c *server.StreamConfig) (geo.Spread, error) {
	text := c.Metadata[SpreadKey]
	if text == "" {
		return geo.Spread{}, nil
	}
	return geo.ParseSpread(text)
}

// RoleOf returns a stream's role, and false if it is not a CommitLog.
func RoleOf(c *server.StreamConfig) (role Role, ok bool) {
	role = Role(c.Metadata[jsapi.MetaRole])
	return role, role == Origin || role == Replica
}
