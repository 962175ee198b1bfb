package gateway

import "time"

// Action is an output of a Machine.
type Action interface{ action() }

// Close requests that Count of the backend's connections be closed, including those still being dialed. It is not
// repeated: each such connection counts as closing until its Closed event.
type Close struct {
	Backend string
	Count   int
	Cause   Cause
	// Trip is the backend's round-trip time, or 0 if unknown.
	Trip time.Duration

	logs logSet // selects the connections if the Cause is optional
}

// Changed reports a change of a backend's state, once per change.
type Changed struct {
	Backend  string
	From, To State
	Why      string
}

func (Close) action()   {}
func (Changed) action() {}

// Cause is the reason why a connection ended. It is used as a metric label.
type Cause string

const (
	// CauseDead means that the backend stopped responding.
	CauseDead Cause = "dead"
	// CauseFenced means that the backend was fenced.
	CauseFenced Cause = "fenced"
	// CauseLapsed means that the backend's lease expired.
	CauseLapsed Cause = "lapsed"
	// CauseDrained means that the backend is draining, shutting down, or no longer listed.
	CauseDrained Cause = "drained"
	// CauseUnready means that the backend is not ready, or that another region serves the client's logs better.
	CauseUnready Cause = "unready"
	// CauseFailback means failback: a preferred region has been healthy for long enough.
	CauseFailback Cause = "home"
	// CauseShutdown means that the gateway is shutting down.
	CauseShutdown Cause = "shutdown"

	// CauseClient means that the client disconnected or became unreachable.
	CauseClient Cause = "client"
	// CauseBackend means that the backend closed the connection.
	CauseBackend Cause = "backend"
	// CauseHandshake means that the client did not complete the NATS handshake in time.
	CauseHandshake Cause = "stranger"
	// CauseNone means that no backend became available in time.
	CauseNone Cause = "no-backend"
	// CauseLimit means that Config.MaxConnections was reached.
	CauseLimit Cause = "limit"
)

// urgent reports whether connections are closed without waiting for messages in flight.
func (c Cause) urgent() bool { return c == CauseDead || c == CauseFenced || c == CauseLapsed }

// optional reports whether a connection could stay at its backend.
func (c Cause) optional() bool { return c == CauseUnready || c == CauseFailback }

// Causes returns all causes.
func Causes() []Cause {
	return []Cause{
		CauseDead, CauseFenced, CauseLapsed, CauseDrained, CauseUnready, CauseFailback, CauseShutdown,
		CauseClient, CauseBackend, CauseHandshake, CauseNone, CauseLimit,
	}
}
