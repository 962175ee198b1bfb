package private

import (
	"bytes"
	"strings"

	"geomq/geo"
)

// Confirmer decides when producers receive a stream's acknowledgements. Its methods run while a queue of the stream is
// locked. They must not block, and must not send a HeldAck.
type Confirmer interface {
	// Enabled reports whether the other methods must be called.
	Enabled() bool
	// Refusal returns the reply to a message that must not be stored, or nil.
	Refusal() []byte
	// Hold reports whether it has taken over an acknowledgement. Otherwise the stream sends it at once.
	Hold(HeldAck) bool
}

// HeldAck is the acknowledgement of a stored message, which its producer has not received yet.
type HeldAck struct {
	// Offset is that of the message, or of the original if the message is a duplicate. For a batch, it is the stream's last offset.
	Offset geo.Offset

	sender Sender
	inbox  string
	body   []byte
	other  Ack // replaces the three fields above
}

// Ack is an acknowledgement that no stream has created.
type Ack interface {
	Size() int
	Send()
	Replace(reply []byte)
}

// HeldAckOf returns an Ack as a HeldAck.
func HeldAckOf(offset geo.Offset, ack Ack) HeldAck { return HeldAck{Offset: offset, other: ack} }

// Size returns the approximate number of bytes that the acknowledgement occupies.
func (a HeldAck) Size() int {
	if a.other != nil {
		return a.other.Size()
	}
	const overhead = 96
	return overhead + len(a.inbox) + len(a.body)
}

// Send sends the acknowledgement.
func (a HeldAck) Send() {
	if a.other != nil {
		a.other.Send()
		return
	}
	a.Replace(a.body)
}

// Replace sends another reply instead of the acknowledgement.
func (a HeldAck) Replace(reply []byte) {
	if a.other != nil {
		a.other.Replace(reply)
		return
	}
	sendOutbound(a.sender.queue, newOutbound(a.inbox, "", "", nil, reply, nil, released))
}

const (
	// released is the sequence number of a reply that has been held. The server's own replies have none.
	released = 1
	// heldSubject is the new destination of a held acknowledgement, which cannot be removed from the stream's queue.
	heldSubject = verdictPrefix + "HELD"
)

// hold passes an outbound message to the Confirmer if it is the acknowledgement of a publish. end is the stream's last offset.
func (t Tap) hold(m *outbound, sender Sender, end geo.Offset) {
	reply := AsMessage(&m.Message)
	isReply := m.Consumer == nil && reply.Sequence == 0 && reply.Subject == ""
	if !isReply || strings.HasPrefix(m.Destination, t.OwnInbox) || !t.confirms() {
		return
	}
	offset := acknowledgedOffset(reply.Body, end)
	if offset == 0 {
		return
	}
	if t.Confirmer.Hold(HeldAck{Offset: offset, sender: sender, inbox: m.Destination, body: bytes.Clone(reply.Body)}) {
		m.Destination = heldSubject
	}
}

// acknowledgedOffset returns the offset up to which a reply reports messages as stored, or 0 for an error or another reply.
//
// The progress of a fast-ingest batch counts the batch's own messages, and the sequence in its final acknowledgement ignores
// duplicates. Neither has the highest offset that it covers, so both count as acknowledgements of end.
func acknowledgedOffset(reply []byte, end geo.Offset) geo.Offset {
	switch {
	case bytes.HasPrefix(reply, []byte(`{"type":"ack"`)) && sequenceIn(reply) > 0: // 0 only opens the batch
		return end
	case !bytes.HasPrefix(reply, []byte(`{"stream":`)):
		return 0
	case bytes.Contains(reply, []byte(`,"batch":`)):
		return end
	}
	return sequenceIn(reply)
}

// sequenceIn returns the value of the field seq in a reply.
func sequenceIn(reply []byte) (offset geo.Offset) {
	_, digits, _ := bytes.Cut(reply, []byte(`"seq":`))
	for _, digit := range digits {
		if digit < '0' || digit > '9' {
			break
		}
		offset = 10*offset + geo.Offset(digit-'0')
	}
	return offset
}
