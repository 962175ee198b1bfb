package logstream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

const (
	metaRole    = "geomq.role"
	metaEscaped = "geomq.escaped"

	// timeHeader is present in every escaped entry.
	timeHeader = "Geomq-Time"

	lookupRetryDelay = 200 * time.Millisecond
)

// ErrMetadata means that a stream's metadata is invalid, so its entries cannot be decoded. It was not written by geomq.
var ErrMetadata = errors.New("invalid stream metadata")

// Form decodes the entries of one stream.
type Form struct {
	js      jetstream.JetStream
	name    string
	replica bool
	// escaped are the offsets in escaped form, valid up to offset known.
	escaped geo.Ranges
	known   geo.Offset
}

// FormOf returns the Stream for info.
func FormOf(js jetstream.JetStream, info *jetstream.StreamInfo) *Form {
	return &Form{js: js, name: info.Config.Name, replica: IsReplica(&info.Config)}
}

// IsReplica reports whether a stream is a replica of another region's log. Without geomq's metadata it goes by the
// subjects: up to 0.5.0, a replica has an internal geomq subject.
func IsReplica(c *jetstream.StreamConfig) bool {
	if role := c.Metadata[metaRole]; role != "" {
		return role == "replica"
	}
	return slices.ContainsFunc(c.Subjects, func(s string) bool { return strings.HasPrefix(s, "geomq.r.") })
}

// IsFiller reports whether a message is a placeholder with which a broker up to 0.5.0 occupies the offset of a hole.
func IsFiller(subject string) bool { return strings.HasPrefix(subject, "geomq.hole.") }

// Entry decodes m if it is in escaped form. Otherwise escaped is false, and m should be used as it is. An error that
// wraps entry.ErrStored means that m is in a replica but was not written by geomq. Other errors are ErrMetadata,
// ErrGone and ctx's error. Entry waits for an unavailable broker until ctx ends.
func (f *Form) Entry(ctx context.Context, m Message) (e entry.Entry, escaped bool, err error) {
	header := m.Headers()
	if !f.replica && header[timeHeader] == nil {
		return e, false, nil
	}
	e, err = entry.FromStored(m.Offset, []byte(m.Subject()), entry.Block(header), m.Data())
	if f.replica {
		return e, true, err
	}
	if err != nil {
		return e, false, nil // not written by geomq
	}
	escaped, err = f.isEscaped(ctx, m.Offset)
	return e, escaped, err
}

func (f *Form) isEscaped(ctx context.Context, offset geo.Offset) (bool, error) {
	for offset > f.known {
		err := f.fetchMetadata(ctx)
		switch {
		case errors.Is(err, ErrMetadata):
			return false, err
		case errors.Is(err, jetstream.ErrStreamNotFound):
			return false, fmt.Errorf("%w: %s", ErrGone, f.name)
		case err == nil:
			continue
		}
		if !sys.Sleep(ctx, lookupRetryDelay) {
			return false, ctx.Err()
		}
	}
	return f.escaped.Contains(offset), nil
}

// fetchMetadata fetches the last offset before the metadata, because in a single response the offset may be newer than
// the metadata.
func (f *Form) fetchMetadata(ctx context.Context) error {
	before, err := f.js.Stream(ctx, f.name)
	if err != nil {
		return err
	}
	after, err := f.js.Stream(ctx, f.name)
	if err != nil {
		return err
	}
	escaped, err := parseRanges(after.CachedInfo().Config.Metadata[metaEscaped])
	if err != nil {
		return fmt.Errorf("read %s: %w", f.name, err)
	}
	f.escaped, f.known = escaped, geo.Offset(before.CachedInfo().State.LastSeq)
	return nil
}
