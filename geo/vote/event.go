package vote

import "time"

// Event is an input to a Machine.
type Event interface{ event() }

type (
	// Read is a record from another peer's control log. The records of one log arrive in order, but may be delayed,
	// duplicated, or compacted away by a later record with the same key.
	Read struct {
		From   PeerID
		Record Record
	}
	// Written reports that the record of a Write is on disk.
	Written struct{ ID uint64 }
	// Heartbeat reports a heartbeat received directly from a peer.
	Heartbeat struct{ From PeerID }
	// Requested is a lease request received directly from a peer.
	Requested struct {
		From    PeerID
		Request LeaseRequest
	}
	// Granted is a voter's grant.
	Granted struct {
		From  PeerID
		Grant Grant
	}
	// Frozen reports that a Freeze is in effect, and the positions of the logs.
	Frozen struct {
		Term      Term
		Positions []Position
	}
	// Ready reports that an Opening has completed, and the tails are on disk. Positions holds the new tables, which are
	// not recorded yet, and the initial offsets to reserve, a few seconds of traffic ahead.
	Ready struct {
		Term      Term
		Positions []Position
	}
	// Raise reserves more offsets before the granted ones run out. Its Positions must name all logs, and must not
	// decrease.
	Raise struct{ Positions []Position }
	// Claim starts a claim on the target, or resumes that of an earlier process. It is idempotent. Override is
	// optional.
	Claim struct{ Override *Override }
	// Withdraw ends a claim. A master must have stopped serving first.
	Withdraw struct{}
	// Reconfigure proposes the next version of the voters.
	Reconfigure struct{ Voters Voters }
	// Tick advances the time. It must be sent at least ten times per lease length.
	Tick struct{}
)

func (Read) event()        {}
func (Written) event()     {}
func (Heartbeat) event()   {}
func (Requested) event()   {}
func (Granted) event()     {}
func (Frozen) event()      {}
func (Ready) event()       {}
func (Raise) event()       {}
func (Claim) event()       {}
func (Withdraw) event()    {}
func (Reconfigure) event() {}
func (Tick) event()        {}

// LeaseRequest is a lease request. It is not persisted.
type LeaseRequest struct {
	Target Target `json:"target"`
	Term   Term   `json:"term"`
	// Incarnation identifies the peer's process, and Number the request within it.
	Incarnation uint64 `json:"life"`
	Number      uint64 `json:"number"`
	// Length is the requester's lease length. A voter with a shorter one does not grant.
	Length time.Duration `json:"length"`
	// Positions are the offsets that the requester wants to reserve.
	Positions []Position `json:"reaches,omitempty"`
}

// Grant answers a LeaseRequest. It is not persisted.
type Grant struct {
	Target      Target `json:"target"`
	Term        Term   `json:"term"`
	Incarnation uint64 `json:"life"`
	Number      uint64 `json:"number"`
	// ConfigVersion is the version of the voter's configuration.
	ConfigVersion uint64 `json:"under"`
}
