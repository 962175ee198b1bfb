package client

import (
	"fmt"
	"strconv"
	"time"

	"geomq/geo"
)

// Start is the position at which a reader starts in each CommitLog. The zero value is the beginning.
type Start struct {
	new    bool
	offset geo.Offset
	since  time.Time
}

// FromBeginning starts at the oldest retained message.
func FromBeginning() Start { return Start{} }

// FromNew starts with the messages that are published after the reader or group has started, in any region. Older
// messages are not delivered, even if they are replicated later. If an origin cannot be asked for its end, its timestamps
// decide: its last second before the start is then delivered too, to allow for clock skew.
func FromNew() Start { return Start{new: true} }

// FromOffset starts at offset o of every CommitLog.
func FromOffset(o geo.Offset) Start { return Start{offset: o} }

// FromTime starts at the first message that its origin stored at or after t.
func FromTime(t time.Time) Start { return Start{since: t} }

// ParseStart parses "beginning", "new", an offset ("1234"), an RFC 3339 time, or a duration before now ("90s",
// "1h30m"). The error wraps ErrStart.
func ParseStart(text string, now time.Time) (Start, error) {
	switch text {
	case "beginning", "":
		return FromBeginning(), nil
	case "new":
		return FromNew(), nil
	}
	if offset, err := strconv.ParseUint(text, 10, 64); err == nil {
		if offset == 0 {
			return Start{}, fmt.Errorf("%w: offsets start at 1", ErrStart)
		}
		return FromOffset(geo.Offset(offset)), nil
	}
	if t, err := time.Parse(time.RFC3339Nano, text); err == nil {
		return FromTime(t), nil
	}
	if back, err := time.ParseDuration(text); err == nil && back >= 0 {
		return FromTime(now.Add(-back)), nil
	}
	return Start{}, fmt.Errorf("%w: %q; use beginning, new, an offset (1234), a time (2026-03-01T12:00:00Z) or a duration before now (90s)", ErrStart, text)
}
