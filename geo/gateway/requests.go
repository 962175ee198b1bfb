package gateway

import (
	"hash/maphash"
	"time"
)

const (
	// requestPeriod is how long a request is remembered at least. Some are never answered.
	requestPeriod = 15 * time.Second
	// maxRequests limits the requests that are remembered for one period.
	maxRequests = 1 << 16
)

var requestSeed = maphash.MakeSeed()

// requestSet holds the reply subjects of a client's unanswered requests, as hashes. The zero value is empty.
type requestSet struct {
	// A broker answers a client's publishes in order, so new requests wait in a queue, which is much cheaper than a map.
	// They move to current when any other message arrives.
	queue []uint64
	// current and previous have the other requests of this period and of the one before.
	current, previous map[uint64]struct{}
	since             time.Time // start of the current period
}

func (s *requestSet) add(reply []byte) {
	key := maphash.Bytes(requestSeed, reply)
	if len(s.queue) > 0 && s.queue[len(s.queue)-1] == key { // the client uses one reply subject for its requests
		return
	}
	if len(s.queue)+len(s.current) < maxRequests {
		s.queue = append(s.queue, key)
	}
}

// remove forgets the request that a message with this subject answers, and reports whether there was one.
func (s *requestSet) remove(subject []byte) bool {
	if s.empty() {
		return false
	}
	key := maphash.Bytes(requestSeed, subject)
	inOrder := len(s.queue) > 0 && s.queue[0] == key
	if inOrder {
		s.queue = s.queue[1:]
	} else {
		s.flushQueue()
	}
	others := len(s.current) + len(s.previous)
	delete(s.current, key)
	delete(s.previous, key)
	return inOrder || len(s.current)+len(s.previous) < others
}

// flushQueue moves the queued requests to current.
func (s *requestSet) flushQueue() {
	for _, key := range s.queue {
		if s.current == nil {
			s.current = map[uint64]struct{}{}
		}
		s.current[key] = struct{}{}
	}
	s.queue = s.queue[:0]
}

func (s *requestSet) empty() bool {
	return len(s.queue) == 0 && len(s.current) == 0 && len(s.previous) == 0
}

// expire forgets the requests of earlier periods.
func (s *requestSet) expire(now time.Time) {
	age := now.Sub(s.since)
	if age < requestPeriod {
		return
	}
	s.flushQueue()
	s.queue = nil
	s.previous = s.current
	if age >= 2*requestPeriod {
		s.previous = nil
	}
	s.current = nil
	s.since = now
}
