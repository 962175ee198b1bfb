package cluster

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/internal/sys"
)

// The heartbeats of all Raft groups are sent together, so that they share system calls and wakeups.
const (
	// heartbeatInterval is less than the second after which a group sends its own heartbeat.
	heartbeatInterval = 5 * ReportInterval
	// fastHeartbeatInterval applies unless all brokers report that they are settled. A starting broker then finds the
	// leaders before it calls elections.
	fastHeartbeatInterval = 2 * ReportInterval
)

// monitor sends a broker's reports and Raft heartbeats, and runs its detector.
type monitor struct {
	reports  *Reports
	api      *jsapi.Client
	brokers  int
	stalled  func() bool // whether this broker's disk is stalled
	detector detector

	deadlocks deadlockDetector
	discard   func(groups []string) // discards this broker's logs of Raft groups

	// The results of the last inspection.
	inspected  time.Time
	groups     int
	logs       []string
	catchingUp bool

	sent message // the last report
	body []byte  // its encoding
}

// inspectInterval is how often a broker whose Raft groups are all settled looks for new logs and for copies that it must fetch.
const inspectInterval = time.Second

func (m *monitor) run(ctx context.Context) {
	var subscribed *server.Server
	for {
		began, wait := time.Now(), sys.UntilTick(ReportInterval)
		if s := m.api.Server(); s != nil && s != subscribed && m.subscribe(s) == nil {
			subscribed = s
		}
		if !sys.Sleep(ctx, wait) {
			return
		}
		m.detector.observe(time.Since(began) - wait)
		if subscribed != nil && subscribed.Running() && m.api.System.IsConnected() { // a buffered report would be stale on arrival
			m.tick(subscribed)
		}
	}
}

// subscribe receives reports in process, until the server stops.
func (m *monitor) subscribe(s *server.Server) error {
	system := s.SystemAccount()
	if system == nil || !s.Running() {
		return server.ErrServerNotRunning
	}
	_, err := private.Subscribe(system, reportSubject, func(_, _, _, body []byte) { m.reports.receive(body) })
	if err != nil {
		return err
	}
	m.detector.resumed = time.Now()
	_, err = private.Subscribe(system, stallSubject, func(_, _, _, body []byte) { m.reports.receiveStall(string(body)) })
	return err
}

func (m *monitor) tick(s *server.Server) {
	nodes, _ := private.RaftNodes(s) // without them, the server's own heartbeats and timeouts apply
	groups := make([]raftGroup, len(nodes))
	for i, node := range nodes {
		groups[i] = node
	}
	peers := m.peers(s)
	settled := m.detector.check(groups, peers)
	changing := !settled || !m.sent.Settled || m.catchingUp || len(nodes) != m.groups
	if changing || time.Since(m.inspected) >= inspectInterval {
		m.inspect(nodes, peers)
	}
	report := message{
		Broker: m.reports.name, Ends: m.ledEnds(), Settled: settled, CatchingUp: m.catchingUp,
		Delay: m.detector.delay().Truncate(10 * time.Millisecond), Generation: generation, SupportsCursors: true,
	}
	if m.reports.cursors != nil {
		report.Cursors = m.reports.cursors()
	}
	m.reports.updatePeers(&report, s.NumRemotes())
	if !report.equal(&m.sent) {
		m.reports.leaders.compare(m.sent.Ends, report.Ends)
		m.sent = report
		m.body, _ = json.Marshal(report) // cannot fail: only strings and numbers
	}
	_ = m.api.System.Publish(reportSubject, m.body) // on failure, other brokers query the leaders
}

func (m *monitor) ledEnds() map[string]geo.Offset {
	if m.api.Parts != nil {
		return m.api.Parts.LedEnds()
	}
	return m.api.LedEnds(m.logs)
}

// inspect lists the local logs, and checks the copies that wait for their leaders' entries.
func (m *monitor) inspect(nodes []server.RaftNode, peers map[string]peerState) {
	var paused []server.RaftNode
	for _, node := range nodes {
		if isPaused, _ := private.ApplyPaused(node); isPaused {
			paused = append(paused, node)
		}
	}
	m.discard(m.deadlocks.check(nodes, paused, peers))
	m.catchingUp = len(paused) > 0 || slices.ContainsFunc(nodes, server.RaftNode.IsObserver)
	m.logs = m.api.LocalLogs(isLog)
	m.groups = len(nodes)
	m.inspected = time.Now()
}

// runHeartbeats has its own goroutine, because tick may wait for a stream that is writing to a slow disk.
func (m *monitor) runHeartbeats(ctx context.Context) {
	for last := time.Now(); sys.Tick(ctx, ReportInterval); {
		s, interval := m.api.Server(), fastHeartbeatInterval
		if m.allSettled(s) {
			interval = heartbeatInterval
		}
		if time.Since(last) > interval-ReportInterval/2 {
			last = time.Now()
			sendHeartbeats(s)
		}
	}
}

// announceStalls tells the other brokers while this broker's disk is stalled. It has its own goroutine,
// because reports and heartbeats may wait for that disk.
func (m *monitor) announceStalls(ctx context.Context) {
	for sys.Tick(ctx, stallInterval) {
		if m.stalled() && m.api.System.IsConnected() {
			_ = m.api.System.Publish(stallSubject, []byte(m.reports.name)) // the next announcement replaces a lost one
		}
	}
}

func isLog(cfg *server.StreamConfig) bool {
	_, ok := streams.RoleOf(cfg)
	return ok
}

func sendHeartbeats(s *server.Server) {
	nodes, _ := private.RaftNodes(s)
	for _, node := range nodes {
		if node.State() != server.Leader {
			continue
		}
		if idle, err := private.PostponeHeartbeat(node); idle || err != nil {
			node.SendHeartbeat()
		}
	}
}

// peers returns the state of the brokers that have ever sent a report, by Raft ID.
func (m *monitor) peers(s *server.Server) map[string]peerState {
	peers := map[string]peerState{}
	// Two brokers whose disks have just recovered still count as stalled, and must not take turns deposing each other.
	mayDepose := !m.stalled()
	for _, last := range m.reports.latest() {
		overdue := time.Since(last.at) >= disconnectTimeout
		peers[last.id] = peerState{
			reported: last.at, delay: last.Delay,
			disconnected: overdue && !hasRoute(s, last.Broker),
			stalled:      mayDepose && m.reports.Stalled(last.Broker),
		}
	}
	return peers
}

// allSettled reports whether every other broker has recently reported that it is settled.
func (m *monitor) allSettled(s *server.Server) bool {
	settled := 0
	for _, last := range m.reports.latest() {
		if last.Settled && time.Since(last.at) < silenceTimeout+delayFactor*last.Delay {
			settled++
		}
	}
	return settled >= max(m.brokers-1, s.NumRemotes())
}

func hasRoute(s *server.Server, broker string) bool {
	routes, err := s.Routez(nil)
	return err != nil || slices.ContainsFunc(routes.Routes, func(r *server.RouteInfo) bool { return r.RemoteName == broker })
}
