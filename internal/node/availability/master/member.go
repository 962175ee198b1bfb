package master

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/lease"
	"geomq/geo/vote"
	"geomq/internal/node/service/logs"
)

// Election timing. A master needs a majority within each lease, and other nodes claim soon after it expires. A failover
// blocks producers for about two leases.
const (
	leaseLength = 2 * time.Second
	leaseDrift  = 0.01
	peerTimeout = time.Second
	claimDelay  = time.Second
	// tickInterval is the interval at which a node checks for a missing master.
	tickInterval = 100 * time.Millisecond
)

// Member is a node in a region that elects its master. It is either the master or a slave.
//
// The election reports decisions at any time. Producers are blocked immediately. Everything else happens in Run, which
// ends one role before it starts the next.
type Member struct {
	*shared
	*term
	*notes
	*roles
	*claim
	*ownLogs
	actions chan vote.Action
	vacancy vacancy

	yielded  time.Time // last attempt to step down; owned by Run
	omission omission  // owned by Run
}

var _ logs.Role = (*Member)(nil)

// New returns a Member. It is called before the node's logs are opened.
func New(deps Deps) (*Member, error) {
	s := &shared{Deps: deps}
	own := &ownLogs{shared: s, known: map[geo.CommitLog]*ownLog{}}
	t := &term{shared: s, own: own, changed: make(chan struct{})}
	p := &Member{
		shared: s, term: t, notes: &notes{shared: s, term: t}, roles: &roles{},
		claim: &claim{shared: s, own: own, term: t}, ownLogs: own, actions: make(chan vote.Action, 1024),
	}
	var err error
	s.election, err = newElection(electionConfig{
		Self: vote.PeerID(deps.Config.Node), Target: vote.Target("master/" + deps.Config.Region), Options: optionsOf(deps.Config),
		File: filepath.Join(deps.Config.Data, "master"), Restored: deps.DataDir.Marker.Previous().Restored,
		Ask: func(ctx context.Context, to vote.PeerID, request []byte) ([]byte, error) {
			return deps.Network.Notify(ctx, geo.Region(to), request)
		},
		Do: p.onAction, Blocked: func() bool { return p.Permit() != nil }, Log: deps.Log,
	})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// optionsOf returns the region's election settings.
func optionsOf(cfg *configs.Config) electionOptions {
	options := electionOptions{
		Lease: lease.Options{Length: leaseLength, Drift: leaseDrift}, Silence: peerTimeout, Timeout: claimDelay, Margin: vote.MinMargin,
		Logs: []string{geo.ControlLog(cfg.Region).Stream()},
	}
	for _, name := range cfg.Broker.Nodes {
		options.Holders = append(options.Holders, vote.PeerID(name))
	}
	options.Voters = slices.Clone(options.Holders)
	if cfg.Broker.Witness != "" {
		options.Voters = append(options.Voters, vote.PeerID(cfg.Broker.Witness))
	}
	for _, log := range cfg.Logs {
		if slices.Contains(log.Regions, cfg.Region) {
			for _, id := range log.CommitLogs(cfg.Region) {
				options.Logs = append(options.Logs, id.Stream())
			}
		}
	}
	options.large = slotsOf(cfg) > vote.LegacyMaxLogs
	return options
}

// slotsOf returns the number of positions that the voters store for a configuration.
func slotsOf(cfg *configs.Config) int {
	logs, notes := 1, 0 // the control log
	for _, log := range slices.Concat(cfg.Logs, cfg.DelayedLogs()) {
		if !slices.Contains(log.Regions, cfg.Region) {
			continue
		}
		logs += max(log.Queues, 1)
		if log.Spread().Several() || cfg.DoubleWrites(&log) {
			notes = 1
		}
	}
	return logs + notes
}

// Elect takes part in elections until ctx is cancelled. It must keep running during a handover.
func (m *Member) Elect(ctx context.Context) {
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { m.resignWhileStalled(ctx) })
	m.election.Run(ctx)
}

// Vote handles another party's election request.
func (m *Member) Vote(request []byte) (answer []byte) { return m.election.Answer(request) }

