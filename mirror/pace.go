package mirror

import (
	"fmt"
	"time"
)

// Frame size and bytes in flight adapt to the bandwidth of the path. Otherwise heartbeats on a slow path would queue
// behind minutes of data. A path that is not known to be slow gets the configured frame size and credit.
const (
	frameTime = 125 * time.Millisecond // target transfer time of a frame
	queueTime = 250 * time.Millisecond // how long a heartbeat may queue behind frames
	// maxDrainTime is how long a path may take for the credit that was granted before it turned out to be slow.
	maxDrainTime = time.Minute
	// slowStartRoundTrips covers a session's handshake and TCP's slow start, during which every path seems slow.
	slowStartRoundTrips = 25
)

// pace estimates the bandwidth from a holder in uncompressed bytes per second. It persists across sessions. The zero
// value has no estimate.
type pace struct {
	// rates holds the last two heartbeat intervals in which the path was saturated. The higher one is used, because the
	// path may have been down during the other.
	rates [2]float64
	// ratio is the compression ratio, or 0 if unknown.
	ratio float64
}

func (p *pace) rate() float64 { return max(p.rates[0], p.rates[1]) }

// frame returns the frame size to use, at most longest.
func (p *pace) frame(longest int) int {
	if p.rate() == 0 {
		return longest
	}
	return min(max(int(p.rate()*frameTime.Seconds()), minFrame), longest)
}

// unpacked estimates the uncompressed size of the given wire bytes.
func (p *pace) unpacked(bytes float64) uint64 { return uint64(bytes * max(1, p.ratio)) }

// tickSample is the state of a session at one tick.
type tickSample struct {
	at                  time.Duration
	full                bool   // the holder has entries that have not arrived
	received, wireBytes uint64 // uncompressed bytes of complete frames; wire bytes
}

// overdue reports whether heartbeats are delayed or missing.
func (s *Sink) overdue() bool { return s.now-s.headAt > peerTimeout(s.cfg.Heartbeat)/2 }

// measure updates the bandwidth estimate from the bytes received since the last tick.
func (s *Sink) measure() {
	last := s.sample
	s.sample = tickSample{at: s.now, full: s.handed < s.head.Last, received: s.received, wireBytes: s.wireBytes}
	if s.received > 0 && s.wireBytes > 0 {
		s.cfg.Pace.ratio = float64(s.received) / float64(s.wireBytes)
	}
	if s.allowed.PerSec > 0 {
		return // this would measure the rate limit, not the path
	}
	if max(s.received-last.received, s.wireBytes-last.wireBytes) <= partSize {
		return // little more than heartbeats has arrived, so the holder is slow or the path is down
	}
	carried := float64(s.received - last.received)
	if s.wireBytes > 0 { // a large frame spans several heartbeats but is counted as received in one
		carried = float64(s.wireBytes-last.wireBytes) * max(1, float64(s.received)/float64(s.wireBytes))
	}
	if elapsed := s.now - last.at; last.full && s.sample.full && carried > 0 && elapsed >= s.cfg.Heartbeat/2 {
		s.cfg.Pace.rates = [2]float64{s.cfg.Pace.rates[1], carried / elapsed.Seconds()}
	}
}

// fitting returns the credit and frame size for a Hello: the configured values, or less if the path is slow or rate
// limited.
func (s *Sink) fitting() (credit uint64, frame int) {
	credit, frame = s.cfg.Credit, s.cfg.Frame
	if s.cfg.Pace == nil {
		return credit, frame
	}
	if frame = s.cfg.Pace.frame(frame); frame < s.cfg.Frame {
		credit = min(uint64(2*frame), credit)
	}
	if s.allowed.First > 0 {
		credit = min(credit, max(s.cfg.Pace.unpacked(float64(s.allowed.First)), 2*minFrame))
		frame = min(frame, max(int(credit/2), minFrame))
	}
	return credit, frame
}

// frameConfigured is the event of a change to SinkConfig.Frame.
type frameConfigured int

func (frameConfigured) event() {}

func (s *Sink) setFrame(size int) []Action {
	if size == s.cfg.Frame || s.state != sinkStreaming {
		return nil
	}
	s.cfg.Frame = size
	return s.resize()
}

// resize changes the session to the frame size and credit that suit the path.
func (s *Sink) resize() []Action {
	s.first, s.size = s.fitting()
	s.lowestFirst = min(s.lowestFirst, s.first)
	s.narrow = s.cfg.Pace.frame(s.cfg.Frame) < s.cfg.Frame
	return []Action{Send{&resize{session: s.cfg.Session, credit: s.first, frame: min(s.size, maxFrame)}}, s.sendCredit()}
}

