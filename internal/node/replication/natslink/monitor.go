package natslink

import (
	"context"
	"encoding/json"
	"strconv"
	"time"

	"geomq/geo"
	"geomq/geo/wan"
	"geomq/internal/sys"
)

const (
	// countersSubject, followed by a broker's name, returns the wan.Counters of the connection whose ID is in the request.
	countersSubject = "geomq.tcp"
	// monitorInterval is how often a path is measured.
	monitorInterval = 2 * time.Second
	// mtuInterval is the least time between two MTU probes. A path with a known black hole is probed every mtuRecheckInterval.
	mtuInterval        = 10 * time.Second
	mtuRecheckInterval = 30 * time.Second
)

// Path implements wan.Reporter.
func (d *Dialer) Path(to geo.Region) wan.Path { return d.pathTo(to).report() }

func (d *Dialer) pathTo(to geo.Region) *path {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.paths == nil {
		d.paths = map[geo.Region]*path{}
	}
	if d.paths[to] == nil {
		d.paths[to] = &path{sockets: map[*socket]uint64{}, answered: time.Now()}
	}
	return d.paths[to]
}

// Monitor measures the path from another region until ctx is cancelled.
func (d *Dialer) Monitor(ctx context.Context, region geo.Region) {
	m := monitor{dialer: d, region: region, path: d.pathTo(region)}
	m.path.mu.Lock()
	m.path.monitored = true
	m.path.mu.Unlock()
	for sys.Tick(ctx, monitorInterval) {
		m.checkMTU(ctx)
		m.measure(ctx)
		m.applyReceiveLimits()
	}
}

type monitor struct {
	dialer *Dialer
	region geo.Region
	path   *path

	sampled  *socket // of the meter's last sample
	probedAt time.Time
}

// measure samples the busiest connection at both of its ends.
func (m *monitor) measure(ctx context.Context) {
	s := m.path.busiest(m.sampled)
	if s == nil {
		return
	}
	s.sampleRoundTrip()
	counters, err := m.queryCounters(ctx, s)
	if err != nil {
		return // links report a failed path
	}
	m.path.mu.Lock()
	defer m.path.mu.Unlock()
	m.path.meter.Add(time.Now(), counters, s == m.sampled)
	m.sampled = s
}

// applyReceiveLimits closes a connection that its buffers limit if the host's limits have changed since it opened, so that its
// links reconnect. An open connection keeps its window scale. Linux also enlarges its buffer only after a round trip that has
// brought more data than any before, which a full window can prevent indefinitely.
func (m *monitor) applyReceiveLimits() {
	s := m.sampled
	if s == nil || m.path.report().Condition != wan.Buffers {
		return
	}
	if s.receiveLimits != wan.ReceiveLimits() {
		s.Close()
	}
}

// queryCounters does not use the socket itself, where the reply would queue behind entries. Unlike other requests, it leaves
// the connection open after a failure, because the socket's broker may be another one.
func (m *monitor) queryCounters(ctx context.Context, s *socket) (counters wan.Counters, err error) {
	ctx, cancel := wan.WithTimeout(ctx, time.Second, m.dialer, m.region)
	defer cancel()
	nc, _, err := m.dialer.queryConn(m.region).connect(ctx, m.dialer, m.region)
	if err != nil {
		return counters, err
	}
	reply, err := nc.RequestWithContext(ctx, countersSubject+"."+s.broker, strconv.AppendUint(nil, s.id, 10))
	if err != nil {
		return counters, err
	}
	err = json.Unmarshal(reply.Data, &counters)
	return counters, err
}

// answerCounters handles a request of queryCounters. The reply is empty if the connection is unknown.
func answerCounters(sockets *wan.Sockets, request []byte) []byte {
	id, _ := strconv.ParseUint(string(request), 10, 64) // no connection has the ID 0
	counters, err := sockets.Poll(id)
	if err != nil {
		return nil
	}
	reply, _ := json.Marshal(counters) // strings and numbers only
	return reply
}

// checkMTU probes a path on which connections time out, and sets the MTU of its later connections.
func (m *monitor) checkMTU(ctx context.Context) {
	p := m.path
	p.mu.Lock()
	suspected := p.timedOut && time.Since(m.probedAt) > mtuInterval
	mayHaveHealed := p.mtu > 0 && time.Since(m.probedAt) > mtuRecheckInterval
	p.mu.Unlock()
	if !suspected && !mayHaveHealed {
		return
	}
	addresses := m.dialer.order(m.dialer.Addresses(m.region))
	if len(addresses) == 0 {
		return
	}
	mtu, known := m.dialer.ProbeMTU(ctx, m.region, addresses[0])
	m.probedAt = time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timedOut = false // the probe's own connections have set it
	if known {
		p.mtu = mtu
	}
}
