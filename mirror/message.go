package mirror

import (
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

// Version is the version of the link protocol.
const Version = 3

// upgradeAdvice ends the text of a session that has no common protocol.
const upgradeAdvice = "upgrade the older node, first to 0.5.0 if it runs an earlier release"

// Session is the random ID of one connection of a link. Every message carries it, and messages of other sessions are
// rejected.
type Session uint64

// Kind is the type of a message, and its first byte.
type Kind byte

// The kinds of messages.
const (
	KindHello Kind = iota + 1
	KindWelcome
	KindRefusal
	KindFrame
	KindSeal
	KindBeat
	KindCredit
	KindBye
	KindHole
	KindDeletion
	KindStreamEnd
)

var kindNames = map[Kind]string{
	KindHello: "hello", KindWelcome: "welcome", KindRefusal: "refusal", KindFrame: "frame",
	KindSeal: "seal", KindBeat: "beat", KindCredit: "credit", KindBye: "bye",
	KindHole: "hole", KindDeletion: "deletion", KindStreamEnd: "stream end",
	kindResize: "resize", kindReceipt: "receipt", kindRelayed: "relayed position", kindRestingBeat: "resting beat", kindWake: "wake",
}

func (k Kind) String() string { return kindNames[k] }

// Message is one message of the protocol.
type Message interface {
	Kind() Kind
	Of() Session
}

// Hello opens a session and states the sink's position.
type Hello struct {
	Session Session `json:"session"`
	// MinVersion and MaxVersion bound the protocol versions that the sink speaks.
	MinVersion int `json:"min_version"`
	MaxVersion int `json:"max_version"`
	// Log is the stream name of the requested CommitLog.
	Log string `json:"log"`
	// To is the sink's region.
	To geo.Region `json:"to"`
	// From is the first offset requested: the replica's last offset plus 1. If there is no replica yet it is 0, which
	// means the holder's first offset.
	From geo.Offset `json:"from"`
	// Last is the digest of the replica's entry at From-1, if any. It lets the holder detect divergence.
	Last *entry.Digest `json:"last,omitempty"`
	// Epochs is the epoch table that the replica has; empty without a replica.
	Epochs geo.Epochs `json:"epochs,omitempty"`
	// Unsealed is the first block whose seal the replica does not have.
	Unsealed geo.Block `json:"unsealed"`
	// MaxEntry is the largest entry that the sink's broker accepts, in bytes of header and body; 0 if unknown.
	MaxEntry int64 `json:"max_entry,omitempty"`
	// Credit is the maximum number of uncompressed bytes in flight.
	Credit uint64 `json:"credit"`
	// Frame is how many uncompressed bytes a frame should have.
	Frame int `json:"frame"`
	// Deletions is the number of the last deletion that the replica has.
	Deletions uint64 `json:"deletions,omitempty"`
	// DeletionSum is a digest of that deletion. It lets the holder detect that its own deletion of that number differs.
	DeletionSum *entry.Digest `json:"deletion_sum,omitempty"`
	// SkipsExpired is always set. A source of 0.5.0 would otherwise send placeholders for expired deletions.
	SkipsExpired bool `json:"skips_expired,omitempty"`
	// Gaps are the first maxGaps ranges at or after From that an operator has accepted as lost for the replica. A fetch
	// lists the holder's own holes instead.
	Gaps geo.Ranges `json:"gaps,omitempty"`
	// Codecs lists the codecs that the sink can decompress, in order of preference.
	Codecs []string `json:"codecs"`
	// Chunks allows frames that are stored chunks. Prompt forbids waiting for one, because producers wait for the replica.
	Chunks bool `json:"chunks,omitempty"`
	Prompt bool `json:"prompt,omitempty"`
	// Heartbeat is the heartbeat interval of both sides.
	Heartbeat time.Duration `json:"heartbeat"`
	// Stretch, if above 1, lets the source make the heartbeats that many times less frequent while the log is idle.
	Stretch int `json:"stretch,omitempty"`
	// Flushed indicates that the replica's entries are synced to disk before a Credit reports them.
	Flushed bool `json:"flushed,omitempty"`
	// Standby indicates that the replica is not the one from which its region serves the log, so it confirms nothing.
	Standby bool `json:"standby,omitempty"`
}

// Welcome accepts a Hello.
type Welcome struct {
	Session Session    `json:"session"`
	Version int        `json:"version"`
	Holder  geo.Region `json:"holder"`
	// From is the offset that the first frame will begin with.
	From  geo.Offset `json:"from"`
	Head  Head       `json:"head"`
	Codec string     `json:"codec"`
	// Epochs is the holder's epoch table.
	Epochs geo.Epochs `json:"epochs"`
	// EpochEnd is the digest of the holder's last entry in the replica's newest epoch, if the replica extends beyond that entry. It
	// lets the sink detect divergence where Hello.Last cannot.
	EpochEnd *entry.Digest `json:"epoch_end,omitempty"`
	// FirstDeletion is the number of the first deletion that will be sent. Those between Hello.Deletions and it have
	// expired.
	FirstDeletion uint64 `json:"first_deletion,omitempty"`
	// Feedback is set by every holder since 0.5.0, and a sink refuses the others. They would end the session at a change
	// of the frame size, a receipt or a relayed position.
	Feedback bool `json:"feedback,omitempty"`
}

// Head describes the extent of a log at a holder.
type Head struct {
	First geo.Offset `json:"first"`
	Last  geo.Offset `json:"last"`
	// Time is when the entry at Last was stored, in nanoseconds since 1970.
	Time int64 `json:"time"`
	// Bytes and Entries are the holder's totals. Their ratio is used to estimate lag in bytes.
	Bytes   uint64 `json:"bytes"`
	Entries uint64 `json:"entries"`
}

// HeadOf returns the Head of e.
func HeadOf(e geo.Extent) Head {
	h := Head{First: e.First, Last: e.Last, Bytes: e.Bytes, Entries: e.Entries}
	if !e.LastTime.IsZero() {
		h.Time = e.LastTime.UnixNano()
	}
	return h
}

// Refusal rejects a Hello, or ends a session for a reason that the sink must act on.
type Refusal struct {
	Session Session `json:"session"`
	Cause   Cause   `json:"cause"`
	// Text tells the operator what happened and what to do.
	Text string `json:"text"`
	// Missing is the range that the holder cannot serve, for CauseTrimmed and CauseGap.
	Missing *geo.Range `json:"missing,omitempty"`
	// Denied indicates that the cause is CauseDenied, which is sent as CauseRefused.
	Denied bool `json:"denied,omitempty"`
}

// Frame carries consecutive entries.
type Frame struct {
	Session Session
	// Number counts the session's frames, holes and deletions from 1.
	Number uint64
	// First is the offset of the first entry, Count how many there are: at
	// least one and at most MaxEntries.
	First geo.Offset
	Count uint32
	// Raw is the length of the payload before compression, in bytes.
	Raw   uint32
	Codec Codec
	// Payload is the Packer's output, compressed with Codec.
	Payload []byte
}

// Last returns the offset of the frame's last entry.
func (f *Frame) Last() geo.Offset { return f.First + geo.Offset(f.Count) - 1 }

// Why is the reason why an offset has no entry.
type Why byte

// The reasons for holes. Their numbers are part of the wire format.
const (
	WhyEpochs    Why = iota + 1 // skipped by a new epoch
	WhyDeletion                 // deleted by the origin
	WhyCompacted                // compacted: control logs and bucket logs keep only the newest entries of each key
	WhyAccepted                 // accepted as lost by the replica's operator
)

var whyNames = [...]string{WhyEpochs: "epochs", WhyDeletion: "deletion", WhyCompacted: "compacted", WhyAccepted: "accepted"}

func (w Why) String() string {
	if w == 0 || int(w) >= len(whyNames) {
		return fmt.Sprintf("reason %d", byte(w))
	}
	return whyNames[w]
}

// Hole announces that the next offsets, First to Last, have no entries.
type Hole struct {
	Session Session
	// Number is the next in the sequence of the session's frames.
	Number      uint64
	First, Last geo.Offset
	// Why is the source's reason. The sink does not trust it and checks its own records.
	Why Why
}

// Range returns the offsets of the hole.
func (h *Hole) Range() geo.Range { return geo.Range{First: h.First, Last: h.Last} }

// DeletionNote carries the origin's record of deleted entries.
type DeletionNote struct {
	Session Session
	// Number is the next in the sequence of the session's frames.
	Number   uint64
	Deletion geo.Deletion
}

// SealNote carries a seal of the origin.
type SealNote struct {
	Session Session
	// From is the first block that no earlier SealNote of the session covers. The blocks from there up to Seal.Block
	// will never have a seal. An unexpected From reveals a lost, duplicated or reordered message.
	From geo.Block
	Seal geo.Seal
}

// Beat is the source's heartbeat.
type Beat struct {
	Session Session
	// Frames is the number of frames, holes and deletions sent in the session, and Sealed is the first block that no
	// SealNote has covered. They let a sink detect the loss of the last message before an idle period.
	Frames uint64
	Sealed geo.Block
	Head   Head
	// Resting is set while the link rests. Such a Beat has a kind of its own.
	Resting bool
}

// Kind implements Message.
func (b *Beat) Kind() Kind {
	if b.Resting {
		return kindRestingBeat
	}
	return KindBeat
}

// Credit is the sink's heartbeat. It also grants credit for more frames.
type Credit struct {
	Session Session
	// Granted is the total of uncompressed bytes that the source may send in the session.
	Granted uint64
	// Applied is the replica's end.
	Applied geo.Offset
}

// StreamEnd announces that no frame will continue the current compression stream, so that the sink of an idle log can
// release its window.
type StreamEnd struct{ Session Session }

// Bye ends a session. The sink sends it, but also accepts it from a source.
type Bye struct {
	Session Session
	Cause   Cause
}

// Kind and Of implement Message.
func (*Hello) Kind() Kind        { return KindHello }
func (*Welcome) Kind() Kind      { return KindWelcome }
func (*Refusal) Kind() Kind      { return KindRefusal }
func (*Frame) Kind() Kind        { return KindFrame }
func (*SealNote) Kind() Kind     { return KindSeal }
func (*Credit) Kind() Kind       { return KindCredit }
func (*Bye) Kind() Kind          { return KindBye }
func (*Hole) Kind() Kind         { return KindHole }
func (*DeletionNote) Kind() Kind { return KindDeletion }
func (*StreamEnd) Kind() Kind    { return KindStreamEnd }

func (h *Hello) Of() Session        { return h.Session }
func (m *Welcome) Of() Session      { return m.Session }
func (r *Refusal) Of() Session      { return r.Session }
func (m *Frame) Of() Session        { return m.Session }
func (n *SealNote) Of() Session     { return n.Session }
func (b *Beat) Of() Session         { return b.Session }
func (c *Credit) Of() Session       { return c.Session }
func (b *Bye) Of() Session          { return b.Session }
func (h *Hole) Of() Session         { return h.Session }
func (n *DeletionNote) Of() Session { return n.Session }
func (m *StreamEnd) Of() Session    { return m.Session }
