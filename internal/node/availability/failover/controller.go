package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/lease"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
	"geomq/mirror"
)

const (
	// heartbeatInterval is the interval at which this region sends its view to others.
	heartbeatInterval = 500 * time.Millisecond
	// tickInterval is the interval between ticks of the state machine.
	tickInterval = 250 * time.Millisecond
	// observeInterval is the interval between checks of the local logs and links.
	observeInterval = time.Second
	// upToDate is the lag up to which a replica counts as caught up.
	upToDate = 2 * time.Second
)

// Deps are the dependencies of a Controller.
type Deps struct {
	*service.Shared
	Settings     Settings
	Workers      Workers
	Nodes        logs.Gossip
	Readiness    logs.Readiness
	Restart      Restarter
	Decisions    *Decisions
	Registry     *Registry
	Clients      *gateway.Clients
	Availability Availability
	Answers      Answers
}

// Answers is told when another region has answered a request, after the decisions in that answer were applied.
type Answers interface {
	Answered(region geo.Region, asked time.Time)
}

// Availability knows which logs each region refuses. Heartbeats pass the result of Refused to the other regions' Observe.
type Availability interface {
	Refused() []geo.LogName
	Observe(geo.Region, []geo.LogName)
	// Regression names a log that a region refuses although the local one does not, or returns "".
	Regression(geo.Region) string
}

// Settings provides the node's running configuration.
type Settings interface {
	logs.Settings
	// Running returns it without the membership changes.
	Running() *configs.Config
	// ApplyMembership updates it after other membership changes were put in force.
	ApplyMembership()
	// InEffect reports whether the node has started and stopped its logs accordingly.
	InEffect() bool
}

// Workers provides the node's running logs.
type Workers interface {
	logs.Set
	// Former reports whether a queue was removed from its log's layout.
	Former(*logs.Log) bool
	// Problem returns why a log is not open or is stalled, or "".
	Problem(geo.CommitLog) string
	// LinkPaused reports whether an operator has paused a log's link.
	LinkPaused(*logs.Log) bool
}

// Restarter restarts the node.
type Restarter interface {
	Request()
	Requested() bool
}

// Controller takes part in decisions about regions on behalf of a node.
type Controller struct {
	Deps
	evaluator *evaluator
	records   *records
	voter     *voter
	stalls    stallRecorder
	health    healthCheck
	closed    closedLogs // owned by observe

	contacted     chan struct{} // closed when the membership changes and decisions of another region have been applied
	markContacted func()        // closes contacted

	mu       sync.Mutex // guards the fields below
	deciders map[geo.Region]*decider
	read     map[geo.Region]geo.Offset // how far each region's control log has been read
}

// New returns a Controller. It is called before the node's logs are opened.
func New(deps Deps) *Controller {
	ctrl := &Controller{Deps: deps, deciders: map[geo.Region]*decider{}, read: map[geo.Region]geo.Offset{}}
	ctrl.contacted = make(chan struct{})
	ctrl.markContacted = sync.OnceFunc(func() { close(ctrl.contacted) })
	ctrl.stalls.ctrl = ctrl
	ctrl.health.Shared = deps.Shared
	boot := lease.BootClock()
	ctrl.evaluator = newEvaluator(ctrl, boot)
	ctrl.evaluator.publish() // otherwise all regions count as up until the first tick
	ctrl.records = &records{ctrl: ctrl, read: map[vote.Target]geo.Offset{}}
	ctrl.voter = newVoter(vote.PeerID(ctrl.Config.Region), ctrl.records, boot, ctrl.Log)
	return ctrl
}

// regions returns the current regions, and sites the regions and witnesses.
func (c *Controller) regions() []geo.Region { return c.Settings.Current().Regions }
func (c *Controller) sites() []geo.Region   { return c.Settings.Current().Sites() }

// decidedRegions returns the regions about which this node votes. The voters for a removed region are kept up to date
// too, because it may be added again after all its earlier voters are gone.
func (c *Controller) decidedRegions() []geo.Region {
	regions := append(c.Registry.Gone(), c.regions()...)
	slices.Sort(regions)
	return slices.Compact(regions)
}

// decider returns the decider for a region.
func (c *Controller) decider(region geo.Region) *decider {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.deciders[region] == nil {
		c.deciders[region] = &decider{ctrl: c, region: region, target: vote.Target("region/" + region)}
	}
	return c.deciders[region]
}

