package virtual

import (
	"slices"
	"time"
)

// With a memory budget, a session reserves the bytes of each pull at the connection of one request. The messages of a
// client that has no room therefore stay in the log, and their ack wait does not start.

// reservation is the memory for the pull of a source. The zero value means that there is none.
type reservation struct {
	request *request
	release func()
}

// Resume implements membudget.Waiter.
func (s *session) Resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
}

// tryPull is like sendPull, but returns false if there is no memory.
func (s *session) tryPull(src *source, messages, clientBytes int, now time.Time) bool {
	messages = s.reserve(src, messages, now)
	if messages > 0 {
		s.sendPull(src, messages, clientBytes, now)
	}
	return messages > 0
}

// reserve sets src.batchBytes, and returns how many of the wanted messages may be pulled. If that is 0, the session is
// resumed later.
func (s *session) reserve(src *source, messages int, now time.Time) int {
	memory := s.srv.cfg.Memory
	src.batchBytes = maxBatchBytes
	if memory == nil {
		return messages
	}
	if s.merges() { // it keeps a batch of each source until the client asks for it
		src.batchBytes = memory.ReadAhead(s.srv.countEphemerals()*len(s.sources), maxBatchBytes)
	}
	for _, r := range s.waiting {
		if r.demand(now) == 0 {
			continue
		}
		if r.to.Receiver == nil || r.push != nil { // the subscribers of a push consumer change
			r.to = memory.Destination(r.inbox)
		}
		to := r.to
		batchBytes := min(src.batchBytes, to.Window())
		bytes := batchBytes
		if src.oversize || s.ephemeral != nil { // a JetStream consumer loads a message before it compares the size
			bytes = int(s.srv.cfg.MaxPayload)
		}
		if !to.Reserve(bytes, s) {
			continue
		}
		src.batchBytes = batchBytes
		src.reserved = reservation{r, func() { to.Release(bytes) }}
		if slices.ContainsFunc(s.waiting, func(other *request) bool { return other.to.Constrained() }) {
			return min(messages, r.demand(now))
		}
		return messages
	}
	return 0
}

func (src *source) releaseMemory() {
	if src.reserved.release != nil {
		src.reserved.release()
	}
	src.reserved = reservation{}
}

// nextRequest moves the request that gets a source's next message to the front, and returns it. Requests take turns, but
// one that is short of memory is passed over for the request that has the reservation.
func (s *session) nextRequest(src *source) *request {
	first := s.waiting[0]
	if first.to.Receiver == nil {
		first.to = s.srv.cfg.Memory.Destination(first.inbox)
	}
	owner := src.reserved.request
	if first == owner || !first.to.Constrained() {
		return first
	}
	if i := slices.Index(s.waiting, owner); i > 0 {
		copy(s.waiting[1:], s.waiting[:i])
		s.waiting[0] = owner
	}
	return s.waiting[0]
}

func (s *Server) countEphemerals() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.numEphemerals
}
