package metadata

import (
	"context"
	"errors"
	"maps"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Keys in a stream's metadata.
const (
	// FormKey says how entries are stored.
	FormKey = "geomq.form"
	// EpochsKey is the log's epoch table.
	EpochsKey = "geomq.epochs"
	// FencedKey says that an origin is fenced, and which limits it had.
	FencedKey = "geomq.fenced"
	// EscapedKey are the ranges of an origin that were pulled back from other
	// holders and stand there as in a replica.
	EscapedKey = "geomq.escaped"
	// SpreadKey says how the log of which an origin is a queue is spread over its
	// queues; a sole queue has none.
	SpreadKey = "geomq.spread"
	// TopicsKey are the topics of such a log, which the stream's subjects don't
	// tell.
	TopicsKey = "geomq.topics"
	// promise says how far a log may be, see Promise.
	promise = "geomq.promise"
	// DoubtKey says whose loss of power may have taken acknowledged entries, see Doubt.
	DoubtKey = "geomq.doubt"
	// merged says how far a merged view is whose last entry is gone.
	merged = "geomq.merged"
	// GapsKey are the ranges that an operator accepted as lacking here.
	GapsKey = "geomq.gaps"
	// RetiredKey says why an origin is closed to producers for good.
	RetiredKey = "geomq.retired"
	// TakenKey is what is remembered of a stream of another server whose messages an origin
	// takes over, and TakingKey why it is closed to producers until it has.
	TakenKey  = "geomq.taken"
	TakingKey = "geomq.taking"
)

// ErrMetadata says that what a stream's metadata tells of the log can't be
// read: somebody else wrote it. Nothing is guessed; restore the metadata.
var ErrMetadata = errors.New("unreadable metadata of a stream")

// Log is a CommitLog that is remembered something of.
type Log struct {
	id     geo.CommitLog
	stream Stream
}

// Stream is a log's. Change survives a power cut when it has returned.
type Stream struct {
	// Info is the leader's word, Seen the same by the shortest way.
	Info, Seen func(context.Context) (*server.StreamInfo, error)
	Change     func(context.Context, func(*server.StreamInfo) (server.StreamConfig, error)) error
}

// Of is a log whose configuration is that of a stream.
func Of(id geo.CommitLog, stream Stream) Log { return Log{id, stream} }

// With is cfg with one value of its metadata changed, or taken out where
// value is empty.
func With(cfg server.StreamConfig, key, value string) server.StreamConfig {
	cfg.Metadata = maps.Clone(cfg.Metadata)
	if cfg.Metadata == nil {
		cfg.Metadata = map[string]string{}
	}
	cfg.Metadata[key] = value
	if value == "" {
		delete(cfg.Metadata, key)
	}
	return cfg
}

// WithRangesCut is cfg with a set of ranges in its metadata cut to r.
func WithRangesCut(cfg server.StreamConfig, key string, r geo.Range) (server.StreamConfig, error) {
	set, err := ParseRanges(cfg.Metadata[key])
	if err != nil {
		return cfg, err
	}
	return With(cfg, key, FormatRanges(set.Intersect(r))), nil
}
