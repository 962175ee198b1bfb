package gateway

import (
	"time"

	"geomq/geo/serving"
)

// Event is an input to a Machine.
type Event interface{ event() }

// Listed is the Directory's complete list.
type Listed struct{ Entries []Entry }

// Answered reports that a backend answered a probe.
type Answered struct {
	Backend string
	// RoundTrip is the measured round-trip time, or 0 if it was not measured.
	RoundTrip time.Duration
	// Leaving is set if the server is in lame duck mode.
	Leaving bool
}

// Flowed reports that a backend sent data to clients, even though a probe may be outstanding.
type Flowed struct{ Backend string }

// Refused reports that a backend refused a connection.
type Refused struct {
	Backend string
	Why     string
}

// Missed reports a failed connection attempt, for a client or a probe. The backend is suspect until the next Answered.
type Missed struct {
	Backend string
	Why     string
}

// Readiness reports a readiness response from a backend's admin API.
type Readiness struct {
	Backend string
	Ready   bool
	Why     string // why it is not ready
	// Stopping is set if the node is shutting down, and waits for its clients to leave.
	Stopping bool
	// Until is when the backend's write lease expires unless it is renewed, or zero if it needs none. A lease from the
	// Directory takes precedence.
	Until time.Time

	report *serving.Report // nil if the node serves no clients
}

// Opened reports the start of a connection attempt. Exactly one Closed follows.
type Opened struct{ Backend string }

// Closed reports that a connection ended, or that the attempt failed.
type Closed struct{ Backend string }

// Tick advances the time. It is sent every Options.Beat.
type Tick struct {
	connections *census // optional
}

func (Listed) event()    {}
func (Answered) event()  {}
func (Flowed) event()    {}
func (Refused) event()   {}
func (Missed) event()    {}
func (Readiness) event() {}
func (Opened) event()    {}
func (Closed) event()    {}
func (Tick) event()      {}
