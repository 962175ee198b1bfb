package natslink

import (
	"slices"
	"sync"
	"time"

	"geomq/geo/wan"
)

const (
	// latencySamples is the number of requests whose median is the latency, so that one stall of a peer has no effect.
	latencySamples = 5
	// maxLatency bounds the timeouts that are derived from the latency.
	maxLatency = 3 * time.Second
	// unreachableAfter is the time without a reply, beyond the network's, after which a path counts as unreachable.
	unreachableAfter = 3 * time.Second
)

// path holds the measurements of the network to a region or node. It is safe for concurrent use.
type path struct {
	mu              sync.Mutex // guards the fields below
	latencies       []time.Duration
	kernelRoundTrip time.Duration
	answered        time.Time
	sockets         map[*socket]uint64 // the bytes that each had received at the last call of busiest
	monitored       bool
	meter           wan.Meter
	mtu             int
	timedOut        bool // an established connection has timed out since the last MTU probe
}

// report returns the current measurements.
func (p *path) report() (report wan.Path) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.monitored {
		report = p.meter.Path(time.Now())
	}
	// The kernel also measures a queue in which all requests time out, but cannot see beyond a proxy.
	latency := p.kernelRoundTrip
	if sorted := slices.Sorted(slices.Values(p.latencies)); len(sorted) > 0 {
		latency = max(latency, sorted[(len(sorted)-1)/2])
	}
	report.Latency = min(latency, maxLatency)
	report.MTU = p.mtu
	report.Answered = p.answered
	if p.monitored && time.Since(p.answered) > unreachableAfter+wan.RequestRoundTrips*report.Latency {
		report.Condition = wan.Unreachable
	}
	return report
}

// addLatency records the duration of a request that its peer answers immediately.
func (p *path) addLatency(latency time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answered = time.Now()
	p.latencies = append(p.latencies, latency)
	if len(p.latencies) > latencySamples {
		p.latencies = slices.Delete(p.latencies, 0, 1)
	}
}

func (p *path) setKernelRoundTrip(roundTrip time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.kernelRoundTrip = roundTrip
}

func (p *path) add(s *socket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !s.closed.Load() {
		p.sockets[s] = 0
	}
}

func (p *path) remove(s *socket, timedOut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.sockets, s)
	p.timedOut = p.timedOut || timedOut
}

// busiest returns the socket that has received the most since the last call, or nil if none is open. It prefers current,
// because a measurement needs two samples of one socket.
func (p *path) busiest(current *socket) (busiest *socket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var most uint64
	for s, before := range p.sockets {
		total := s.received.Load()
		p.sockets[s] = total
		received := total - before
		if s == current {
			received *= 3
		}
		if received >= most {
			busiest, most = s, received
		}
	}
	return busiest
}
