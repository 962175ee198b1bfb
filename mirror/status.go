package mirror

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/mirror/internal/holders"
)

// State is the state of a link.
type State string

// The states of a link.
const (
	StateConnecting State = "connecting" // dialling a source or waiting for its reply
	StateStreaming  State = "streaming"  // connected; entries arrive as they are written
	StateWaiting    State = "waiting"    // between two sessions
	StateHalted     State = "halted"     // something must change first; see Reason
	StateClosed     State = "closed"     // Run has returned
)

// reconnects reports whether a link in this state is trying to get a session.
func (s State) reconnects() bool { return s == StateWaiting || s == StateConnecting }

// LinkStatus is a snapshot of a link. Totals start at NewLink.
type LinkStatus struct {
	Log geo.CommitLog
	// From is the current or last holder, and To the local region.
	From, To geo.Region
	// Origin reports whether From is the log's origin. If it is not, Why gives the reason, if known.
	Origin bool
	Why    string
	// Holders describes each region that the link may pull from.
	Holders []HolderStatus
	State   State
	// Since is when the link entered State. Retries after a failure do not change it.
	Since time.Time
	// Cause and Reason explain why a link is waiting or halted.
	Cause  Cause
	Reason string
	// Missing is the range that no holder can serve, if that is why the link is halted. Otherwise it is empty.
	Missing geo.Range
	Codec   Codec
	// Applied is the replica's end; 0 until it is known.
	Applied geo.Offset
	// Deletions is the number of the replica's last deletion; 0 until it is known.
	Deletions uint64
	// AppliedTime is the origin time of the newest entry that this link has applied, in Unix nanoseconds; 0 until there
	// is one.
	AppliedTime int64
	// Head is the extent that the holder last reported, at HeadAt. Fresh is false if it is too old to compute a lag
	// from.
	Head   Head
	HeadAt time.Time
	Fresh  bool
	// Resting is set while the link is idle, and exchanges fewer heartbeats. Queries keep Head fresh meanwhile.
	Resting bool
	// Skipped are the offsets between the log's epochs, which have no entries.
	Skipped geo.Ranges
	// Heard is the last heartbeat of the log's origin, regardless of the current holder.
	Heard geo.LastHeartbeat
	// Age is an upper bound on the age of the oldest acknowledged entry that the replica is missing. It is based on the
	// last query to the origin, at Asked, and overestimates by up to the time since then. It is unknown if Asked is
	// zero.
	Age   time.Duration
	Asked time.Time
	// End is the highest last offset of the open origin that a query has returned, as of EndAt. Queries continue while
	// the link has no session. EndAt is zero if none was answered.
	End   geo.Offset
	EndAt time.Time
	// Behind is when the link learned of the oldest entry that the replica is missing; zero if there is no lag.
	Behind time.Time
	// RoundTrip is the round-trip time to the holder's broker at the start of the session; 0 if unknown.
	RoundTrip time.Duration
	Credit    uint64 // maximum uncompressed bytes in flight
	Used      uint64 // uncompressed bytes received but not yet applied
	// Unpaid is the number of uncompressed bytes that an operator's rate limit has not released yet.
	Unpaid uint64
	// Window is the part of Credit that may currently be on the network.
	Window uint64
	Flow   Flow
	Totals
	Refused map[Cause]uint64 // sessions ended, by cause
}

// MissingOffsets returns the offsets that a halted link cannot get from any holder.
func (s *LinkStatus) MissingOffsets() geo.Ranges {
	if s.State != StateHalted || s.Missing.Len() == 0 {
		return nil
	}
	return geo.Ranges{s.Missing}
}

// LastHeartbeat returns the origin's last heartbeat, or nil if the link has received none. Heartbeats stop while a link is
// paused, so its Unheard includes the backlog that queries have found since.
func (s *LinkStatus) LastHeartbeat() *geo.LastHeartbeat {
	if s.Heard.At.IsZero() {
		return nil
	}
	heard := s.Heard
	if known := max(heard.Last, s.Applied); s.End > known {
		heard.Unheard += uint64(s.End - known)
		heard.Queried = s.End
		heard.Window = 0
	}
	return &heard
}

// HolderStatus describes a region that a link may pull from.
type HolderStatus struct {
	Region geo.Region
	Origin bool
	// At is when the last query to the holder was answered or timed out. It is zero if there was none; no queries are
	// sent while the origin serves the link.
	At time.Time
	// Told reports whether the holder replied. Only then are the following fields set, as of At: whether it serves the
	// log, its last offset, the time of its newest entry, and the latency of its reply.
	Told, Ready bool
	Last        geo.Offset
	LastTime    time.Time
	RoundTrip   time.Duration
	// AvoidedUntil is zero unless the link avoids the holder, in which case Avoided gives the reason.
	AvoidedUntil time.Time
	Avoided      string
}

// Totals are a link's counters.
type Totals struct {
	Entries  uint64 // applied
	Frames   uint64
	Chunks   uint64 // the frames that were stored chunks
	Wire     uint64 // bytes received, including frame headers
	Raw      uint64 // the same before compression
	Resent   uint64 // entries that the replica already had
	Repeated uint64 // entries whose key also appears at another offset
	Seals    uint64 // blocks verified against the origin's seal
	Sessions uint64
	Switches uint64 // sessions with a different holder than the previous one
}

