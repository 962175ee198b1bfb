package master

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/lease"
	"geomq/geo/vote"
	"geomq/internal/logs"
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

	yielded time.Time // last attempt to step down; owned by Run
}

var _ logs.Role = (*Member)(nil)

// New returns a Member. It is called before the node's logs are opened.
func New(deps Deps) (*Member, error) {
	s := &shared{Deps: deps}
	own := &ownLogs{shared: s, known: map[geo.CommitLog]*ownLog{}}
	t := &term{shared: s, own: own, changed: make(chan struct{})}
	p := &Member{
		shared: s, term: t, notes: &notes{shared: s, term: t}, roles: &roles{begun: make(chan struct{})},
		claim: &claim{shared: s, own: own, term: t}, ownLogs: own, actions: make(chan vote.Action, 1024),
	}
	var err error
	s.election, err = newElection(electionConfig{
		Self: vote.Party(deps.Config.Node), Target: vote.Target("master/" + deps.Config.Region), Terms: terms(deps.Config),
		File: filepath.Join(deps.Config.Data, "master"), Forgetful: deps.Restored,
		Ask: func(ctx context.Context, to vote.Party, request []byte) ([]byte, error) {
			return deps.Network.Notify(ctx, geo.Region(to), request)
		},
		Do: p.onAction, Shut: func() bool { return p.Permit() != nil }, Log: deps.Log,
	})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// terms returns the region's election settings.
func terms(cfg *configs.Config) electionOptions {
	terms := electionOptions{
		Lease: lease.Terms{Length: leaseLength, Drift: leaseDrift}, Silence: peerTimeout, Patience: claimDelay, Margin: vote.MinMargin,
		Logs: []string{geo.ControlLog(cfg.Region).Stream()},
	}
	for _, name := range cfg.Broker.Nodes {
		terms.Holders = append(terms.Holders, vote.Party(name))
	}
	terms.Voters = slices.Clone(terms.Holders)
	if cfg.Broker.Witness != "" {
		terms.Voters = append(terms.Voters, vote.Party(cfg.Broker.Witness))
	}
	for _, log := range cfg.Logs {
		if slices.Contains(log.Regions, cfg.Region) {
			for _, id := range log.CommitLogs(cfg.Region) {
				terms.Logs = append(terms.Logs, id.Stream())
			}
		}
	}
	return terms
}

// Elect takes part in elections until ctx is cancelled. It must keep running during a handover.
func (p *Member) Elect(ctx context.Context) { p.election.Run(ctx) }

// Vote handles another party's election request.
func (p *Member) Vote(request []byte) (answer []byte) { return p.election.Answer(request) }

// Open marks the node's streams as a slave's copies, and blocks reads of logs without slave_reads. It must be called
// before clients connect.
func (p *Member) Open() error {
	p.Broker.About(p.served)
	return p.withhold(false)
}

// Grown applies a slave's read restrictions to a log's new queues.
func (p *Member) Grown() {
	if !p.isSlave() {
		return // the next role applies them
	}
	if err := p.withhold(false); err != nil {
		p.Log.Error("could not restrict reads on this slave: clients may read logs that only the master should serve", "error", err)
	}
}

// onAction handles urgent actions and queues the rest for Run. The election calls it, so it must not call the election.
func (p *Member) onAction(a vote.Action) {
	switch a := a.(type) {
	case vote.Extend:
		if p.extend(a) {
			return
		}
	case vote.Fence:
		p.shut()
	}
	select {
	case p.actions <- a:
	default:
		p.Log.Error("dropping an election action: the queue is full", "left out", fmt.Sprintf("%T", a))
	}
}

// shut blocks producers, even if this term's lease is still valid.
func (p *Member) shut() {
	p.term.end()
	if err := p.Broker.Shut(p.Configured.Topics()); err != nil {
		p.Log.Error("could not block the topics of a master that has lost its lease; its logs are being fenced", "error", err)
	}
}

// Run performs the node's role until ctx is cancelled. A master then waits for a slave to catch up and resigns. Only
// Run ends roles.
func (p *Member) Run(ctx context.Context) {
	roles := context.WithoutCancel(ctx)
	p.drain()
	p.claim.started = time.Now()
	p.follow(roles)
	defer p.roles.end()
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	seconds := time.NewTicker(time.Second)
	defer seconds.Stop()
	for {
		select {
		case <-ctx.Done():
			p.handOver(roles)
			return
		case a := <-p.actions:
			p.act(roles, a)
		case <-ticker.C:
			p.maybeClaim()
			p.raise()
			p.applyNote()
		case now := <-seconds.C:
			p.sampleThroughput(now)
			p.yield(roles, now)
			p.supersedeNote()
		}
	}
}

// drain discards actions that were queued before Run started.
func (p *Member) drain() {
	for {
		select {
		case <-p.actions:
		default:
			return
		}
	}
}

func (p *Member) act(ctx context.Context, a vote.Action) {
	switch a := a.(type) {
	case vote.Freeze:
		p.roles.end()
		reaches, err := p.fence(ctx)
		if err == nil {
			p.election.Submit(vote.Frozen{Term: a.Term, Reaches: reaches})
		} else if ctx.Err() == nil {
			p.Log.Error("could not determine the ends of the logs; the next master must proceed without this node", "error", err)
		}
		p.follow(ctx)
	case vote.Opening:
		p.roles.end()
		p.lead(ctx, a)
	case vote.Extend: // repeated for each one until the election agrees
		if p.Elected() {
			p.Log.Error("this node holds the lease of a term for which it has not opened the logs: resigning", "term", a.Term.String())
			p.resign()
		}
	case vote.Fence:
		p.Log.Warn("this node is no longer master", "term", a.Term.String(), "why", a.Why)
		p.roles.end()
		if _, err := p.fence(ctx); err != nil && ctx.Err() == nil {
			p.Log.Error("could not fence the logs of a master that has lost its lease; clients are blocked", "error", err)
		}
		p.resign()
		p.follow(ctx)
	case vote.Lost:
		p.Log.Info("another node is master", "term", a.To.String())
		p.resign()
	case vote.Refused:
		p.Log.Error("the claim for master was refused", "why", a.Why)
		p.refuse(a.Why)
	}
}

// resign ends this node's claim. It may claim again later.
func (p *Member) resign() {
	p.claim.end()
	p.term.end()
	p.election.Submit(vote.Withdraw{})
}
