package mirror

import (
	"fmt"
	"time"

	"geomq/geo"
)

// maxMissedHeartbeats is the number of missed heartbeats after which a peer is considered gone.
const maxMissedHeartbeats = 3

// SinkConfig configures the sink of one session.
type SinkConfig struct {
	Session   Session
	Log       geo.CommitLog
	To        geo.Region
	MaxEntry  int64  // bytes of header and body that the replica can hold
	Credit    uint64 // maximum uncompressed bytes in flight
	Frame     int    // requested uncompressed bytes per frame
	Codecs    []string
	Heartbeat time.Duration
	// Stretch is sent in the Hello.
	Stretch int
	// Pace is the bandwidth estimate to which Credit and Frame are adapted. If it is nil, they are fixed.
	Pace *pace
	// RoundTrip is the round-trip time of the path, if known.
	RoundTrip time.Duration
	// Allowance is the link's share of an operator's rate limit.
	Allowance Allowance
	// Answer is the timeout for the Welcome.
	Answer time.Duration
	// Flushed is sent in the Hello.
	Flushed bool
	Confirm ConfirmRole

	// readOnly is set if the entries are not appended to a replica, so that later epochs need not be adopted first.
	readOnly bool
	// adaptive allows the source to send stored chunks.
	adaptive bool
}

// Sink is the receiving side of one session, as a pure state machine. It is not safe for concurrent use.
type Sink struct {
	cfg     SinkConfig
	state   sinkState
	initial ReplicaState
	holder  geo.Region

	now, lastSeen, lastSent time.Duration // relative to the start of the session
	wireBytes               uint64        // wire bytes received, including incomplete messages
	sample                  tickSample
	first                   uint64 // credit in the Hello or the last resize
	lowestFirst             uint64 // the lowest value of first, since frames in flight may predate a resize
	size                    int    // frame size in the Hello or the last resize
	narrow                  bool   // the path is slow, and the credit is reduced to suit it
	allowed                 Allowance
	paid                    uint64 // uncompressed bytes released by the rate limiter, if any
	borrowed                uint64 // credit borrowed from the pool

	nextFrame uint64     // expected number of the next frame, hole or deletion
	from      geo.Offset // first offset of the session
	handed    geo.Offset // last offset emitted in an Apply or Leave
	applied   geo.Offset // last offset known to be in the replica
	known     holes
	deletions uint64 // number of the last deletion emitted
	recorded  uint64 // number of the last deletion known to be in the replica
	// firstDeletion is Welcome.FirstDeletion.
	firstDeletion uint64
	waiting       []pendingBytes
	received      uint64 // total uncompressed bytes received
	freed         uint64 // the part that has been applied
	granted       uint64 // last grant sent to the source
	receipted     uint64 // the part of received that a receipt has reported

	head    Head
	headAt  time.Duration
	trimmed geo.Offset
	seals   []geo.Seal // ascending, for blocks that are not fully applied
	noted   geo.Block  // first block that no SealNote has covered

	rest    rest
	missing *geo.Range // the range that the source reported as missing
}

type sinkState int

const (
	sinkIdle sinkState = iota
	sinkConnecting
	sinkRenewing
	sinkStreaming
	sinkEnded
)

// pendingBytes is the credit held by an unapplied frame that ends at last, or by a deletion.
type pendingBytes struct {
	last     geo.Offset
	deletion uint64 // its number; 0 for a frame
	raw      uint64
}

// NewSink returns a Sink that waits for Start.
func NewSink(cfg SinkConfig) *Sink {
	s := &Sink{cfg: cfg, nextFrame: 1, allowed: cfg.Allowance}
	s.first, s.size = s.fitting()
	s.lowestFirst = s.first
	s.narrow = cfg.Pace != nil && cfg.Pace.frame(cfg.Frame) < cfg.Frame
	return s
}

// Step processes one event and returns the actions to take. No actions follow an End.
func (s *Sink) Step(ev Event) []Action {
	if s.state == sinkEnded {
		return nil
	}
	switch ev := ev.(type) {
	case Start:
		return s.start(ev.Stand)
	case Received:
		return s.receive(ev.Message)
	case Applied:
		return s.advance(ev.Last, ev.Deletions)
	case BytesReceived:
		if ev.Bytes > s.wireBytes { // any received byte shows that the peer is alive
			s.wireBytes, s.lastSeen = ev.Bytes, s.now
		}
	case Tick:
		return s.tick(ev.Now)
	case restEnded:
		return s.endRest()
	case Renewed:
		return s.restart(fmt.Sprintf("the replica has adopted the epochs %s from %s", s.initial.Epochs.Describe(), s.holder))
	case Allowed:
		return s.allow(ev)
	case CreditBorrowed:
		s.borrowed = ev.Bytes
		return s.maybeSendCredit(nil)
	case Retuned:
		return s.restart("credit, frame size or compression was changed")
	case frameConfigured:
		return s.setFrame(int(ev))
	case positionsToRelay:
		return s.relay(ev)
	case Failed:
		return s.end(ev.Cause, ev.Text)
	}
	return nil
}