// Lag returns the replica's lag behind the holder in entries, and in stored bytes estimated from the mean entry size.
// ok is false if Head is not fresh.
func (s *LinkStatus) Lag() (entries, bytes uint64, ok bool) {
	if !s.Fresh {
		return 0, 0, false
	}
	entries = s.Skipped.Without(geo.Range{First: s.Applied + 1, Last: s.Head.Last}).Len()
	if s.Head.Entries > 0 {
		bytes = uint64(float64(entries) * float64(s.Head.Bytes) / float64(s.Head.Entries))
	}
	return entries, bytes, true
}

// stats are the counters of a link, safe for concurrent use.
type stats struct {
	entries, frames, chunks, wire, raw, resent, repeated, seals, sessions, switches atomic.Uint64

	mu      sync.Mutex
	refused map[Cause]uint64
}

func (s *stats) refuse(cause Cause) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refused == nil {
		s.refused = make(map[Cause]uint64)
	}
	s.refused[cause]++
}

func (s *stats) totals() Totals {
	return Totals{
		Entries: s.entries.Load(), Frames: s.frames.Load(), Chunks: s.chunks.Load(), Wire: s.wire.Load(), Raw: s.raw.Load(),
		Resent: s.resent.Load(), Repeated: s.repeated.Load(), Seals: s.seals.Load(), Sessions: s.sessions.Load(),
		Switches: s.switches.Load(),
	}
}

// Status returns a snapshot of the link.
func (l *Link) Status() LinkStatus {
	status := l.BriefStatus()
	l.mu.Lock()
	choice := l.choice
	l.mu.Unlock()
	status.Holders = choice.holders()
	status.Totals = l.stats.totals()
	l.stats.mu.Lock()
	defer l.stats.mu.Unlock()
	status.Refused = maps.Clone(l.stats.refused)
	return status
}

// BriefStatus is like Status without Holders, Totals and Refused. It does not allocate, so it suits tasks that visit all links.
func (l *Link) BriefStatus() LinkStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	status := l.status
	status.Why = l.choice.Why
	if l.confirmedAt.After(status.HeadAt) {
		status.HeadAt = l.confirmedAt
	}
	if !l.confirmedAt.IsZero() { // the machine's clock advances only with its ticks
		status.Fresh = time.Since(status.HeadAt) <= peerTimeout(l.cfg.Heartbeat)
	}
	status.Flow = l.meter.now()
	status.Heard = l.lastHeartbeat.summary(status.Applied, status.AppliedTime, l.cfg.Heartbeat)
	if age, known := l.ends.lag(status.Applied, time.Now()); known && l.hasPosition {
		status.Age, status.Asked = age, l.ends[len(l.ends)-1].at
	}
	status.End, status.EndAt = l.highestEnd.last, l.highestEnd.at
	return status
}

// setState changes the link's state. Waiting and connecting keep the previous session's reason, which is what an
// operator needs to see meanwhile.
func (l *Link) setState(state State, cause Cause, reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// A link that has failed alternates between waiting and connecting. Since then shows how long that has lasted.
	retrying := l.status.Cause != "" && l.status.State.reconnects() && state.reconnects()
	if l.status.State != state && !retrying {
		l.status.Since = time.Now()
	}
	l.status.State = state
	if cause != "" || state == StateStreaming {
		l.status.Cause, l.status.Reason = cause, reason
	}
	if state != StateHalted {
		l.status.Missing = emptyRange
	}
	if state != StateStreaming {
		if l.confirmedAt.After(l.status.HeadAt) {
			l.status.HeadAt = l.confirmedAt
		}
		l.status.Resting = false
		l.confirmedAt = time.Time{}
		l.status.Fresh = false
		l.status.Used = 0
		l.status.Unpaid = 0
		l.status.Credit = l.tuning.Credit
	}
}

// setMissing records the offsets that a halted link cannot get; nil if it is halted for another reason.
func (l *Link) setMissing(missing *geo.Range) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.status.Missing = emptyRange
	if missing != nil {
		l.status.Missing = *missing
	}
}

// choice is a Chooser's View together with the Chooser's time zero.
type choice struct {
	holders.View
	start time.Time
}

// view stores the Chooser's state. v must not be modified afterwards.
func (l *Link) view(v holders.View, start time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.choice = choice{v, start}
}

// holders returns the current status of the holders.
func (c choice) holders() []HolderStatus {
	described := make([]HolderStatus, 0, len(c.Holders))
	for _, h := range c.Holders {
		s := HolderStatus{Region: h.Holder, Origin: h.Origin, Told: h.Replied}
		if h.At >= 0 {
			s.At = c.start.Add(h.At)
		}
		if h.Replied {
			s.Ready = h.Ready
			s.Last = h.Last
			s.LastTime = h.Time
			s.RoundTrip = h.RoundTrip
		}
		if until := c.start.Add(h.AvoidedUntil); h.AvoidedUntil > 0 && time.Now().Before(until) {
			s.AvoidedUntil, s.Avoided = until, h.Avoided
		}
		described = append(described, s)
	}
	return described
}

// emptyRange contains no offsets, unlike the zero Range, which contains offset 0.
var emptyRange = geo.Range{First: 1}
