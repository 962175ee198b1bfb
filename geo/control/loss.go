package control

import (
	"encoding/json"

	"geomq/geo"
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
	Group   string     `json:"group,omitempty"`
	Offsets geo.Ranges `json:"offsets"`
}

// Encode returns v, which must be plain data, as a Payload.
func Encode(v any) Payload {
	data, _ := json.Marshal(v)
	return Payload(data)
}

// Decode stores p in v, and reports whether it is valid.
func (p Payload) Decode(v any) bool { return json.Unmarshal([]byte(p), v) == nil }
