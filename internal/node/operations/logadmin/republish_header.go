package logadmin

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"

	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/node/service/ledger"
)

// republishedHeader returns the header block with which a record is published: its own without Nats-Expected-* headers,
// with a message ID if there is none, and with entry.Republished. It omits the additions that would exceed limit bytes.
func republishedHeader(r *ledger.Record, limit int) []byte {
	var header []byte
	for line := range bytes.SplitAfterSeq(r.Entry.Header, []byte("\n")) {
		if !bytes.HasPrefix(line, []byte("Nats-Expected-")) {
			header = append(header, keepDueTime(r, line)...)
		}
	}
	header = withHeader(header, entry.MessageID, r.Key(), limit)
	return withHeader(header, entry.Republished, r.ID, limit)
}

// withHeader adds a header after the first line, unless the block has it already or would exceed limit bytes.
func withHeader(block []byte, name, value string, limit int) []byte {
	if len(entry.Value(block, name)) > 0 {
		return block
	}
	extended := []byte(cmp.Or(string(block), entry.HeaderStart+"\r\n"))
	first := bytes.IndexByte(extended, '\n') + 1
	extended = slices.Insert(extended, first, fmt.Appendf(nil, "%s: %s\r\n", name, value)...)
	if len(extended) > limit {
		return block
	}
	return extended
}

// keepDueTime replaces the delay of a pending message, which would start again, with its due time. It returns any other line
// unchanged.
func keepDueTime(r *ledger.Record, line []byte) []byte {
	_, pending := schedule.Subject(string(r.Entry.Subject))
	if !pending || !bytes.HasPrefix(line, []byte(schedule.DeliverAfter+":")) {
		return line
	}
	options, err := schedule.ParseOptions(func(name string) string { return string(entry.Value(r.Entry.Header, name)) })
	if err != nil {
		return line
	}
	due := r.Entry.When().Add(options.After).UTC()
	return fmt.Appendf(nil, "%s: %s\r\n", schedule.DeliverAt, due.Format(time.RFC3339Nano))
}