// Run evaluates regions, votes, and applies membership changes until ctx is cancelled.
func (c *Controller) Run(ctx context.Context) {
	c.evaluator.setFault(c.health.fault())
	c.evaluator.tick() // the first message must not report a node with a fault as working
	defer c.records.sending.Wait()
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { sys.Supervise(ctx, c.otherSites, c.heartbeat) })
	group.Go(func() { c.vote(ctx) })
	group.Go(func() { c.followMembership(ctx) })
	group.Go(func() { c.takeOverAbsent(ctx) })
	group.Go(func() {
		for ; ctx.Err() == nil; sys.Tick(ctx, observeInterval) {
			c.observe()
		}
	})
	group.Go(func() { // not part of observe, which waits for brokers that may be down
		for sys.Tick(ctx, tickInterval) {
			c.evaluator.setFault(c.health.fault())
		}
	})
	for sys.Tick(ctx, tickInterval) {
		c.evaluator.tick()
	}
}

// otherSites returns the other regions and witnesses, and a channel that is closed when they may have changed.
func (c *Controller) otherSites() ([]geo.Region, <-chan struct{}) {
	now, changed := c.Settings.Now()
	return slices.DeleteFunc(now.Sites(), func(r geo.Region) bool { return r == c.Config.Region }), changed
}

// vote takes part in all decisions about regions while this node represents its region.
func (c *Controller) vote(ctx context.Context) {
	for ctx.Err() == nil {
		if !c.leads(ctx) {
			sys.Tick(ctx, time.Second)
			continue
		}
		voting, leave := context.WithCancel(ctx)
		c.records.onOverrun(leave)
		deciders := sys.NewSupervisor(voting, func(ctx context.Context, region geo.Region) { c.decider(region).run(ctx) })
		for leads := true; leads; {
			for _, region := range c.decidedRegions() {
				deciders.Start(region)
				c.decider(region).changeVoters()
			}
			c.cancelInterruptedDrain()
			_, changed := c.Settings.Now()
			select {
			case <-changed:
			case <-time.After(time.Second):
			case <-voting.Done():
			}
			leads = voting.Err() == nil && (c.Role.Alone() || c.leads(ctx))
		}
		leave()
		deciders.Wait()
	}
}

// observe samples the local region's state, and treats link activity as heartbeats.
func (c *Controller) observe() {
	own := states.Own{Serves: c.Readiness.Unready() == nil, Placement: c.Settings.Current().Placement()}
	// A closed log is a fault only until the region has failed over. From then on Serves delays the failback, and the
	// region keeps its vote, which matters during a recovery that takes hours.
	closed := c.closed.fault(own.Serves, c.Workers.Logs())
	if closed != "" && c.evaluator.decided().State == states.Up {
		own.Fault = closed
	}
	late := map[geo.Region]bool{} // origins whose replicas lag without being paused
	lastSeen := map[geo.Region]time.Time{}
	for _, log := range c.Workers.Logs() {
		if log.Link == nil || log.NoOrigin() || !log.Leads.Load() {
			continue
		}
		s := log.Link.BriefStatus()
		if s.State == mirror.StateStreaming && s.HeadAt.After(lastSeen[s.From]) {
			lastSeen[s.From] = s.HeadAt
		}
		if caughtUp(s) || log.Denied() {
			continue
		}
		if !slices.Contains(own.Behind, log.ID.Origin) {
			own.Behind = append(own.Behind, log.ID.Origin)
		}
		if !c.Workers.LinkPaused(log) {
			late[log.ID.Origin] = true
		}
	}
	for from, at := range lastSeen {
		c.evaluator.step(states.Seen{From: from, Ago: time.Since(at)})
	}
	own.Paused = slices.DeleteFunc(slices.Clone(own.Behind), func(r geo.Region) bool { return late[r] })
	if own.Serves && len(own.Behind) == 0 && !slices.ContainsFunc(c.Workers.Logs(), isClosedOrigin) {
		if err := c.DataDir.Marker.MarkCaughtUp(); err != nil {
			c.Log.Warn("could not record that the region has caught up", "error", err)
		}
	}
	c.evaluator.observe(own)
}

// caughtUp reports whether a replica lags by less than upToDate.
func caughtUp(s mirror.LinkStatus) bool {
	return s.State == mirror.StateStreaming && s.Fresh && (s.Behind.IsZero() || time.Since(s.Behind) < upToDate)
}

