package mirror

import (
	"math"
	"sync"
	"time"

	"geomq/geo"
)

// flowSpan is the time constant of the exponential moving averages.
const flowSpan = 5 * time.Second

// Flow holds a link's recent rates, and fractions of time from 0 to 1.
type Flow struct {
	Applied float64 // entries per second applied to the replica
	Written float64 // entries per second written at the origin
	Wire    float64 // bytes per second received
	Unpaid  float64 // fraction of time blocked on an operator's rate limit
	Full    float64 // fraction of time in which half of the window was received but not yet applied
	// Starved is the fraction of time in which the source had a frame ready that it could not send. It is negative if
	// the source does not report it.
	Starved float64
}

// updateAverage adds a value that held for the given duration to a moving average.
func fade(mean *float64, now float64, took time.Duration) {
	*mean += (now - *mean) * -math.Expm1(-took.Seconds()/flowSpan.Seconds())
}

// meter computes a Flow.
type meter struct {
	flow         Flow
	at           time.Time // of the last sample
	unpaid, full float64   // 1 if true at the last sample
	counted      time.Time // when entries and wire were read
	entries      uint64
	wire         uint64
	told         endAt // last reported by the origin
}

// sample records the current state of a session.
func (m *meter) look(now time.Time, unpaid, full bool, totals *stats) {
	took := min(now.Sub(m.at), flowSpan)
	fade(&m.flow.Unpaid, m.unpaid, took)
	fade(&m.flow.Full, m.full, took)
	m.at, m.unpaid, m.full = now, float64(count(unpaid)), float64(count(full))
	if took = now.Sub(m.counted); took < time.Second {
		return
	}
	entries, wire := totals.entries.Load(), totals.wire.Load()
	if took < flowSpan {
		fade(&m.flow.Applied, float64(entries-m.entries)/took.Seconds(), took)
		fade(&m.flow.Wire, float64(wire-m.wire)/took.Seconds(), took)
	}
	m.counted, m.entries, m.wire = now, entries, wire
}

// recordEnd records the last offset that the origin reported.
func (m *meter) hear(e endAt) {
	took := e.at.Sub(m.told.at)
	if took < time.Second {
		return
	}
	if took < flowSpan && e.last >= m.told.last {
		fade(&m.flow.Written, float64(e.last-m.told.last)/took.Seconds(), took)
	}
	m.told = e
}

// now returns the current Flow. For a link that is not running, only Written is known.
func (m *meter) now() Flow {
	if time.Since(m.at) > flowSpan {
		return Flow{Written: m.flow.Written, Starved: -1}
	}
	return m.flow
}

func count(b bool) int {
	if b {
		return 1
	}
	return 0
}

// starving measures the fraction of time in which a source had a frame ready that it could not send.
type starving struct {
	mu   sync.Mutex // guards the fields below
	part float64
	at   time.Time
	now  bool
}

// set records whether the source is blocked from now on.
func (s *starving) note(now bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bring()
	s.now = now
}

func (s *starving) bring() float64 {
	now := time.Now()
	fade(&s.part, float64(count(s.now)), min(now.Sub(s.at), flowSpan))
	s.at = now
	return s.part
}

// starved returns the starvation of the session that serves log to a region, or nil if there is none.
func (s *Sources) starved(log string, to geo.Region) *float64 {
	session, ok := s.sessions.Load(feeding{log, to})
	if !ok {
		return nil
	}
	starving := &session.(*sourceSession).starving
	starving.mu.Lock()
	defer starving.mu.Unlock()
	part := starving.bring()
	return &part
}

// sessionKey identifies a source session by log and sink region.
type feeding struct {
	log string
	to  geo.Region
}
