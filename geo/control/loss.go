package control

import (
	"encoding/json"

	"geomq/geo"
	"geomq/geo/entry"
)

// Gap describes the offsets that a new epoch has skipped. It is the Record.Gap of a LogEpoch event.
type Gap struct {
	Skipped geo.Range `json:"skipped"`
	// Lost are the offsets, in Skipped or before it, that are known to have had messages.
	Lost geo.Ranges `json:"lost,omitempty"`
}

// Republished is the payload of a LogRepublished record.
type Republished struct {
	Stream string `json:"stream"`
	// Group is the only incarnation of a group that received the messages, or empty.
	Group  string `json:"group,omitempty"`
	Copies []Copy `json:"copies,omitempty"`
	// Undone names the deletions that the operator has undone.
	Undone []string `json:"undone,omitempty"`
	// Deleted are lost messages that were not republished, because an operator has deleted them.
	Deleted geo.Ranges `json:"deleted,omitempty"`
}

// Copy says that the messages from one offset on are now also at consecutive offsets of a stream.
type Copy struct {
	From   geo.Offset `json:"from"`
	Stream string     `json:"stream"`
	To     geo.Range  `json:"to"`
	// Newest is the latest of their original timestamps.
	Newest int64 `json:"newest"`
}

// Originals returns the former offsets of the messages.
func (c Copy) Originals() geo.Range {
	return geo.Range{First: c.From, Last: c.From + c.To.Last - c.To.First}
}

// Add notes that an entry is now also at an offset of a stream.
func (r *Republished) Add(e *entry.Entry, stream string, to geo.Offset) {
	if n := len(r.Copies); n > 0 {
		last := &r.Copies[n-1]
		if last.Stream == stream && last.To.Last+1 == to && last.Originals().Last+1 == e.Offset {
			last.To.Last = to
			last.Newest = max(last.Newest, e.Time)
			return
		}
	}
	r.Copies = append(r.Copies, Copy{From: e.Offset, Stream: stream, To: geo.Range{First: to, Last: to}, Newest: e.Time})
}

// Originals returns the former offsets of all copies.
func (r *Republished) Originals() (offsets geo.Ranges) {
	for _, c := range r.Copies {
		offsets = offsets.Add(c.Originals())
	}
	return offsets
}

// Encode returns v, which must be plain data, as a Payload.
func Encode(v any) Payload {
	data, _ := json.Marshal(v)
	return Payload(data)
}

// Decode stores p in v, and reports whether it is valid.
func (p Payload) Decode(v any) bool { return json.Unmarshal([]byte(p), v) == nil }
