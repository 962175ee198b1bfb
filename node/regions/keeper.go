package regions

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/dedupe/ledger"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/gossip"
	"geomq/geo/lease/clock"
	"geomq/geo/sleep"
	"geomq/geo/states"
	"geomq/geo/vote"
	"geomq/mirror"
	"geomq/node/gate"
	"geomq/node/lead"
	"geomq/node/logs"
	"geomq/node/marks"
	"geomq/node/regions/places"
	"geomq/node/regions/votes"
	"geomq/node/space"
)

const (
	// sightEvery is how often others are told what this region sees of them.
	sightEvery = 500 * time.Millisecond
	// judgeEvery is how often time passes for the machine that judges regions.
	judgeEvery = 250 * time.Millisecond
	// lookEvery is how often the own logs and links are looked at for it.
	lookEvery = time.Second
	// upToDate is how old an entry may be that a replica lacks and that still counts
	// as just being on its way.
	upToDate = 2 * time.Second
)

// Deps are what a Keeper needs of its node.
type Deps struct {
	Config    *configs.Config
	Now       func() *configs.Config // Config, as it has changed since the start
	Started   time.Time              // of the node
	Decisions *Decisions
	Places    *places.Register
	Gate      *gate.Gate
	Disk      *space.Space
	Mark      *marks.Mark
	Lead      lead.Lead
	Records   Records
	Network   Network
	Work      Work
	Health    Health
	Log       *slog.Logger

	// Logs are all that the node has, control logs too. Former tells of one that producers don't
	// write any more, since the log is spread over other queues.
	Logs   func() []*logs.Log
	Former func(*logs.Log) bool
	// Named is what the configuration says of a log, if it names it.
	Named func(geo.LogName) (log configs.Log, named bool)
	// Record writes into the region's control log.
	Record func(control.Record) (written <-chan struct{})
	// Nodes are those of all regions that gossip sees, and Address is where it is reached here.
	Nodes   func() []gossip.Node
	Address func() string
	// Status is what a node of another region tells of itself.
	Status func(context.Context, geo.Region) (admin.Status, error)
	// Unready says which of the node's own logs are not open, or nothing.
	Unready func() error
	// Problem says why a log could not be opened or does not go on, or nothing, and Counted how
	// much of each log the ledger has.
	Problem func(*logs.Log) string
	Counted func() map[geo.CommitLog]ledger.Sum
	// Paused tells whether an order has the link of another region's log rest.
	Paused func(*logs.Log) bool
	// BeginAnew has the node end, and begin with the configuration that orders have made. Ending
	// tells whether it is about to.
	BeginAnew func()
	Ending    func() bool
}

// Health checks whether the region can work.
type Health interface {
	// Fault returns why this node cannot confirm that its region is able to work, or "". It is called from one goroutine.
	Fault() string
}

// Records is the region's control log, for what must not be lost.
type Records interface {
	// Insist writes a record behind all that came before it, unless permit says no to what stands
	// under its key.
	Insist(r control.Record, permit func(last control.Record, at geo.Offset) bool) (written <-chan struct{})
	Last(key string) (r control.Record, known bool)
	All(control.Kind) []control.Record
	End() geo.Offset
}

// Network reaches nodes of other regions.
type Network interface {
	mirror.Asker
	// Tell brings a message to a region and returns the answer.
	Tell(ctx context.Context, to geo.Region, text []byte) (answer []byte, err error)
}

// Work is what a drained region hands over to other regions.
type Work interface {
	HandOver(context.Context) error
}

// Keeper is a node's part in what is decided about regions.
type Keeper struct {
	Deps
	judge    *judge
	deciders map[geo.Region]*decider
	records  *records
	voter    *votes.Voter

	draining sync.Mutex // held while an order drains the own region

	mu   sync.Mutex                // guards read
	read map[geo.Region]geo.Offset // how far the decisions in each region's control log are known here
}

