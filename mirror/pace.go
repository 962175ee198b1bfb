package mirror

import (
	"fmt"
	"time"
)

// Frames, and what may be under way, fit the path: a narrow one would else hold up beats
// behind more than it carries in minutes. What is not known to be narrow gets frames and
// credit as they are configured.
const (
	frameTime = 125 * time.Millisecond // that a frame may take
	queueTime = 250 * time.Millisecond // that a beat may wait behind frames
)

// pace is how fast the path from a holder carries, in uncompressed bytes per second. It is
// kept from one session to the next. The zero pace knows nothing yet.
type pace struct {
	// rates are of the last two heartbeats in which the path was full. The higher one counts,
	// since a path may have been cut in the other.
	rates [2]float64
	// shrunk is how many times smaller than its content is what comes; 0 is not known.
	shrunk float64
}

func (p *pace) rate() float64 { return max(p.rates[0], p.rates[1]) }

// frame is how long a frame should be, at most longest.
func (p *pace) frame(longest int) int {
	if p.rate() == 0 {
		return longest
	}
	return min(max(int(p.rate()*frameTime.Seconds()), minFrame), longest)
}

// unpacked is how much content so many bytes on the path have.
func (p *pace) unpacked(bytes float64) uint64 { return uint64(bytes * max(1, p.shrunk)) }

// mark is how a session stood at one tick.
type mark struct {
	at             time.Duration
	full           bool   // the holder has more than has come
	received, came uint64 // bytes: uncompressed of whole frames; on the path
}

// overdue tells whether beats are held up on their way, or not sent.
func (s *Sink) overdue() bool { return s.now-s.headAt > patience(s.cfg.Heartbeat)/2 }

// measure takes in what has come since the last tick.
func (s *Sink) measure() {
	last := s.mark
	s.mark = mark{at: s.now, full: s.handed < s.head.Last, received: s.received, came: s.came}
	if s.received > 0 && s.came > 0 {
		s.cfg.Pace.shrunk = float64(s.received) / float64(s.came)
	}
	if s.allowed.PerSec > 0 {
		return // this is what an order lets through, not what the path would
	}
	carried := float64(s.received - last.received)
	if s.came > 0 { // a long frame comes in many heartbeats, and counts as received in one
		carried = float64(s.came-last.came) * max(1, float64(s.received)/float64(s.came))
	}
	if took := s.now - last.at; last.full && s.mark.full && carried > 0 && took >= s.cfg.Heartbeat/2 {
		s.cfg.Pace.rates = [2]float64{s.cfg.Pace.rates[1], carried / took.Seconds()}
	}
}

// fitting is what a Hello should ask for: credit and frames as they are configured, or less
// where the path is narrow or an order leaves little of it.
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

// refit ends a session whose frames, or grants, are far from what the path carries.
func (s *Sink) refit() []Action {
	credit, frame := s.fitting()
	tooLong := s.overdue() && 2*frame <= s.size || s.allowed.First > 0 && 2*credit <= s.first
	if !tooLong && frame < 2*s.size {
		return nil
	}
	carries := fmt.Sprintf("no order caps the path from %s any more", s.holder)
	switch rate := s.cfg.Pace.rate(); {
	case s.allowed.First > 0:
		carries = fmt.Sprintf("an order leaves %.0f kB/s of the path from %s to this link", float64(s.allowed.PerSec)/1000, s.holder)
	case rate > 0:
		carries = fmt.Sprintf("the path from %s carries %.0f kB/s", s.holder, rate/1000)
	}
	return s.again(fmt.Sprintf("%s: going on with frames of %d bytes instead of %d", carries, frame, s.size))
}

// allow takes in what is paid of what has come, and what an order leaves to the link.
func (s *Sink) allow(ev Allowed) []Action {
	s.paid, s.allowed = ev.Paid, ev.Allowance
	if s.state != sinkStreaming {
		return nil
	}
	if actions := s.refit(); actions != nil {
		return actions
	}
	return s.tellRoom(nil)
}

// window is how much may be on the path: on a narrow one, what it carries in a round trip and
// queueTime, and a quarter more, by which a wider one is noticed.
func (s *Sink) window() uint64 {
	window := s.credit()
	if s.narrow {
		window = uint64(1.25 * s.cfg.Pace.rate() * (s.cfg.RoundTrip + queueTime).Seconds())
	}
	if s.allowed.PerSec > 0 {
		window = min(window, s.cfg.Pace.unpacked(float64(s.allowed.PerSec)*(s.cfg.RoundTrip+debtTime).Seconds()))
	}
	return min(max(window, s.first), s.credit())
}

// credit is how much may be under way: beyond what is configured no more than is lent and than the
// replica lacks, so that nothing of a loan stays promised when it has caught up.
func (s *Sink) credit() uint64 {
	return max(s.cfg.Credit, min(s.cfg.Credit+s.lent, s.lacks()))
}

// lacks is about how many uncompressed bytes the holder has and the replica not, by what came so far.
func (s *Sink) lacks() uint64 {
	if s.handed < s.from || s.handed >= s.head.Last {
		return s.UnderWay()
	}
	return s.UnderWay() + uint64(float64(s.received)*float64(s.head.Last-s.handed)/float64(s.handed+1-s.from))
}

// wants is how much should be lent where the path carries rate: at least what is promised already.
func (s *Sink) wants(rate float64) uint64 {
	credit := s.cfg.Credit
	if s.state == sinkStreaming && s.allowed.PerSec == 0 {
		credit = max(credit, min(uint64(heldTrips*rate*s.cfg.RoundTrip.Seconds()), s.lacks(), mostCredit*credit))
	}
	return max(credit, s.granted-min(s.freed, s.granted)) - s.cfg.Credit
}

// grant is how many bytes the source may have sent in all.
func (s *Sink) grant() uint64 {
	return max(s.granted, min(s.freed+s.credit(), s.received-s.Unpaid()+s.window()))
}

// Unpaid is how many of the uncompressed bytes that were received count as on the path yet, by an
// order that caps what it carries.
func (s *Sink) Unpaid() uint64 {
	if s.allowed.PerSec == 0 {
		return 0
	}
	return s.received - min(s.paid, s.received)
}
