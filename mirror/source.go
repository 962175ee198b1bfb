package mirror

import (
	"fmt"
	"time"

	"geomq/geo"
)

// Limits on the settings that a sink may request. Values in a Hello are clamped to them.
const (
	minHeartbeat = 50 * time.Millisecond
	maxHeartbeat = 30 * time.Second
	minFrame     = 4 << 10
	maxFrame     = 256 << 10
	// sealsPerSeek is how many blocks one Seek covers.
	sealsPerSeek = 4096
)

// Source is the sending side of one session, as a pure state machine. It is not safe for concurrent use.
type Source struct {
	hello *Hello
	held  Held
	state sourceState

	now, lastSeen time.Duration // relative to the start of the session

	number  uint64     // sequence number of the last frame, hole or deletion sent
	sent    geo.Offset // last offset sent
	bytes   uint64     // total uncompressed bytes sent
	granted uint64
	credit  uint64 // Hello.Credit, or that of the last resize
	pending *Frame

	looking     bool
	looked      geo.Offset    // last offset sent when the last Look was issued
	completeAt  time.Duration // when the log was last seen to contain everything sent
	recheck     bool          // skipped offsets were found during a Look, so another is needed to explain them
	checkingGap bool          // the Look in flight started after the skipped offsets were found
	gapChecked  bool          // whether that Look has been answered

	known           holes
	unsentDeletions []geo.Deletion // deletions not yet sent
	lastDeletion    uint64         // number of the last deletion sent or queued
	more            bool           // further deletions may already exist

	unsent  geo.Block // first block whose seal may still have to be sent
	noted   geo.Block // first block that no SealNote has covered
	seeking bool

	applied   geo.Offset // by the sink
	idleBeats int
	rest      rest

	stall   stallDetector
	missing *geo.Range // the missing offsets, if they are the reason for refusing
}

// tailTimeout is how long a log may appear to end before an offset that is known to be in it. In a clustered region,
// the log's leader may store a committed entry later than the broker from which it was read. A tail that is really lost
// stays missing.
const tailTimeout = 5 * time.Second

type sourceState int

const (
	sourceIdle sourceState = iota
	sourceStreaming
	sourceEnded
)

// NewSource returns a Source that waits for Opened.
func NewSource() *Source { return &Source{} }

// Step processes one event and returns the actions to take. No actions follow an End.
func (s *Source) Step(ev Event) []Action {
	if s.state == sourceEnded {
		return nil
	}
	switch ev := ev.(type) {
	case Opened:
		return s.open(ev.Hello, ev.Held)
	case Received:
		return s.receive(ev.Message)
	case restEnded:
		s.endRest()
	case Packed:
		s.endRest()
		if ev.Frame == nil {
			return []Action{Send{&StreamEnd{Session: s.hello.Session}}}
		}
		s.pending = ev.Frame
		return s.flush(nil)
	case Headed:
		s.updateRest(&ev)
		return s.headed(ev.Extent, ev.Deletions)
	case Sealed:
		return s.sealed(ev.Seals)
	case BatchesRead:
		s.stall.batches = ev.Batches
	case Tick:
		return s.tick(ev.Now)
	case Failed:
		return s.refuse(nil, ev.Cause, ev.Text)
	}
	return nil
}

// Wants reports whether the previous frame has been sent, so that another Packed may be given.
func (s *Source) Wants() bool { return s.state == sourceStreaming && s.pending == nil }

// Heartbeat returns the interval at which Headed and Tick should be given.
func (s *Source) Heartbeat() time.Duration {
	return min(max(s.hello.Heartbeat, minHeartbeat), maxHeartbeat)
}