// Streaming reports whether the handshake is complete and the session is open.
func (s *Sink) Streaming() bool { return s.state == sinkStreaming }

// Head returns the holder's last reported extent. fresh is false if there is none, or if it is too old to compute a lag
// from.
func (s *Sink) Head() (head Head, fresh bool) {
	return s.head, s.state == sinkStreaming && s.now-s.headAt <= peerTimeout(s.cfg.Heartbeat)
}

// Skipped returns the offsets between the log's epochs, which have no entries.
func (s *Sink) Skipped() geo.Ranges { return s.known.skipped }

// InFlight returns the uncompressed bytes that were received but not yet applied.
func (s *Sink) InFlight() uint64 { return s.received - s.freed }

// peerTimeout returns how long to wait for a peer with the given heartbeat interval.
func peerTimeout(heartbeat time.Duration) time.Duration {
	return max(maxMissedHeartbeats*heartbeat, time.Second)
}

func (s *Sink) receive(m Message) []Action {
	if m.Of() != s.cfg.Session {
		return s.end(CauseSession, fmt.Sprintf("a %s of another session", m.Kind()))
	}
	s.lastSeen = s.now
	switch m := m.(type) {
	case *Refusal:
		s.missing = m.Missing
		if m.Denied {
			return s.end(CauseDenied, m.Text)
		}
		return s.end(m.Cause.sanitized(), m.Text)
	case *Bye:
		return s.end(m.Cause.sanitized(), "the source closed the link")
	case *Welcome:
		if s.state == sinkConnecting {
			return s.welcome(m)
		}
	default:
		if s.state == sinkStreaming {
			return s.stream(m)
		}
	}
	return s.unexpected(m)
}

// stream handles a message that is only valid after the Welcome.
func (s *Sink) stream(m Message) []Action {
	if m.Kind() == kindRestingBeat && s.cfg.Stretch > 1 {
		s.rest.resting = true
	} else {
		s.rest.end()
	}
	switch m := m.(type) {
	case *Frame:
		return s.frame(m)
	case *SealNote:
		return s.seal(m)
	case *Beat:
		return s.beat(m)
	case *StreamEnd:
		return []Action{ReleaseWindow{}}
	case *Hole:
		return s.hole(m)
	case *DeletionNote:
		return s.deletion(m)
	}
	return s.unexpected(m)
}

func (s *Sink) unexpected(m Message) []Action {
	return s.end(CauseProtocol, fmt.Sprintf("unexpected %s", m.Kind()))
}

func (s *Sink) tick(now time.Duration) []Action {
	s.now = now
	if s.state == sinkIdle {
		return nil
	}
	if s.state == sinkConnecting && now >= s.cfg.Answer {
		return s.end(CauseSilent, fmt.Sprintf("no answer within %s", now.Round(time.Millisecond)))
	}
	if s.rest.woken {
		s.rest.woken = false
		s.lastSeen = now
	}
	// A lost heartbeat is retransmitted about two round trips later.
	timeout := peerTimeout(s.cfg.Heartbeat*time.Duration(s.Stretch())) + 2*s.cfg.RoundTrip
	if s.state != sinkConnecting && now-s.lastSeen > timeout {
		return s.end(CauseSilent, fmt.Sprintf("nothing received for %s", (now-s.lastSeen).Round(time.Millisecond)))
	}
	if s.state == sinkStreaming && s.cfg.Pace != nil {
		s.measure()
		if actions := s.refit(); actions != nil {
			return actions
		}
	}
	// Ticks are about one heartbeat apart. Half an interval distinguishes a Credit sent in this interval from one sent
	// in the previous.
	if s.state == sinkStreaming && now-s.lastSent > s.cfg.Heartbeat/2 {
		return []Action{s.sendCredit()}
	}
	return nil
}

// sendCredit returns the sink's heartbeat with its current grant.
func (s *Sink) sendCredit() Action {
	s.lastSent = s.now
	s.granted = s.grant()
	return Send{&Credit{Session: s.cfg.Session, Granted: s.granted, Applied: s.applied}}
}

// restart ends the session so that the next one starts immediately with the same holder.
func (s *Sink) restart(text string) []Action {
	s.state = sinkEnded
	return []Action{Send{&Bye{Session: s.cfg.Session, Cause: CauseDone}}, End{Cause: CauseDone, Renewed: true, Text: text}}
}

func (s *Sink) end(cause Cause, text string) []Action {
	connected := s.state != sinkIdle && cause != CauseLost
	s.state = sinkEnded
	if !connected {
		return []Action{End{Cause: cause, Text: text}}
	}
	return []Action{Send{&Bye{Session: s.cfg.Session, Cause: cause}}, End{Cause: cause, Text: text, Missing: s.missing}}
}