// New is the Keeper of a node whose logs are not open yet.
func New(deps Deps) *Keeper {
	k := &Keeper{Deps: deps, deciders: map[geo.Region]*decider{}, read: map[geo.Region]geo.Offset{}}
	boot := clock.Boot()
	k.judge = newJudge(k, boot)
	k.judge.show() // else all regions count as up until the first tick
	k.records = &records{keeper: k, read: map[vote.Target]geo.Offset{}}
	k.voter = votes.New(vote.Party(k.Config.Region), k.records, boot, k.Log)
	// Who votes on a region that was taken out changes along: it may be added again when
	// none of those are left who voted before.
	for _, region := range append(k.Places.Gone(), k.Config.Regions...) {
		k.deciders[region] = &decider{keeper: k, region: region, target: vote.Target("region/" + region)}
	}
	return k
}

// Orders are those that this node carries out.
func (k *Keeper) Orders() *Orders { return &Orders{k} }

// Run judges regions, votes, and follows orders about them until ctx ends.
func (k *Keeper) Run(ctx context.Context) {
	k.judge.setFault(k.Health.Fault())
	k.judge.tick() // the first message must not report a node with a fault as working
	defer k.records.sending.Wait()
	var group sync.WaitGroup
	defer group.Wait()
	for _, region := range k.Config.Parties() {
		if region != k.Config.Region {
			group.Go(func() { k.talk(ctx, region) })
		}
	}
	group.Go(func() { k.vote(ctx) })
	group.Go(func() { k.followPlaces(ctx) })
	group.Go(func() {
		for ; ctx.Err() == nil; sleep.For(ctx, lookEvery) {
			k.look()
		}
	})
	group.Go(func() { // not part of look, which waits for brokers that may be down
		for sleep.For(ctx, judgeEvery) {
			k.judge.setFault(k.Health.Fault())
		}
	})
	for sleep.For(ctx, judgeEvery) {
		k.judge.tick()
	}
}

// vote takes part in all decisions about regions while this node speaks for its own.
func (k *Keeper) vote(ctx context.Context) {
	for ctx.Err() == nil {
		if !k.leads(ctx) {
			sleep.For(ctx, time.Second)
			continue
		}
		voting, leave := context.WithCancel(ctx)
		k.records.onOverrun(leave)
		var group sync.WaitGroup
		for _, d := range k.deciders {
			group.Go(func() { d.run(voting) })
		}
		for sleep.For(voting, time.Second) && (!k.Config.Broker.Clustered() && !k.Config.Broker.Elects() || k.leads(ctx)) {
			for _, d := range k.deciders {
				d.changeVoters()
			}
		}
		leave()
		group.Wait()
	}
}

// look sees how the own region is, and which links bring signs of life.
func (k *Keeper) look() {
	own := states.Own{Serves: k.Unready() == nil}
	late := map[geo.Region]bool{} // of which something is missing that no order holds back
	heard := map[geo.Region]time.Time{}
	for _, log := range k.Logs() {
		if log.Link == nil || !log.Leads.Load() {
			continue
		}
		s := log.Link.Status()
		if s.State == mirror.StateStreaming && s.HeadAt.After(heard[s.From]) {
			heard[s.From] = s.HeadAt
		}
		if caughtUp(s) || log.Denied() {
			continue
		}
		if !slices.Contains(own.Behind, log.ID.Origin) {
			own.Behind = append(own.Behind, log.ID.Origin)
		}
		if !k.Paused(log) {
			late[log.ID.Origin] = true
		}
	}
	for from, at := range heard {
		k.judge.step(states.Heard{From: from, Ago: time.Since(at)})
	}
	own.Paused = slices.DeleteFunc(slices.Clone(own.Behind), func(r geo.Region) bool { return late[r] })
	if own.Serves && len(own.Behind) == 0 {
		if err := k.Mark.Fill(); err != nil {
			k.Log.Warn("could not write down that the region has everything", "error", err)
		}
	}
	k.judge.see(own)
}

