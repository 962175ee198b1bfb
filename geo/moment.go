package geo

import "time"

// ClockTolerance is how far an origin's clock may be behind that of the region where a consumer asks to start "now",
// without the consumer skipping a new message. It matters only for an origin that cannot report its end.
const ClockTolerance = time.Second

// A Floor is the place in one CommitLog after which a consumer starts.
type Floor struct {
	// Offset is the last offset that is known to precede the start.
	Offset Offset `json:"offset,omitempty"`
	// Since is zero if the consumer starts right after Offset. Otherwise it starts at the first later entry whose origin
	// timestamp, in nanoseconds since 1970, is at least Since. That entry may not have been replicated yet.
	Since int64 `json:"since,omitempty"`
}

// Exact reports whether the consumer starts right after f.Offset.
func (f Floor) Exact() bool { return f.Since == 0 }

// A Moment is a point in time, expressed as a Floor for every CommitLog. The zero value is the beginning.
type Moment struct {
	// Floors is keyed by stream name.
	Floors map[string]Floor `json:"floors,omitempty"`
	// Since is Floor.Since for all other CommitLogs, such as those of a region that joins later.
	Since int64 `json:"since,omitempty"`
}

// MomentAt returns the Moment that precedes the entries with an origin timestamp of t or later.
func MomentAt(t time.Time) Moment {
	m := Moment{Floors: map[string]Floor{}}
	if t.Unix() > 0 {
		m.Since = t.UnixNano()
	}
	return m
}

// Floor returns the start in the stream with that name.
func (m Moment) Floor(stream string) Floor {
	if floor, ok := m.Floors[stream]; ok {
		return floor
	}
	return Floor{Since: m.Since}
}

// MomentRequest is the body of a STREAM.INFO request for a log's plain name by which a client asks for the current Moment.
type MomentRequest struct {
	Now bool `json:"geomq_now"`
}

// MomentResponse answers a MomentRequest.
type MomentResponse struct {
	Now *Moment `json:"geomq_now"`
}
