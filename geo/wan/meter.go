package wan

import (
	"math"
	"time"
)

// Counters are the sending kernel's statistics of a connection. Nodes exchange them as JSON.
type Counters struct {
	// Congestion names the congestion control. HostCongestion is set if the sender is configured not to select BBR.
	Congestion     string `json:"congestion"`
	HostCongestion bool   `json:"host_congestion,omitempty"`
	// RoundTrip is smoothed, and MinRoundTrip is the lowest of the last minutes.
	RoundTrip    time.Duration `json:"round_trip"`
	MinRoundTrip time.Duration `json:"min_round_trip"`
	// Packets and Retransmissions count segments with data, and wrap around.
	Packets         uint32 `json:"packets"`
	Retransmissions uint32 `json:"retransmissions"`
	// Unsent is the number of bytes that wait in the socket.
	Unsent uint32 `json:"unsent"`
	// BufferLimited is the total time for which the send buffer or the receive window has blocked the connection.
	BufferLimited time.Duration `json:"buffer_limited"`

	pacingRate uint64 // bytes per second
}

const (
	// averageSpan is the time constant of the moving averages. On a quiet path, retransmissions are averaged over
	// minPackets instead, so that a lossy path does not appear to heal when its traffic stops.
	averageSpan = 5 * time.Second
	minPackets  = 300
	// baseTTL is how long the lowest round trip is remembered, since routes change.
	baseTTL = time.Hour

	// Below minWANRoundTrip, the connection probably ends at a proxy, whose buffers say nothing about the path.
	minWANRoundTrip = 2 * time.Millisecond
	// longQueue is the least queueing delay that counts as Queue. A queue of one round trip is normal on a full path.
	longQueue = 250 * time.Millisecond
	// These are the fractions of lost packets from which cubic and BBR are considered to slow down.
	cubicLossLimit = 0.0001
	bbrLossLimit   = 0.1
	// bufferLimit is the fraction of time from which blocking on buffers counts as Buffers.
	bufferLimit = 0.2
)

// Meter derives a Path from successive Counters. The zero value is ready for use. It is not safe for concurrent use.
type Meter struct {
	last       Counters
	lastAt     time.Time
	backlogged time.Time // when data last waited in the socket

	base   time.Duration // round trip without a queue
	baseAt time.Time

	// These are moving sums and averages.
	packets, retransmissions float64
	bufferLimited            float64
	queueSeconds             float64
}

// Add records a sample. sameConnection reports whether the previous sample was of the same connection.
func (m *Meter) Add(now time.Time, c Counters, sameConnection bool) {
	if c.MinRoundTrip <= m.base || now.Sub(m.baseAt) > baseTTL {
		m.base = c.MinRoundTrip
		m.baseAt = now
	}
	elapsed := now.Sub(m.lastAt).Seconds()
	keep := math.Exp(-elapsed / averageSpan.Seconds())
	m.queueSeconds = keep*m.queueSeconds + (1-keep)*(c.RoundTrip-m.base).Seconds()
	if c.Unsent > 0 {
		m.backlogged = now
	}
	if sameConnection && elapsed > 0 {
		limited := (c.BufferLimited - m.last.BufferLimited).Seconds() / elapsed
		m.bufferLimited = keep*m.bufferLimited + (1-keep)*limited

		keep = max(keep, minPackets/max(m.packets, minPackets))
		m.packets = keep*m.packets + float64(c.Packets-m.last.Packets)
		m.retransmissions = keep*m.retransmissions + float64(c.Retransmissions-m.last.Retransmissions)
	}
	m.last = c
	m.lastAt = now
}

// Path returns the measurements, without Latency and MTU.
func (m *Meter) Path(now time.Time) Path {
	if now.Sub(m.lastAt) > 6*averageSpan {
		return Path{Condition: Clear}
	}
	return Path{
		Condition: m.condition(now), RoundTrip: m.last.RoundTrip, MinRoundTrip: m.base, Retransmitted: m.retransmitted(),
		Congestion: m.last.Congestion, HostCongestion: m.last.HostCongestion,
	}
}

func (m *Meter) retransmitted() float64 { return m.retransmissions / max(m.packets, 1) }

// condition relies on the queueing delay: a full path also drops packets and fills buffers, but only after its queue has grown.
func (m *Meter) condition(now time.Time) Condition {
	queue := time.Duration(m.queueSeconds * float64(time.Second))
	queueing := queue > m.base/4
	lossLimit := cubicLossLimit
	if m.last.Congestion == BBR {
		lossLimit = bbrLossLimit
	}
	switch {
	case m.base < minWANRoundTrip:
		return Clear
	case queue > max(longQueue, 2*m.base):
		return Queue
	case !queueing && m.bufferLimited > bufferLimit:
		return Buffers
	case now.Sub(m.backlogged) > averageSpan:
		return Clear
	case !queueing && m.retransmitted() > lossLimit:
		return Loss
	}
	return Full
}