// caughtUp tells whether a replica has all that its origin had a moment ago.
func caughtUp(s mirror.LinkStatus) bool {
	return s.State == mirror.StateStreaming && s.Fresh && (s.Behind.IsZero() || time.Since(s.Behind) < upToDate)
}

// leads tells whether this node speaks for its region.
func (k *Keeper) leads(ctx context.Context) bool {
	own := geo.ControlLog(k.Config.Region)
	for _, log := range k.Logs() {
		if log.ID == own {
			return log.Opened() && k.Lead.Writes(ctx, log)
		}
	}
	return false
}

// speaks tells whether this node votes for its region. The error says who does.
func (k *Keeper) speaks(ctx context.Context) error {
	switch {
	case k.leads(ctx):
		return nil
	case k.Config.Broker.Clustered():
		return fmt.Errorf("%w: this node does not lead the control log of its region", admin.ErrElsewhere)
	}
	if err := k.Lead.Elsewhere(); err != nil {
		return err
	}
	return fmt.Errorf("%w: the control log of %s is not open yet", admin.ErrRefused, k.Config.Region)
}

// votersSettled tells whether all decisions are made by those who vote from now on, as far
// as this node takes part in them. It doesn't know before it votes, which may be a second or
// two after its start, unless another node votes for its region.
func (k *Keeper) votersSettled(ctx context.Context) bool {
	elsewhere := errors.Is(k.speaks(ctx), admin.ErrElsewhere)
	for _, d := range k.deciders {
		if settled, votes := d.settled(); !settled && (votes || !elsewhere) {
			return false
		}
	}
	return true
}

// Witnesses are how this region sees them.
func (k *Keeper) Witnesses() (all []admin.Witness) {
	k.judge.ask(func(m *states.Machine) {
		for _, w := range k.Config.Witnesses {
			all = append(all, admin.Witness{Name: w, SilentSeconds: m.Silence(w).Seconds()})
		}
	})
	return all
}

// Silent returns the other voters that do not answer or are impaired. Jobs do not wait for them, but they may be running.
func (k *Keeper) Silent() (silent []geo.Region) {
	k.judge.ask(func(m *states.Machine) { silent = m.Silent() })
	return silent
}

// Drained tells whether the region has been told to hand its work over since this
// node began. What was drained before is back.
func (k *Keeper) Drained() bool {
	s, since := k.judge.decided(), k.Started
	if abandoned := k.judge.abandonedAt(); abandoned.After(since) {
		since = abandoned
	}
	return (s.State == states.Draining || s.State == states.Drained) && s.Since.After(since)
}

// removed says that the own region was taken out of the deployment, or nothing.
func (k *Keeper) removed() string {
	if !k.Places.Of(k.Config.Region).Gone {
		return ""
	}
	return fmt.Sprintf("%s is no part of the deployment any more: stop its node, or take it in again: geomq region add %s", k.Config.Region, k.Config.Region)
}

// tellGate keeps producers out while the region's work is elsewhere, or it is no part of the
// deployment.
func (k *Keeper) tellGate() {
	why := ""
	if own := k.Config.Region; k.Drained() {
		why = fmt.Sprintf("%s is %s: publish in another region; `geomq failback %s` opens it again", own, k.judge.decided().State, own)
	}
	k.Gate.Close(gate.Drained, why)
	k.Gate.Close(gate.Removed, k.removed())
}

// Standings is Decisions.Now for jobs that take work from a region without a handover. A region whose absence is unconfirmed (see
// states.Machine.Unconfirmed) is reported as returning. The channel does not signal a confirmation, so callers also poll.
func (k *Keeper) Standings() (table states.Table, changed <-chan struct{}) {
	k.judge.ask(func(m *states.Machine) {
		m.Advance(k.judge.clock.Now()) // after a stall, the caller may run before the next tick
		table, changed = k.Decisions.Now()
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
