package holders

import (
	"time"

	"geomq/geo"
)

// Event is an input to a Chooser.
type Event interface{ event() }

// Events.
type (
	// ReplicaState reports the replica's position at the start of each session.
	ReplicaState struct {
		Exists bool
		Last   geo.Offset
		Epochs geo.Epochs
	}
	// Reply is a holder's reply to a query.
	Reply struct {
		Holder geo.Region
		// Ready reports whether the holder has the log and serves it.
		Ready       bool
		First, Last geo.Offset
		Time        time.Time // origin time of the entry at Last, if known
		Epochs      geo.Epochs
		RoundTrip   time.Duration
	}
	// Unreachable reports that a holder did not answer a query.
	Unreachable struct{ Holder geo.Region }
	// Progress reports the state of the current session.
	Progress struct {
		Streaming bool       // the handshake is complete
		Applied   geo.Offset // the replica's end
		Head      geo.Offset // the holder's last reported offset
		Arrived   uint64     // incremented for each frame, and for each part of a large one
		Busy      bool       // the replica is still applying received entries
		Lagging   bool       // the replica lags, and neither its disk nor a rate limit is the cause
		LastSeen  time.Duration
	}
	// Ended reports that the current session has ended.
	Ended struct {
		Class Class
		Cause string        // human-readable
		Pause time.Duration // delay before retrying the same holder
	}
	// OriginReady reports that the origin has started serving the log.
	OriginReady struct{}
	// Tick only advances the time.
	Tick struct{}
)

// OriginPath describes the network to the origin.
type OriginPath struct {
	RoundTrip time.Duration
	Lossy     bool
}

// Class categorises the end of a session for holder selection.
type Class int

// Classes of causes.
const (
	Left        Class = iota // at the Chooser's request
	Renewed                  // the replica adopted the holder's new epochs and continues with it
	Failed                   // the holder or the network failed
	Local                    // the local broker failed; switching holders does not help
	Missing                  // the holder is missing the replica's next offset
	Contradicts              // holder and replica have diverged
	Unusable                 // the replica cannot continue with any holder
)

// Decision lists the actions that a link must take now.
type Decision struct {
	// Query lists the holders to query.
	Query []geo.Region
	// Pull is the holder to open a session with, "" for none.
	Pull geo.Region
	// Leave is the reason to end the current session, or "" to keep it.
	Leave Reason
}

// Reason is the reason for leaving a holder.
type Reason string

// Reasons.
const (
	Unanswered    Reason = "it does not respond"
	Stalled       Reason = "it sends nothing although more entries exist"
	Lagging       Reason = "another holder is far ahead of it"
	Slow          Reason = "its path is too slow to catch up"
	OriginHealthy Reason = "the origin is healthy again"
)

func (ReplicaState) event() {}
func (Reply) event()        {}
func (Unreachable) event()  {}
func (Progress) event()     {}
func (Ended) event()        {}
func (OriginReady) event()  {}
func (Tick) event()         {}
