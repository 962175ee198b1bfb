package mirror

import (
	"time"

	"geomq/geo"
	"geomq/internal/sys"
)

// With thousands of links, the heartbeats of the idle ones would saturate a node. Such a link therefore rests: both sides send their
// heartbeats up to Hello.Stretch times less often. The node's queries for the origins' ends (QueryEnds) continue, and take their place.
//
//   - The source begins a rest with a resting Beat. Any other message that it sends ends the rest, so a new entry leaves at once.
//   - While the origin ends where the replica does, each answer to a query counts as a heartbeat.
//   - If an answer shows anything else, or the origin is silent on all links, the sink sends a wake. Both sides then apply the usual timeouts, so a
//     source that has failed during the rest is replaced.
//
// Deletions and retention reach a resting link only with its next heartbeat.

const (
	// maxStretch limits Hello.Stretch.
	maxStretch = 10
	// beatsBeforeRest is the number of consecutive heartbeats without any change after which a link rests.
	beatsBeforeRest = 3
)

// wake ends a rest.
type wake struct{ session Session }

func (*wake) Kind() Kind    { return kindWake }
func (m *wake) Of() Session { return m.session }

// restEnded is the event of a reason to end a rest, on either side.
type restEnded struct{}

func (restEnded) event() {}

// rest is one side's state of rest.
type rest struct {
	resting bool
	// woken is set from the end of a rest until the next Tick. The machine's clock is as old as the last one.
	woken bool
}

func (r *rest) end() {
	r.woken = r.woken || r.resting
	r.resting = false
}

// stretch returns the factor by which heartbeats are less frequent now.
func (r *rest) stretch(allowed int) int {
	if !r.resting {
		return 1
	}
	return min(allowed, maxStretch)
}

// untilTick returns the time until a session's next tick.
func untilTick(heartbeat time.Duration, stretch int) time.Duration {
	return untilHeartbeat(heartbeat) + time.Duration(sys.SkippedTicks(stretch))*heartbeat
}

// Stretch returns the factor by which Ticks may be less frequent now.
func (s *Source) Stretch() int { return s.rest.stretch(s.hello.Stretch) }

// Stretch returns the factor by which Ticks may be less frequent now.
func (s *Sink) Stretch() int { return s.rest.stretch(s.cfg.Stretch) }

func (s *Source) endRest() {
	s.rest.end()
	s.idleBeats = 0
}

// updateRest counts a heartbeat, before the result of its Look is applied.
func (s *Source) updateRest(look *Headed) {
	before := s.held.Extent
	unchanged := look.Extent.First == before.First && look.Extent.Last == before.Last && len(look.Deletions) == 0
	allSent := s.sent == before.Last && s.pending == nil && len(s.unsentDeletions) == 0 && !s.more
	allSealed := !s.seeking && s.known.skipped.BlockOutside(s.unsent) >= geo.Block(s.sent/geo.BlockSize)
	if s.hello.Stretch <= 1 || !look.MayRest || !unchanged || !allSent || !allSealed || s.applied != s.sent {
		s.endRest()
		return
	}
	s.idleBeats++
	s.rest.resting = s.idleBeats >= beatsBeforeRest
}

func (s *Sink) endRest() []Action {
	if !s.rest.resting {
		return nil
	}
	s.rest.end()
	return []Action{Send{&wake{s.cfg.Session}}}
}

// checkRest applies a holder's answer about the origin's end to a resting link. ended is nil if the holder does not know the log.
func (l *Link) checkRest(holder geo.Region, ended *Ended, asked time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.status.Resting {
		return
	}
	fromOrigin := holder == l.cfg.Holders[0]
	switch {
	case fromOrigin && ended != nil && !ended.Shut && ended.Last == l.status.Applied:
		l.confirmedAt = asked.Add(-max(0, ended.Ago))
		if l.confirmedAt.After(l.lastHeartbeat.at) {
			l.lastHeartbeat.at = l.confirmedAt
		}
	case fromOrigin, ended != nil && ended.Last > l.status.Applied:
		l.endRest.Notify()
	}
}

// wakeIfSilent ends the rests of links after a query to their origin has failed. If any link has recently received from it, it is only
// busy, and waking all of them would add to its load.
func wakeIfSilent(holder geo.Region, links []*Link) {
	var resting []*Link
	for _, l := range links {
		s := l.BriefStatus()
		if !s.Origin || s.From != holder {
			continue
		}
		if time.Since(s.HeadAt) < 2*l.cfg.Heartbeat {
			return
		}
		if s.Resting {
			resting = append(resting, l)
		}
	}
	for _, l := range resting {
		l.endRest.Notify()
	}
}
