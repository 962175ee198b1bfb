package api

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"geomq/geo"
)

// Event is a record of a region's control log.
type Event struct {
	// Region recorded the event at Offset of its control log.
	Region geo.Region `json:"region"`
	Offset geo.Offset `json:"offset"`
	Time   time.Time  `json:"time"`
	// Node is the node that wrote it, if relevant.
	Node string `json:"node,omitempty"`
	// Kind is the event type, such as "log.epoch". Key is the compaction key: only the last record of each key is kept
	// permanently.
	Kind string `json:"kind"`
	Key  string `json:"key"`
	// Log is the CommitLog that the event concerns, if any.
	Log string `json:"log,omitempty"`
	// Text describes the event. Data is an OperationRecord for the kinds region.order and order.given. For log.repaired
	// after a repair of entries, it has the restored ranges in "offsets". It is otherwise absent.
	Text string          `json:"text"`
	Data json.RawMessage `json:"data,omitempty"`
}

// EventCursor is a position in all control logs: the last offset read for each region. Regions that it omits are read
// from the beginning.
type EventCursor map[geo.Region]geo.Offset

// String formats c as "eu-west:3,us-east:17".
func (c EventCursor) String() string {
	var parts []string
	for _, region := range slices.Sorted(maps.Keys(c)) {
		parts = append(parts, fmt.Sprintf("%s:%d", region, c[region]))
	}
	return strings.Join(parts, ",")
}

// ParseEventCursor parses the output of String. The empty string is the beginning. The error wraps ErrBadRequest.
func ParseEventCursor(text string) (EventCursor, error) {
	c := EventCursor{}
	if text == "" {
		return c, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		name, number, _ := strings.Cut(part, ":")
		region, err := geo.ParseRegion(name)
		if err != nil {
			return nil, fmt.Errorf("%w: invalid event cursor %q: %w", ErrBadRequest, text, err)
		}
		offset, err := strconv.ParseUint(number, 10, 63)
		if err != nil {
			return nil, fmt.Errorf("%w: invalid event cursor %q: expected a value like us-east:17,eu-west:3", ErrBadRequest, text)
		}
		c[region] = geo.Offset(offset)
	}
	return c, nil
}

// EventQuery selects events.
type EventQuery struct {
	// After is the previous page's Next, or nil to start at the beginning.
	After EventCursor
	// Kinds, Log and Region are optional filters. A kind may be just its first word, and a log may omit the origin.
	Kinds  []string
	Log    string
	Region geo.Region
	// Limit is the page size, from 1 to 1,000.
	Limit int
	// Wait is how long to wait if no event is available yet, up to 20 s.
	Wait time.Duration
}

// EventPage is a page of events. Each region's events are in offset order, and the regions are merged by time.
type EventPage struct {
	Events []Event `json:"events"`
	// Next is the position after the last event examined.
	Next EventCursor `json:"next"`
	// More reports whether more events are available now.
	More bool `json:"more"`
}

// ListEvents returns up to limit records after the cursor from this region's copies of all control logs. It does not wait.
type ListEvents func(ctx context.Context, after EventCursor, limit int) (EventPage, error)
