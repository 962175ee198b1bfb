// Package form decodes the messages of a stream. A message is either stored as its producer sent it, or in geomq's
// escaped form. The escaped form is used in replicas, and in ranges of an origin that were restored from another
// region.
//
// The form cannot be determined from a message alone, because a producer may have sent the same bytes. The stream's
// metadata records it, and is refetched whenever an ambiguous message lies beyond the range that it is known to cover.
//
// A Stream is not safe for concurrent use.
package form

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/client/internal/ordered"
	"geomq/geo"
	"geomq/geo/entry"
)

const (
	metaRole    = "geomq.role"
	metaEscaped = "geomq.escaped"

	// timeHeader is present in every escaped entry.
	timeHeader = "Geomq-Time"

	retryDelay = 200 * time.Millisecond
)

// ErrMetadata means that a stream's metadata is invalid, so its entries cannot be decoded. It was not written by geomq.
var ErrMetadata = errors.New("invalid stream metadata")

// Stream decodes the entries of one stream.
type Stream struct {
	js      jetstream.JetStream
	name    string
	replica bool
	// escaped are the offsets in escaped form, valid up to offset known.
	escaped geo.Ranges
	known   geo.Offset
}

// Of returns the Stream for info.
func Of(js jetstream.JetStream, info *jetstream.StreamInfo) *Stream {
	return &Stream{js: js, name: info.Config.Name, replica: IsReplica(&info.Config)}
}

// IsReplica reports whether a stream is a replica of another region's log. Without geomq's metadata it goes by the
// subjects: a replica has an internal geomq subject.
func IsReplica(c *jetstream.StreamConfig) bool {
	if role := c.Metadata[metaRole]; role != "" {
		return role == "replica"
	}
	return slices.ContainsFunc(c.Subjects, func(s string) bool { return strings.HasPrefix(s, "geomq.r.") })
}

// IsFiller reports whether a message is a placeholder that reserves an offset until it is purged.
func IsFiller(subject string) bool { return strings.HasPrefix(subject, "geomq.hole.") }

// Entry decodes m if it is in escaped form. Otherwise escaped is false, and m should be used as it is. An error that
// wraps entry.ErrStored means that m is in a replica but was not written by geomq. Other errors are ErrMetadata,
// ordered.ErrGone and ctx's error. Entry waits for an unavailable broker until ctx ends.
func (s *Stream) Entry(ctx context.Context, m ordered.Message) (e entry.Entry, escaped bool, err error) {
	header := m.Headers()
	if !s.replica && header[timeHeader] == nil {
		return e, false, nil
	}
	e, err = entry.FromStored(m.Offset, []byte(m.Subject()), entry.Block(header), m.Data())
	if s.replica {
		return e, true, err
	}
	if err != nil {
		return e, false, nil // not written by geomq
	}
	escaped, err = s.isEscaped(ctx, m.Offset)
	return e, escaped, err
}

func (s *Stream) isEscaped(ctx context.Context, offset geo.Offset) (bool, error) {
	for offset > s.known {
		err := s.fetchMetadata(ctx)
		switch {
		case errors.Is(err, ErrMetadata):
			return false, err
		case errors.Is(err, jetstream.ErrStreamNotFound):
			return false, fmt.Errorf("%w: %s", ordered.ErrGone, s.name)
		case err == nil:
			continue
		}
		select {
		case <-ctx.Done():
			return false, ctx.Err()
		case <-time.After(retryDelay):
		}
	}
	return s.escaped.Contains(offset), nil
}

// fetchMetadata fetches the last offset before the metadata, because in a single response the offset may be newer than
// the metadata.
func (s *Stream) fetchMetadata(ctx context.Context) error {
	before, err := s.js.Stream(ctx, s.name)
	if err != nil {
		return err
	}
	after, err := s.js.Stream(ctx, s.name)
	if err != nil {
		return err
	}
	escaped, err := parseRanges(after.CachedInfo().Config.Metadata[metaEscaped])
	if err != nil {
		return fmt.Errorf("read %s: %w", s.name, err)
	}
	s.escaped, s.known = escaped, geo.Offset(before.CachedInfo().State.LastSeq)
	return nil
}