// refit adapts a session whose frame size or credit is far from what suits the path. Data that the source has already sent can
// only be discarded with its connection, so the session restarts if that data would exceed a rate limit, or take too long.
func (s *Sink) refit() []Action {
	credit, frame := s.fitting()
	settled := s.now >= slowStartRoundTrips*s.cfg.RoundTrip
	framesTooLarge := settled && s.overdue() && 2*frame <= s.size
	framesTooSmall := frame >= 2*s.size
	creditTooLarge := s.allowed.First > 0 && 2*credit <= s.first
	if !framesTooLarge && !framesTooSmall && !creditTooLarge {
		return nil
	}
	outstanding := s.granted - min(s.received, s.granted)
	tooMuchQueued := framesTooLarge && float64(outstanding) > s.cfg.Pace.rate()*maxDrainTime.Seconds()
	// Producers wait for a confirmed log that has no backlog, and a handshake through a full queue could fail their publishes.
	awaited := s.cfg.Confirm == ConfirmPromptly && s.handed >= s.head.Last
	mayBurst := creditTooLarge && !awaited
	if !mayBurst && !tooMuchQueued {
		return s.resize()
	}
	carries := fmt.Sprintf("the path from %s is no longer rate limited", s.holder)
	switch rate := s.cfg.Pace.rate(); {
	case s.allowed.First > 0:
		carries = fmt.Sprintf("a rate limit allows this link %.0f kB/s from %s", float64(s.allowed.PerSec)/1000, s.holder)
	case rate > 0:
		carries = fmt.Sprintf("the path from %s carries %.0f kB/s", s.holder, rate/1000)
	}
	return s.restart(fmt.Sprintf("%s: continuing with frames of %d bytes instead of %d", carries, frame, s.size))
}

// allow records how many received bytes the rate limiter has released, and the link's share of the limit.
func (s *Sink) allow(ev Allowed) []Action {
	s.paid, s.allowed = ev.Paid, ev.Allowance
	if s.state != sinkStreaming {
		return nil
	}
	if actions := s.refit(); actions != nil {
		return actions
	}
	return s.maybeSendCredit(nil)
}

// window returns how many bytes may be on the path. On a slow path that is its throughput over queueTime and two round
// trips, of which one is for a retransmission, with 25 % added to detect more bandwidth.
func (s *Sink) window() uint64 {
	window := s.credit()
	if s.narrow {
		window = uint64(1.25 * s.cfg.Pace.rate() * (2*s.cfg.RoundTrip + queueTime).Seconds())
	}
	if s.allowed.PerSec > 0 {
		window = min(window, s.cfg.Pace.unpacked(float64(s.allowed.PerSec)*(s.cfg.RoundTrip+maxDebtTime).Seconds()))
	}
	return min(max(window, s.first), s.credit())
}

// credit returns how many bytes may be in flight. It exceeds the configured credit by no more than the borrowed credit,
// and only up to the backlog, so that no borrowed credit stays granted after the replica has caught up.
func (s *Sink) credit() uint64 {
	return max(s.cfg.Credit, min(s.cfg.Credit+s.borrowed, s.backlog()))
}

// backlog estimates the uncompressed bytes that the holder has and the replica does not, from the entries received so
// far.
func (s *Sink) backlog() uint64 {
	if s.handed < s.from || s.handed >= s.head.Last {
		return s.InFlight()
	}
	return s.InFlight() + uint64(float64(s.received)*float64(s.head.Last-s.handed)/float64(s.handed+1-s.from))
}

// waitsForPath reports whether more than a window of entries has yet to arrive, and the replica keeps up with writing them.
func (s *Sink) waitsForPath() bool {
	return s.backlog()-s.InFlight() > s.window() && s.InFlight() < s.credit()/2
}

// wants returns how much credit to borrow at the given throughput, and at least what has already been granted.
func (s *Sink) wants(rate float64) uint64 {
	credit := s.cfg.Credit
	if s.state == sinkStreaming && s.allowed.PerSec == 0 {
		credit = max(credit, min(uint64(creditRoundTrips*rate*s.cfg.RoundTrip.Seconds()), s.backlog(), maxPooledCredit))
	}
	return max(credit, s.granted-min(s.freed, s.granted)) - s.cfg.Credit
}

// grant returns the total bytes that the source may send in the session.
func (s *Sink) grant() uint64 {
	return max(s.granted, min(s.freed+s.credit(), s.received-s.Unpaid()+s.window()))
}

// Unpaid returns how many received uncompressed bytes the rate limiter has not released yet. They still count as in
// flight.
func (s *Sink) Unpaid() uint64 {
	if s.allowed.PerSec == 0 {
		return 0
	}
	return s.received - min(s.paid, s.received)
}
