package machine

import (
	"slices"

	"geomq/geo"
)

// maxRecalled limits the result of Sends, so that it fits into a reply.
const maxRecalled = 10_000

// Send identifies one send of a delayed RocketMQ message. It is zero for other messages.
type Send struct {
	// Message is equal for all sends of the message.
	Message Fingerprint `json:"message"`
	// Born is the time of the send on the client's clock. It is unknown unless it is positive.
	Born int64 `json:"born"`
}

// sendIndex holds the sends and the recalls in one region's log.
type sendIndex struct {
	pending  map[Fingerprint][]indexedSend // includes finished sends until the next sweep
	sweepIn  int                           // additions until that sweep
	recalled cache[Fingerprint, int64]     // Born of the latest recalled send
}

type indexedSend struct {
	offset geo.Offset
	born   int64
}

// covers reports whether the log has a recall of this send or of a later one.
func (x *sendIndex) covers(s Send) bool {
	latest, _ := x.recalled.get(s.Message)
	return 0 < s.Born && s.Born <= latest
}

// add indexes a send, and removes the finished ones in amortized constant time.
func (x *sendIndex) add(message Fingerprint, s indexedSend, finished func(indexedSend) bool) {
	if x.sweepIn == 0 {
		x.sweep(finished)
	}
	x.sweepIn--
	x.pending[message] = append(x.pending[message], s)
}

func (x *sendIndex) sweep(finished func(indexedSend) bool) {
	kept := 0
	for message, sends := range x.pending {
		sends = slices.DeleteFunc(sends, finished)
		kept += len(sends)
		x.pending[message] = sends
		if len(sends) == 0 {
			delete(x.pending, message)
		}
	}
	x.sweepIn = max(keptFingerprints, kept/4)
}

// takeSend indexes a pending message, and drops it if another region's recall was read first.
func (m *Machine) takeSend(p Position, s Send) {
	if s.Message == 0 {
		return
	}
	o := m.origin(p.Origin)
	if o.sends.covers(s) {
		// The send follows the recall in its own log. It may be a new one, from a client whose clock is behind.
		s.Born = 0
	}
	o.sends.add(s.Message, indexedSend{p.Offset, s.Born}, func(s indexedSend) bool { return o.find(s.offset) == nil })
	for _, other := range m.origins {
		if other.sends.covers(s) {
			m.finish(p, wasDropped)
		}
	}
}

// takeRecall applies a recall in the log of recorder. It drops the sends that were not born after the recalled one.
func (m *Machine) takeRecall(recorder *origin, recalled Send) {
	if recalled.Born <= 0 || recorder.sends.covers(recalled) {
		return
	}
	recorder.sends.recalled.put(recalled.Message, recalled.Born)
	for region, o := range m.origins {
		for _, s := range o.sends.pending[recalled.Message] {
			if o.find(s.offset) != nil && recorder.sends.covers(Send{recalled.Message, s.born}) {
				m.finish(Position{region, s.offset}, wasDropped)
			}
		}
	}
}

// Sends returns the sends of a message that are pending, or whose origin has not recorded their drop.
func (m *Machine) Sends(message Fingerprint) (sends []Position) {
	for region, o := range m.origins {
		for _, s := range o.sends.pending[message] {
			open := o.find(s.offset) != nil || o.outcomes.get(s.offset) == wasDropped
			if open && len(sends) < maxRecalled {
				sends = append(sends, Position{region, s.offset})
			}
		}
	}
	return sends
}
