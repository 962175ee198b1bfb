package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/geo"
	"geomq/internal/logstream"
)

const (
	// maxResumptions is the number of resumptions that a history remembers.
	maxResumptions = 3
	// searchedOffsets is how far before a missing entry another one is sought.
	searchedOffsets = 256
)

// history identifies the entries that were read from a stream. The zero value matches any stream.
type history struct {
	// resumed has the first entry after each recent resumption, and is immutable. A second history of a log begins with a restart
	// of its origin, so these entries reveal it even in a copy that ends before last.
	resumed []geo.Anchor
	last    geo.Anchor
}

// with returns h after r was read.
func (h history) with(r *Received) history {
	if r.Damage != nil { // its origin's timestamp is unknown
		return h
	}
	h.last = geo.Anchor{Offset: r.Offset, Time: r.Time.UnixNano()}
	if r.resumes {
		h.resumed = append(slices.Clone(h.resumed[max(len(h.resumed)+1-maxResumptions, 0):]), h.last)
	}
	return h
}

// anchors returns the entries of h in the order in which they were read.
func (h history) anchors() []geo.Anchor {
	if h.last.Offset == 0 {
		return nil
	}
	return slices.Compact(append(slices.Clone(h.resumed), h.last))
}

// String formats h as comma-separated "offset:time".
func (h history) String() string {
	var parts []string
	for _, a := range h.resumed {
		parts = append(parts, fmt.Sprintf("%d:%d", a.Offset, a.Time))
	}
	if h.last.Offset > 0 {
		parts = append(parts, fmt.Sprintf("%d:%d", h.last.Offset, h.last.Time))
	}
	return strings.Join(parts, ",")
}

// parseHistory parses the output of String, without the entries after an offset.
func parseHistory(text string, through geo.Offset) (h history, err error) {
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		offsetText, timeText, _ := strings.Cut(part, ":")
		offset, err := strconv.ParseUint(offsetText, 10, 63)
		if err != nil {
			return history{}, err
		}
		when, err := strconv.ParseInt(timeText, 10, 64)
		if err != nil {
			return history{}, err
		}
		if geo.Offset(offset) > through { // the application has moved the cursor back
			break
		}
		if h.last.Offset > 0 {
			h.resumed = append(h.resumed, h.last)
		}
		h.last = geo.Anchor{Offset: geo.Offset(offset), Time: when}
	}
	return h, nil
}

// checkHistory returns an error that wraps ErrCursor if a stream has other entries than those in h. end is an offset
// that the stream has reached. It waits for an unavailable broker until ctx ends.
func (s *session) checkHistory(ctx context.Context, from source, h history, end geo.Offset) error {
	for _, anchor := range slices.Backward(h.anchors()) {
		through := from.epochs.LastUsed(min(anchor.Offset, end))
		found, err := s.lastEntry(ctx, from, through, 1)
		if err == nil && found.Offset == 0 {
			found, err = s.lastEntry(ctx, from, through, searchedOffsets)
		}
		switch {
		case err != nil || found == anchor:
			return err
		case anchor.ConflictsWith(found):
			return fmt.Errorf("%w: %s has reused offset %d for another entry than the cursor has read; read it again from the beginning",
				ErrCursor, from.stream, found.Offset)
		}
	}
	return nil
}

// recheckHistory repeats checkHistory when a stream that ended before r's start has grown. r receives none of those entries, so it
// would not notice that they belong to another history. now is the stream's current state.
func (s *session) recheckHistory(ctx context.Context, r *streamReader, now source) {
	if r.compared >= r.at.read || r.compared == now.last {
		return
	}
	attempt, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	switch err := s.checkHistory(attempt, now, r.saved, now.last); {
	case err == nil:
		r.compared = now.last
	case errors.Is(err, ErrCursor):
		s.readerStopped(ctx, now, err)
	default:
		s.cfg.Logger.Debug("could not compare the cursor with its log", "log", now.stream, "error", err)
	}
}

// lastEntry returns the last entry among count offsets that end at through, or the zero Anchor.
func (s *session) lastEntry(ctx context.Context, from source, through, count geo.Offset) (found geo.Anchor, err error) {
	if through == 0 {
		return found, nil
	}
	count = min(count, through)
	cfg := logstream.ReadConfig{Stream: from.stream, Start: through - count + 1, Until: through, Batch: int(count)}
	err = logstream.Read(ctx, s.js, cfg, func(m logstream.Message) error {
		if logstream.IsFiller(m.Subject()) {
			return nil
		}
		r, err := receive(ctx, from, m, time.Now())
		if err == nil && r.Damage == nil {
			found = geo.Anchor{Offset: r.Offset, Time: r.Time.UnixNano()}
		}
		return err
	})
	return found, err
}