func (s *Source) receive(m Message) []Action {
	if s.state != sourceStreaming || m.Of() != s.hello.Session {
		return s.refuse(nil, CauseSession, fmt.Sprintf("a %s of another session", m.Kind()))
	}
	s.lastSeen = s.now
	switch m := m.(type) {
	case *Bye:
		s.state = sourceEnded
		return []Action{End{Cause: m.Cause.sanitized(), Text: "the sink closed the link"}}
	case *Credit:
		if m.Applied > s.sent {
			return s.refuse(nil, CauseConflict, fmt.Sprintf("%s reports offset %d, but was only sent up to %d", s.hello.To, m.Applied, s.sent))
		}
		s.applied = m.Applied
		s.granted = max(s.granted, m.Granted)
		return s.flush(nil)
	case *resize:
		s.credit = m.credit
		return s.flush(nil)
	case *receipt:
		return nil
	case *wake:
		s.endRest()
		return nil
	case *relayed:
		if m.last > s.sent {
			return s.refuse(nil, CauseConflict, fmt.Sprintf("%s relays offset %d, but was only sent up to %d", s.hello.To, m.last, s.sent))
		}
		return nil
	}
	return s.refuse(nil, CauseProtocol, fmt.Sprintf("unexpected %s", m.Kind()))
}

func (s *Source) tick(now time.Duration) []Action {
	s.now = now
	if s.state != sourceStreaming {
		return nil
	}
	if s.rest.woken {
		s.rest.woken = false
		s.lastSeen = now
		s.completeAt = now
	}
	heartbeat := s.Heartbeat() * time.Duration(s.Stretch())
	if now-s.lastSeen > peerTimeout(heartbeat)+heartbeat {
		return s.refuse(nil, CauseSilent, fmt.Sprintf("nothing received from %s for %s", s.hello.To, (now-s.lastSeen).Round(time.Millisecond)))
	}
	if s.looking {
		return nil
	}
	return s.look(nil)
}

// look appends a Look to actions. Only one is in flight at a time.
func (s *Source) look(actions []Action) []Action {
	s.looking, s.looked = true, s.sent
	return append(actions, Look{After: s.lastDeletion})
}

// headed processes the result of a Look.
func (s *Source) headed(extent geo.Extent, deletions []geo.Deletion) []Action {
	if s.state != sourceStreaming {
		return nil
	}
	s.looking = false
	if extent.Epochs.String() != s.held.Extent.Epochs.String() {
		return s.refuse(nil, CauseDone, fmt.Sprintf("the epochs of %s are now %s in %s", s.hello.Log, extent.Epochs.Describe(), s.held.Region))
	}
	switch {
	case extent.Last >= s.looked:
		s.completeAt = s.now
	case s.now-s.completeAt >= tailTimeout && !s.rest.woken:
		return s.refuse(nil, CauseAhead, fmt.Sprintf("%s ends at %d in %s, but %d was sent from it: it has lost its tail", s.hello.Log, extent.Last, s.held.Region, s.looked))
	default: // the log's leader may not have stored the last entries sent yet
		extent.Last = s.looked
	}
	s.held.Extent = extent
	s.addDeletions(deletions)
	s.skipTrimmedSeals(extent)
	head := HeadOf(extent)
	head.Last = max(head.Last, s.sent) // the log grew while the Look was in flight
	s.gapChecked, s.checkingGap = s.checkingGap, false
	actions := []Action{Send{&Beat{Session: s.hello.Session, Frames: s.number, Sealed: s.noted, Head: head, Resting: s.rest.resting}}}
	actions = s.flush(actions)
	actions = s.announce(actions)
	actions = s.checkStall(actions)
	if s.state != sourceStreaming {
		return actions
	}
	if s.recheck {
		s.recheck, s.checkingGap = false, true
		actions = s.look(actions)
	}
	return append(actions, s.seek()...)
}

// refuse ends the session and sends the reason to the sink.
func (s *Source) refuse(actions []Action, cause Cause, text string) []Action {
	s.state = sourceEnded
	if s.hello != nil && cause != CauseLost {
		refusal := &Refusal{Session: s.hello.Session, Cause: cause, Text: text, Missing: s.missing}
		if cause == CauseDenied {
			refusal.Cause, refusal.Denied = CauseRefused, true
		}
		actions = append(actions, Send{refusal})
	}
	return append(actions, End{Cause: cause, Text: text, Missing: s.missing})
}
