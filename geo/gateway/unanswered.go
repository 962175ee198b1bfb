package gateway

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"time"
)

const (
	// answerTimeout is how long the gateway waits for a client's acknowledgements and replies. It is the documented 5 s, and
	// the time for them to travel.
	answerTimeout = 5500 * time.Millisecond
	// deliveryTimeout is how long an unacknowledged delivery is remembered. It exceeds the default ack wait.
	deliveryTimeout = time.Minute
	// minSweep is the number of messages below which only time causes a sweep, and maxUnanswered their limit.
	minSweep, maxUnanswered = 1 << 10, 1 << 15
)

// received is a message that expects an answer from the client: either a delivery of a consumer, or a request.
type received struct {
	at       time.Time
	consumer *consumer     // nil for a request
	service  *subscription // nil for a delivery
	// These fields are set for a first delivery if the ack policy may be all. number is from consumer.delivered.
	number uint64
	reply  string
}

// needsAnswer reports whether the client has yet to answer. The policy may have become known after the delivery.
func (r received) needsAnswer() bool {
	if r.consumer == nil {
		return true
	}
	covered := r.cumulative() && r.number <= r.consumer.acked
	return r.consumer.policy != ackNone && !covered
}

// pending reports whether an answer is needed, and still expected.
func (r received) pending(now time.Time) bool {
	timeout := deliveryTimeout
	if r.consumer == nil {
		timeout = answerTimeout
	}
	return r.needsAnswer() && now.Sub(r.at) < timeout
}

// cumulative reports whether the acknowledgement of a later delivery covers this one.
func (r received) cumulative() bool { return r.number > 0 && r.consumer.policy == ackAll }

// unansweredSet holds the messages that a client has not acknowledged or replied to. The zero value is empty.
type unansweredSet struct {
	byReply  map[uint64]received // keyed by the hash of the reply subject
	overflow time.Time           // when a message last did not fit
	sweptAt  time.Time
	swept    int // the number of messages after the last sweep
	// With the ack policy all, the broker that has delivered a message acknowledges the earlier ones. It does not know
	// those of the client's previous backend. carried has their keys, and acks the acknowledgements that are due.
	carried []uint64
	acks    []byte
}

func (u *unansweredSet) addDelivery(c *consumer, reply []byte, now time.Time) {
	if c.policy == ackNone {
		return
	}
	r := received{at: now, consumer: c}
	if c.policy != ackExplicit && isFirstDelivery(reply) { // a redelivery is older than the messages before it
		c.delivered++
		r.number = c.delivered
		r.reply = string(reply)
	}
	u.add(reply, r)
}

// isFirstDelivery reports whether an ack subject has the delivery count 1. Four other numbers follow that count.
func isFirstDelivery(reply []byte) bool {
	return bytes.HasSuffix(trimTokens(reply, 4), []byte(".1"))
}

func (u *unansweredSet) add(reply []byte, r received) {
	if len(u.byReply) >= max(minSweep, 2*u.swept) {
		u.sweep(r.at)
	}
	if len(u.byReply) >= maxUnanswered {
		u.overflow = r.at
		return
	}
	if u.byReply == nil {
		u.byReply = map[uint64]received{}
	}
	u.byReply[maphash.Bytes(requestSeed, reply)] = r
}

// find returns the key of the message that a publish to subject answers.
func (u *unansweredSet) find(subject []byte) (key uint64, found bool) {
	if len(u.byReply) == 0 {
		return 0, false
	}
	key = maphash.Bytes(requestSeed, subject)
	_, found = u.byReply[key]
	return key, found
}

// answer records the client's answer to a message. body may be truncated after the kind of an acknowledgement.
func (u *unansweredSet) answer(key uint64, body []byte, now time.Time) {
	r := u.byReply[key]
	if r.consumer != nil && bytes.HasPrefix(body, []byte("+WPI")) { // the message is still in progress
		r.at = now
		u.byReply[key] = r
		return
	}
	delete(u.byReply, key)
	if r.service != nil {
		r.service.role = roleService
	}
	if r.number > 0 && !bytes.HasPrefix(body, []byte("-NAK")) {
		r.consumer.acked = max(r.consumer.acked, r.number)
		u.acknowledgeCarried()
	}
}

// carry marks the deliveries with the ack policy all as those of a previous backend.
func (u *unansweredSet) carry() {
	u.carried = nil
	for key, r := range u.byReply {
		if r.cumulative() && r.needsAnswer() {
			u.carried = append(u.carried, key)
		}
	}
}

// acknowledgeCarried adds an acknowledgement to acks for each carried delivery that is now covered.
func (u *unansweredSet) acknowledgeCarried() {
	remaining := u.carried[:0]
	for _, key := range u.carried {
		r, found := u.byReply[key]
		switch {
		case !found: // the client has answered it, or it has expired
		case r.needsAnswer():
			remaining = append(remaining, key)
		default:
			u.acks = fmt.Appendf(u.acks, "PUB %s 0\r\n\r\n", r.reply)
		}
	}
	u.carried = remaining
}

// hasAllOf reports whether the set has every first delivery of a consumer after the last acknowledged one.
func (u *unansweredSet) hasAllOf(c *consumer) bool {
	var count uint64
	for _, r := range u.byReply {
		if r.consumer == c && r.number > c.acked {
			count++
		}
	}
	return count == c.delivered-c.acked
}

// onlyOfGroups reports whether all pending acknowledgements are for groups, which accept them at any backend.
func (u *unansweredSet) onlyOfGroups(now time.Time) bool {
	for _, r := range u.byReply {
		if r.consumer != nil && r.consumer.kind != kindGroup && r.pending(now) {
			return false
		}
	}
	return true
}

// awaits reports whether a reply is pending, or an acknowledgement if withAcks is set.
func (u *unansweredSet) awaits(withAcks bool, now time.Time) bool {
	for _, r := range u.byReply {
		relevant := withAcks || r.consumer == nil
		if relevant && r.pending(now) {
			return true
		}
	}
	return withAcks && now.Sub(u.overflow) < answerTimeout
}

// expire calls sweep if that is due.
func (u *unansweredSet) expire(now time.Time) {
	if now.Sub(u.sweptAt) > answerTimeout {
		u.sweep(now)
	}
}

// sweep forgets the messages that are covered or too old.
func (u *unansweredSet) sweep(now time.Time) {
	for key, r := range u.byReply {
		if r.pending(now) {
			continue
		}
		delete(u.byReply, key)
		if r.service != nil && r.service.role == roleUnknown {
			r.service.role = roleListener
		}
	}
	u.sweptAt = now
	u.swept = len(u.byReply)
	if u.swept == 0 {
		u.byReply = nil // a map does not shrink
	}
}
