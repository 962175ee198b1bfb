package mirror

import (
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// Event is an input to one side of a link. The state machines Sink and Source take events and return actions. They have
// no clock and do no I/O, so a test can replay any sequence of events.
type Event interface{ event() }

// Action is an output of a state machine. The driver must execute actions in order.
type Action interface{ action() }

// Events of both sides.
type (
	// Received is a message from the peer.
	Received struct{ Message Message }
	// BytesReceived tells a sink how many bytes the connection has received, including incomplete messages. If the connection
	// counts them, it precedes each Tick.
	BytesReceived struct{ Bytes uint64 }
	// Tick carries the time since the session started. It occurs at least once per heartbeat, times the machine's Stretch.
	Tick struct{ Now time.Duration }
	// Failed ends the session because of an error outside the state machine.
	Failed struct {
		Cause Cause
		Text  string
	}
)

// Events of a sink.
type (
	// Start begins the session.
	Start struct{ Stand ReplicaState }
	// Renewed reports that a Renew has completed.
	Renewed struct{}
	// Applied reports that the replica now ends at Last and has the deletions up to number Deletions.
	Applied struct {
		Last      geo.Offset
		Deletions uint64
	}
)

// Events of a sink that come from flow control and tuning.
type (
	// Allowed reports how many of the received uncompressed bytes the rate limiter has released, and the link's
	// allowance.
	Allowed struct {
		Paid uint64
		Allowance
	}
	// CreditBorrowed reports the credit borrowed from the pool, in bytes.
	CreditBorrowed struct{ Bytes uint64 }
	// Retuned reports that the link's settings have changed, which requires a new session.
	Retuned struct{}
)

// Events of a source.
type (
	// Opened starts the session with the sink's Hello and the holder's state.
	Opened struct {
		Hello *Hello
		Held  Held
	}
	// Packed carries the next frame, without session and number. A nil Frame reports that the compression stream has ended.
	Packed struct{ Frame *Frame }
	// Headed carries the result of the last Look: the holder's extent, and the first deletions after Look.After in
	// ascending order.
	Headed struct {
		Extent    geo.Extent
		Deletions []geo.Deletion
		// MayRest is false if the holder needs the sink's heartbeats even while the log is idle.
		MayRest bool
	}
	// Sealed carries the result of a Seek, in block order.
	Sealed struct{ Seals []geo.Seal }
)

// Actions of both sides.
type (
	// Send passes Message to the peer.
	Send struct{ Message Message }
	// End closes the session. It is the last action.
	End struct {
		Cause Cause
		Text  string
		// Missing is the range that the holder cannot serve, if that is the cause.
		Missing *geo.Range
		// Renewed indicates that the next session starts immediately with the same holder, because the replica adopted
		// its epochs or the frame size did not suit the path.
		Renewed bool
	}
)

// Actions of a sink.
type (
	// Adopt opens the replica, or creates it with From as its first offset. If Mend is set, it also removes retired or
	// deleted entries that have reappeared.
	Adopt struct {
		From   geo.Offset
		Epochs geo.Epochs
		Exists bool
		Mend   bool
	}
	// Renew extends the replica's epoch table, after retiring the entries at offsets that the new table skips. Each
	// step is idempotent. The driver answers with Renewed.
	Renew struct {
		Epochs geo.Epochs
		Retire geo.Range
		// Last is the last offset that the replica may have seals for.
		Last geo.Offset
		// digest is that of the holder's entry at Last, or nil. If the replica has another entry, the driver fails instead.
		digest *entry.Digest
	}
	// Apply unpacks Frame and appends its entries to the replica. The first Skip entries were applied before and are
	// only compared. The entries in Without have been deleted and become holes.
	Apply struct {
		Frame   *Frame
		Skip    uint32
		Without geo.Ranges
	}
	// Leave turns the replica's next offsets, First to Last, into holes.
	Leave struct {
		First, Last geo.Offset
		Why         Why
	}
	// Delete waits for pending appends, removes the entries that a deletion names from the replica, and records the
	// deletion.
	Delete struct{ Deletion geo.Deletion }
	// ReleaseWindow frees the window of the compression stream, after the earlier frames have been unpacked.
	ReleaseWindow struct{}
	// Check verifies the replica's block against Seal and then stores the seal.
	Check struct{ Seal geo.Seal }
	// Trim removes the entries before First from the replica.
	Trim struct{ First geo.Offset }
)

// Actions of a source.
type (
	// Read starts reading the log at From and packing frames.
	Read struct {
		From  geo.Offset
		Codec Codec
		Frame int
	}
	// Look queries the holder's broker for its extent and for the deletions numbered above After. The driver answers
	// with Headed.
	Look struct{ After uint64 }
	// Seek looks up the seals of the blocks First to Last. The driver answers with Sealed.
	Seek struct{ First, Last geo.Block }
)

// ReplicaState is the state of a replica at the start of a session.
type ReplicaState struct {
	// Exists is false if the replica has not been created yet, in which case no other field is set.
	Exists bool
	Last   geo.Offset
	// Digest is the digest of the entry at Last, or nil if Last is a hole.
	Digest *entry.Digest
	Epochs geo.Epochs
	// Unsealed is the first block whose seal the replica does not have. Seals of blocks that end after Last are
	// ignored.
	Unsealed geo.Block
	// Deletions is the number of the last deletion that the replica has.
	Deletions uint64
	// DeletionSum is the digest of that deletion, or nil if there is none.
	DeletionSum *entry.Digest
	// Gaps are the offsets that an operator has accepted as lost for the replica.
	Gaps geo.Ranges
	// Deleted are the offsets that the replica's deletions name.
	Deleted Offsets
	// Surplus indicates that the replica has more entries than its epochs and deletions allow, or seals beyond its end.
	// A power cut can cause both.
	Surplus bool
}

// Held is a holder's state of the log that a Hello requests.
type Held struct {
	Region geo.Region
	Exists bool
	Extent geo.Extent
	// MaxEntry is the largest entry that producers may write there, header and
	// body together in bytes; 0 where that is unknown.
	MaxEntry int64
	// Denied is the reason why the sink's region may not replicate the log. If it is set, only Region is set as well.
	Denied string
	// Problem is the error that prevented the lookup, if any.
	Problem string
	// Digest is the digest of the holder's entry at Hello.From-1, or nil if there is none.
	Digest *entry.Digest
	// epochEnd is the value of Welcome.EpochEnd.
	epochEnd *entry.Digest
	// Deleted are the offsets that the holder's deletions name, LastDeletion is
	// the number of the last.
	Deleted      Offsets
	LastDeletion uint64
	// DeletionSum is the digest of the holder's deletion number Hello.Deletions, nil
	// where it has none.
	DeletionSum *entry.Digest
	// Deletions is the first page of deletions after number Hello.Deletions, as returned by HeldLog.Deletions.
	Deletions []geo.Deletion
}

func (Received) event()       {}
func (BytesReceived) event()  {}
func (Tick) event()           {}
func (Failed) event()         {}
func (Start) event()          {}
func (Applied) event()        {}
func (Renewed) event()        {}
func (Allowed) event()        {}
func (CreditBorrowed) event() {}
func (Retuned) event()        {}
func (Opened) event()         {}
func (Packed) event()         {}
func (Headed) event()         {}
func (Sealed) event()         {}

func (Send) action()   {}
func (End) action()    {}
func (Adopt) action()  {}
func (Renew) action()  {}
func (Apply) action()  {}
func (Leave) action()  {}
func (Delete) action() {}
func (Check) action()  {}
func (Trim) action()   {}
func (Read) action()   {}
func (Look) action()   {}
func (Seek) action()   {}

func (ReleaseWindow) action() {}