// leads reports whether this node represents its region.
func (c *Controller) leads(ctx context.Context) bool {
	own := geo.ControlLog(c.Config.Region)
	for _, log := range c.Workers.Logs() {
		if log.ID == own {
			return log.Opened() && c.Role.Writes(ctx, log)
		}
	}
	return false
}

// checkVoter returns an error unless this node votes for its region.
func (c *Controller) checkVoter(ctx context.Context) error {
	switch {
	case c.leads(ctx):
		return nil
	case c.Role.SharesStreams():
		return fmt.Errorf("%w: this node does not lead the control log of its region", api.ErrElsewhere)
	}
	if err := c.Role.CheckLeader(); err != nil {
		return err
	}
	return fmt.Errorf("%w: the control log of %s is not open yet", api.ErrRefused, c.Config.Region)
}

// votersSettled reports whether all deciders on this node have the desired voters. It is false until the node votes, a
// second or two after startup.
func (c *Controller) votersSettled() bool {
	for _, region := range c.decidedRegions() {
		if !c.decider(region).settled() {
			return false
		}
	}
	return true
}

// Witnesses returns this region's view of the witnesses.
func (c *Controller) Witnesses() (all []api.Witness) {
	c.evaluator.query(func(m *states.Machine) {
		for _, w := range c.Config.Witnesses {
			all = append(all, api.Witness{Name: w, SilentSeconds: m.Silence(w).Seconds()})
		}
	})
	return all
}

// Silent returns the other voters that do not answer or are impaired. Features do not wait for them, but they may be running.
func (c *Controller) Silent() (silent []geo.Region) {
	c.evaluator.query(func(m *states.Machine) { silent = m.Silent() })
	return silent
}

// Successor returns the region that would take over for a region now, or "" if none is serving.
func (c *Controller) Successor(region geo.Region) (next geo.Region) {
	c.evaluator.query(func(m *states.Machine) { next, _ = m.Successor(region) })
	return next
}

// Drained reports whether the local region is draining or drained. A restart of the region ends a drain, but a restart of
// only some of its nodes does not.
func (c *Controller) Drained() bool {
	s := c.evaluator.decided()
	if s.State != states.Draining && s.State != states.Drained {
		return false
	}
	if c.evaluator.isCancelled(s) {
		return false
	}
	return s.Since.After(c.evaluator.abandonedAt()) && s.Since.After(c.regionStarted())
}

// regionStarted returns when the oldest running node of the local region started.
func (c *Controller) regionStarted() time.Time {
	started := c.Started
	for _, node := range c.Nodes.Region(c.Config.Region) {
		if node.Started.Before(started) {
			started = node.Started
		}
	}
	return started
}

// removed returns an explanation if the local region was removed from the deployment, or "".
func (c *Controller) removed() string {
	if !c.Registry.Of(c.Config.Region).Gone {
		return ""
	}
	return fmt.Sprintf("%s is no longer part of the deployment: stop its node, or add it again: geomq region add %s", c.Config.Region, c.Config.Region)
}

// updateGate blocks producers while the region is drained or removed.
func (c *Controller) updateGate() {
	why := ""
	if own := c.Config.Region; c.Drained() && !c.awaitsClients() {
		why = fmt.Sprintf("%s is %s: publish in another region; `geomq failback %s` opens it again", own, c.evaluator.decided().State, own)
	}
	c.Gate.Close(logs.GateDrained, why)
	c.Gate.Close(logs.GateRemoved, c.removed())
}

// awaitsClients reports whether a region that is being drained keeps its logs open, because gateways have not moved their
// clients yet. Those clients' publishes would fail otherwise.
func (c *Controller) awaitsClients() bool {
	s := c.evaluator.decided()
	closed := c.Gate.For(logs.GateDrained) != ""
	return s.State == states.Draining && !closed && c.Clients.InRegion() > 0 && time.Since(s.Since) < gateway.MoveTimeout
}

// States is Decisions.Now for features that take work from a region without a handover. A region whose absence is unconfirmed (see
// states.Machine.Unconfirmed) is reported as returning. The channel does not signal a confirmation, so callers also poll.
func (c *Controller) States() (table states.Table, changed <-chan struct{}) {
	c.evaluator.query(func(m *states.Machine) {
		m.Advance(c.evaluator.clock.Now()) // after a stall, the caller may run before the next tick
		table, changed = c.Decisions.Now()
		for region, s := range table {
			if m.Unconfirmed(region) {
				s.State = states.Returning
				table = maps.Clone(table)
				table[region] = s
			}
		}
	})
	return table, changed
}
