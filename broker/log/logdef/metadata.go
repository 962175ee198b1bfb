package logdef

import (
	"errors"
	"fmt"
	"maps"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Keys in a definition's metadata.
const (
	// formKey is the form of entries in a backup.
	formKey = "geomq.form"
	// EpochsKey is the log's epoch table.
	EpochsKey = "geomq.epochs"
	// FencedKey marks a fenced origin and saves its retention limits.
	FencedKey = "geomq.fenced"
	// EscapedKey lists the ranges of an origin that were restored from other holders. A backup escapes them as in a replica.
	EscapedKey = "geomq.escaped"
	// SpreadKey is the queue assignment of a log with several queues.
	SpreadKey = "geomq.spread"
	// TopicsKey lists the topics of such a log, which are not the stream's subjects.
	TopicsKey = "geomq.topics"
	// promise bounds the log's end. See Promise.
	promise = "geomq.promise"
	// DoubtKey names the broker whose power failure may have lost acknowledged entries. See Doubt.
	DoubtKey = "geomq.doubt"
	// MergedKey is the position of a merged view whose last entry was removed.
	MergedKey = "geomq.merged"
	// GapsKey lists the ranges that an operator has accepted as missing here.
	GapsKey = "geomq.gaps"
	// RetiredKey is the reason why an origin is permanently closed to producers.
	RetiredKey = "geomq.retired"
	// MigrationKey is the state of a migration from another server's stream, and MigrationFenceKey the reason why the origin is
	// closed until it completes.
	MigrationKey      = "geomq.taken"
	MigrationFenceKey = "geomq.taking"
)

// ErrMetadata means that a log's metadata cannot be parsed, because something other than geomq modified it. The
// metadata must be restored.
var ErrMetadata = errors.New("invalid stream metadata")

// WithMetadata returns a copy of cfg with one metadata value set, or removed if value is empty.
func WithMetadata(cfg server.StreamConfig, key, value string) server.StreamConfig {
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

// WithRangesCut returns a copy of cfg in which the ranges under key are limited to r.
func WithRangesCut(cfg server.StreamConfig, key string, r geo.Range) (server.StreamConfig, error) {
	set, err := ParseRanges(cfg.Metadata[key])
	if err != nil {
		return cfg, err
	}
	return WithMetadata(cfg, key, FormatRanges(set.Intersect(r))), nil
}

// WithPromise returns c with the given bound, unless it has a higher one.
func WithPromise(c server.StreamConfig, seen, ceiling geo.Offset) (server.StreamConfig, error) {
	had, top, err := PromiseOf(&c)
	if err != nil || ceiling <= top {
		return c, err
	}
	return WithMetadata(c, promise, fmt.Sprintf("%d %d", max(seen, had), ceiling)), nil
}

// PromiseOf returns the bound that WithPromise has stored, or zeros.
func PromiseOf(c *server.StreamConfig) (seen, ceiling geo.Offset, err error) {
	text := c.Metadata[promise]
	if text == "" {
		return 0, 0, nil
	}
	if _, err := fmt.Sscanf(text, "%d %d", &seen, &ceiling); err != nil {
		return 0, 0, fmt.Errorf("%w: %s of stream %s is %q: %w", ErrMetadata, promise, c.Name, text, err)
	}
	return seen, ceiling, nil
}
