package regions

import (
	"fmt"
	"sync"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/lease/clock"
	"geomq/geo/states"
)

// judge tells the machine of package states what happens, and has carried out what that says.
type judge struct {
	keeper *Keeper
	clock  clock.Clock

	mu      sync.Mutex // guards what follows
	machine *states.Machine
	own     states.Own
	fault   string // the last result of Health.Fault
	// ordered says that a drain is under way here, or was completed: the region does not
	// claim its work until it is ordered home.
	ordered bool
	// abandoned is when a drain was broken off: what was decided before it does not
	// close the logs.
	abandoned time.Time
}

func newJudge(k *Keeper, c clock.Clock) *judge {
	f := k.Config.Failover
	return &judge{keeper: k, clock: c, machine: states.New(states.Config{
		Self: k.Config.Region, Regions: k.Config.Regions, Witnesses: k.Config.Witnesses,
		Terms: states.Terms{
			SuspectAfter: f.DownAfter * 2 / 3, DownAfter: f.DownAfter, HomeAfter: f.HomeAfter,
			Manual: f.Takeover == configs.TakeoverManual, Stay: f.Failback == configs.FailbackManual,
			Alone: f.OnSilence == configs.SilenceTakeover,
		},
	}, c.Now())}
}

// step tells the machine of an event and carries out what it says.
func (j *judge) step(e states.Event) {
	k := j.keeper
	j.mu.Lock()
	actions := j.machine.Step(j.clock.Now(), e)
	j.show()
	j.mu.Unlock()
	k.tellGate()
	for _, a := range actions {
		switch a := a.(type) {
		case states.Claim:
			k.deciders[a.Region].claim(a.Alone)
		case states.Withdraw:
			k.deciders[a.Region].withdraw()
		case states.Join:
			go k.join(a.Standing) // it may ask the broker
		}
	}
}

// show has the node know what the machine does. Needs the lock.
func (j *judge) show() {
	table := j.machine.Table()
	for _, region := range j.keeper.Config.Regions {
		j.keeper.Decisions.Take(table[region])
	}
}

// tick has time pass.
func (j *judge) tick() {
	away := j.keeper.Drained() || j.keeper.Places.Of(j.keeper.Config.Region).Gone
	j.mu.Lock()
	own := j.own
	own.Ordered, own.Fault = away || j.ordered, j.fault
	j.mu.Unlock()
	j.step(states.Tick{Own: own})
}

// see takes note of how the own region is, for the next tick.
func (j *judge) see(own states.Own) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.own = own
}

// setFault records the node's fault for the next tick.
func (j *judge) setFault(fault string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.fault = fault
}

// ask asks the machine, which question must not keep.
func (j *judge) ask(question func(*states.Machine)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	question(j.machine)
}

// heir is the region to hand over to as far as is known here, or nothing while another
// one that is drained is about to yield. The error wraps admin.ErrRefused.
func (j *judge) heir() (next geo.Region, err error) {
	j.ask(func(m *states.Machine) { next, err = m.Heir() })
	if err != nil {
		return "", fmt.Errorf("%w: %w; the logs of %s are opened again", admin.ErrRefused, err, j.keeper.Config.Region)
	}
	return next, nil
}

// abandon opens the own logs again after a drain that did not come to its end, whether
// or not a majority can be asked. The region claims its work by itself then.
func (j *judge) abandon() {
	j.mu.Lock()
	j.abandoned = time.Now()
	j.mu.Unlock()
	j.order(false)
}

// decided is what is decided about the own region. Decisions tells what this node makes of it, too:
// one that did not get the order to drain takes it for one that wants its work back until the next tick.
func (j *judge) decided() (own states.Standing) {
	j.ask(func(m *states.Machine) { own = m.Decided().Of(j.keeper.Config.Region) })
	return own
}

func (j *judge) abandonedAt() time.Time {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.abandoned
}

// order has the machine know at once whether the region stays away by order.
func (j *judge) order(away bool) {
	j.mu.Lock()
	j.ordered = away
	j.mu.Unlock()
	j.tick()
}
