package rocketmq

import "time"

// handoverTimeout is how long an ordered part waits for its successor, which may have left.
const handoverTimeout = time.Second

// taker is a lane, and the client that it belongs to. The zero value stands for none.
type taker struct {
	client *consumer
	lane   *lane
}

// ownership gives the messages of an ordered part to one lane at a time. It is guarded by member.mu.
//
// With a backlog, the owner takes new messages before it has finished the old ones, and would keep the part forever. A
// client that has fewer parts therefore becomes the successor. The owner then gets no more messages, and the successor
// gets the next ones once the owner has finished.
type ownership struct {
	owner     taker // the lane that has taken messages
	successor taker
	freedAt   time.Time // when the last owner finished
}

// claim reports whether t may take the messages of an ordered part, and otherwise may make it the successor. parts are all
// parts of the group.
func (o *ownership) claim(t taker, parts map[string]*part) bool {
	owned, promised := o.owner != taker{}, o.successor != taker{}
	switch {
	case promised:
		return !owned && o.successor == t
	case !owned || o.owner == t:
		return true
	}
	if partsOf(o.owner.client, parts) > partsOf(t.client, parts)+1 {
		o.successor = t
	}
	return false
}

// partsOf returns how many parts a client has once all handovers are complete.
func partsOf(client *consumer, parts map[string]*part) (n int) {
	for _, p := range parts {
		next := p.successor.client
		if next == nil {
			next = p.owner.client
		}
		if next == client {
			n++
		}
	}
	return n
}

// free records that no lane has messages of the part.
func (o *ownership) free(now time.Time) {
	if o.owner != (taker{}) {
		o.owner = taker{}
		o.freedAt = now
	}
}

// expire cancels a handover that the successor has not completed, and reports whether it did.
func (o *ownership) expire(now time.Time) bool {
	waiting := o.owner == taker{} && o.successor != taker{}
	if !waiting || now.Sub(o.freedAt) < handoverTimeout {
		return false
	}
	o.successor = taker{}
	return true
}
