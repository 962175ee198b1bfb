package virtual

import (
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/group"
)

// With the ack policy all, an acknowledgement also covers the earlier deliveries, which may be on any part. The
// cursors have the policy explicit. The session observes their acknowledgements, and sends one for each earlier delivery.
// If it ends first, those messages are redelivered.

// ackAllGrace is how long after the ack wait an idle session still waits for an acknowledgement.
const ackAllGrace = time.Minute

// spareUnacked is the number of deliveries that a session remembers beyond max_ack_pending. Messages may cease to be pending
// without an acknowledgement, for example at max_deliver.
const spareUnacked = 100_000

// maxUnacked returns the number of deliveries that the session remembers. It bounds the memory if clients never acknowledge.
func (s *session) maxUnacked() int {
	perPart := s.cfg.MaxAckPending
	switch {
	case s.group != nil:
		perPart = s.group.InFlight()
	case perPart < 0:
		perPart = group.MaxAckPending
	}
	return perPart*len(s.sources) + spareUnacked
}

// messageKey identifies a message of a virtual stream.
type messageKey struct {
	part   geo.CommitLog
	offset uint64
}

// unackedLog lists the messages that a session has delivered and that are not acknowledged. The zero value is empty.
type unackedLog struct {
	order   []messageKey          // by first delivery
	replies map[messageKey]string // the ack subject of each key's last delivery
}

// add records a delivery, and forgets the oldest one if there are more than limit. A redelivered message keeps its place.
func (l *unackedLog) add(key messageKey, reply string, limit int) {
	if l.replies == nil {
		l.replies = map[messageKey]string{}
	}
	if _, redelivered := l.replies[key]; !redelivered {
		l.order = append(l.order, key)
	}
	l.replies[key] = reply
	if len(l.order) > limit {
		delete(l.replies, l.order[0])
		l.order = l.order[1:]
	}
}

// acknowledge removes a message and those that its acknowledgement covers, and returns the ack subjects of the latter.
func (l *unackedLog) acknowledge(acked messageKey) (covered []string) {
	if _, known := l.replies[acked]; !known {
		return nil
	}
	at := slices.Index(l.order, acked)
	var later []messageKey
	for _, key := range l.order[:at] {
		// If another broker made the first delivery of the acknowledged message, newer ones may precede it here.
		if key.part == acked.part && key.offset > acked.offset {
			later = append(later, key)
			continue
		}
		covered = append(covered, l.replies[key])
		delete(l.replies, key)
	}
	delete(l.replies, acked)
	l.order = slices.Insert(l.order[at+1:], 0, later...)
	return covered
}
