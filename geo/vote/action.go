package vote

import (
	"time"

	"geomq/geo"
)

// Action is an output of a Machine.
type Action interface{ action() }

type (
	// Write appends Record durably to the local control log, in the order of the Writes, and then reports Written. It
	// may take any time, but must not be abandoned while the process runs.
	Write struct {
		ID     uint64
		Record Record
	}
	// SendRequest sends a lease request directly to a voter. It may be lost.
	SendRequest struct {
		To      PeerID
		Request LeaseRequest
	}
	// SendGrant answers a lease request. It may be lost.
	SendGrant struct {
		To    PeerID
		Grant Grant
	}
	// Freeze restricts the target's local logs to entries from holders whose table has reached Epoch (see
	// Machine.Accepts), and then reports Frozen. A former master fences its logs. The freeze lasts until the process
	// ends, and beyond that once the promise is on disk. An Opening in progress must first be cancelled, and make no
	// further changes.
	Freeze struct {
		Term  Term
		Epoch uint64
	}
	// Opening is executed by the elected candidate: it fetches the tail of each log in Plans from its Sources, and then
	// reports Ready, or withdraws if it cannot. Nothing about the new epoch may be recorded before Extend. A claim on a
	// target without logs takes effect at this point. Plans cover the logs in Config and those that masters have added.
	// Note is the last note that may have been committed, or zero; Ready must repeat it in the new epoch. If Overridden is set,
	// the candidate may have won without a majority, so it may have missed a later note.
	Opening struct {
		Term       Term
		Plans      []Plan
		Note       Position
		Overridden bool
	}
	// Extend allows the master to serve until the given time on Step's clock. Positions are the
	// tables that it may record and the offsets that it may use, which a majority has on disk. It must record missing
	// epochs before it serves. If a log is shorter than they say the previous epoch was, because a crash lost a fetched
	// tail, the master withdraws and claims again instead.
	Extend struct {
		Term      Term
		Until     time.Duration
		Positions []Position
	}
	// Fence stops serving at once, and fences the logs. It cancels an Opening in progress. If
	// the lease merely expired, an Extend may follow.
	Fence struct {
		Term Term
		Why  string
	}
	// Lost reports that another candidate has won. The claim is over until the next Claim.
	Lost struct{ To Term }
	// Refused reports why a Claim or Reconfigure was rejected.
	Refused struct{ Why string }
)

func (Write) action()       {}
func (SendRequest) action() {}
func (SendGrant) action()   {}
func (Freeze) action()      {}
func (Opening) action()     {}
func (Extend) action()      {}
func (Fence) action()       {}
func (Lost) action()        {}
func (Refused) action()     {}

// Plan describes how one log continues in a new term.
type Plan struct {
	Log string
	// Sources are the holders that promised, most advanced first. The tail is fetched from the first reachable one, up
	// to its Position. If that is not the first source, PrevEnd is its end instead.
	Sources []Source
	// Table is the newest part of the log's epoch table, ending with the new epoch. It includes epochs of which no
	// source has an entry, so that other holders can learn where they ended.
	Table geo.Epochs
}

// Source is a holder and its position.
type Source struct {
	Peer     PeerID
	Position Position
}