// Open marks the node's streams as a slave's copies, and blocks reads of logs without slave_reads. It must be called
// before clients connect.
func (m *Member) Open() error {
	m.Broker.Infos().SetMetadataFunc(m.served)
	return m.withhold(false)
}

// QueuesAdded applies a slave's read restrictions to a log's new queues.
func (m *Member) QueuesAdded() {
	if !m.isSlave() {
		return // the next role applies them
	}
	if err := m.withhold(false); err != nil {
		m.Log.Error("could not restrict reads on this slave: clients may read logs that only the master should serve", "error", err)
	}
}

// onAction handles urgent actions and queues the rest for Run. The election calls it, so it must not call the election.
func (m *Member) onAction(a vote.Action) {
	switch a := a.(type) {
	case vote.Extend:
		if m.extend(a) {
			return
		}
	case vote.Fence:
		m.blocked()
		m.Broker.SetDeposed(true)
		m.roles.cancelMaster() // Run may be waiting for the disk, and other regions must stop reading from this node
	}
	select {
	case m.actions <- a:
	default:
		m.Log.Error("dropping an election action: the queue is full", "left out", fmt.Sprintf("%T", a))
	}
}

// blocked blocks producers, even if this term's lease is still valid.
func (m *Member) blocked() {
	m.term.end()
	if err := m.Broker.Block(m.Configured.Topics()); err != nil {
		m.Log.Error("could not block the topics of a master that has lost its lease; its logs are being fenced", "error", err)
	}
}

// Run performs the node's role until ctx is cancelled. A master then waits for a slave to catch up and resigns. Only
// Run ends roles.
func (m *Member) Run(ctx context.Context) {
	roles := context.WithoutCancel(ctx)
	m.drain()
	m.claim.started = time.Now()
	m.follow(roles)
	defer m.roles.end()
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	seconds := time.NewTicker(time.Second)
	defer seconds.Stop()
	for {
		select {
		case <-ctx.Done():
			m.election.Announce(standby{}) // so that its master need not wait for a timeout
			m.handOver(roles)
			return
		case a := <-m.actions:
			m.act(roles, a)
		case <-ticker.C:
			m.maybeClaim()
			m.raise()
			m.applyNote()
			m.announceStandby()
		case now := <-seconds.C:
			m.sampleThroughput(now)
			m.yield(roles, now)
			m.deferToMoreLogs(roles, now)
			m.supersedeNote()
		}
	}
}

// drain discards actions that were queued before Run started.
func (m *Member) drain() {
	for {
		select {
		case <-m.actions:
		default:
			return
		}
	}
}

func (m *Member) act(ctx context.Context, a vote.Action) {
	switch a := a.(type) {
	case vote.Freeze:
		m.roles.end()
		reaches, err := m.fence(ctx)
		if err == nil {
			m.election.Submit(vote.Frozen{Term: a.Term, Positions: reaches})
		} else if ctx.Err() == nil {
			m.Log.Error("could not determine the ends of the logs; the next master must proceed without this node", "error", err)
		}
		m.follow(ctx)
	case vote.Opening:
		m.roles.end()
		m.lead(ctx, a)
	case vote.Extend: // repeated for each one until the election agrees
		if m.Elected() {
			m.Log.Error("this node holds the lease of a term for which it has not opened the logs: resigning", "term", a.Term.String())
			m.resign()
		}
	case vote.Fence:
		m.Log.Warn("this node is no longer master", "term", a.Term.String(), "why", a.Why)
		m.roles.end()
		if _, err := m.fence(ctx); err != nil && ctx.Err() == nil {
			m.Log.Error("could not fence the logs of a master that has lost its lease; clients are blocked", "error", err)
		}
		m.resign()
		m.follow(ctx)
	case vote.Lost:
		m.Log.Info("another node is master", "term", a.To.String())
		m.resign()
	case vote.Refused:
		m.Log.Error("the claim for master was refused", "why", a.Why)
		m.refuse(a.Why)
	}
}

// resign ends this node's claim. It may claim again later.
func (m *Member) resign() {
	m.claim.end()
	m.term.end()
	m.election.Submit(vote.Withdraw{})
}
