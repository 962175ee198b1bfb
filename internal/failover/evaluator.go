package failover

import (
	"fmt"
	"sync"
	"time"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/lease"
	"geomq/geo/states"
)

// evaluator feeds events to the state machine of package states, and executes its actions.
type evaluator struct {
	ctrl  *Controller
	clock lease.Clock

	mu      sync.Mutex // guards the fields below
	machine *states.Machine
	own     states.Own
	fault   string // the last result of Health.Fault
	// ordered is set during and after a drain. The region does not reclaim its work until an operator fails it back.
	ordered bool
	// abandoned is when a drain was cancelled. Earlier decisions do not close the logs.
	abandoned time.Time
}

func newEvaluator(k *Controller, c lease.Clock) *evaluator {
	f := k.Config.Failover
	return &evaluator{ctrl: k, clock: c, machine: states.New(states.Config{
		Self: k.Config.Region, Regions: k.Config.Regions, Witnesses: k.Config.Witnesses,
		Terms: states.Options{
			SuspectAfter: f.DownAfter * 2 / 3, DownAfter: f.DownAfter, HomeAfter: f.HomeAfter,
			Manual: f.Takeover == configs.TakeoverManual, Stay: f.Failback == configs.FailbackManual,
			Alone: f.OnSilence == configs.SilenceTakeover,
		},
	}, c.Now())}
}

// step applies an event and executes the resulting actions.
func (j *evaluator) step(e states.Event) {
	k := j.ctrl
	j.mu.Lock()
	actions := j.machine.Step(j.clock.Now(), e)
	j.publish()
	j.mu.Unlock()
	k.updateGate()
	for _, a := range actions {
		switch a := a.(type) {
		case states.Claim:
			k.deciders[a.Region].claim(a.Alone)
		case states.Withdraw:
			k.deciders[a.Region].withdraw()
		case states.Join:
			go k.join(a.Standing) // it may query the broker
		}
	}
}

// publish copies the machine's table to Decisions. mu must be held.
func (j *evaluator) publish() {
	table := j.machine.Table()
	for _, region := range j.ctrl.Config.Regions {
		j.ctrl.Decisions.Apply(table[region])
	}
}

// tick advances the machine's time.
func (j *evaluator) tick() {
	away := j.ctrl.Drained() || j.ctrl.Places.Of(j.ctrl.Config.Region).Gone
	j.mu.Lock()
	own := j.own
	own.Ordered, own.Fault = away || j.ordered, j.fault
	j.mu.Unlock()
	j.step(states.Tick{Own: own})
}

// observe records the local region's state for the next tick.
func (j *evaluator) observe(own states.Own) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.own = own
}

// setFault records the node's fault for the next tick.
func (j *evaluator) setFault(fault string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.fault = fault
}

// query calls fn under the lock. fn must not retain the machine.
func (j *evaluator) query(fn func(*states.Machine)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	fn(j.machine)
}

// successor returns the failover region according to local state, or "" while another draining region is about to
// yield. The error wraps admin.ErrRefused.
func (j *evaluator) successor() (next geo.Region, err error) {
	j.query(func(m *states.Machine) { next, err = m.DrainTarget() })
	if err != nil {
		return "", fmt.Errorf("%w: %w; the logs of %s are reopened", admin.ErrRefused, err, j.ctrl.Config.Region)
	}
	return next, nil
}

// abandon reopens the local logs after a failed drain, even without a majority. The region then reclaims its work.
func (j *evaluator) abandon() {
	j.mu.Lock()
	j.abandoned = time.Now()
	j.mu.Unlock()
	j.setOrdered(false)
}

// decided returns the voted state of the local region. Decisions also reflects this node's interpretation: until the
// next tick, a node that did not run the drain treats the region as returning.
func (j *evaluator) decided() (own states.Decision) {
	j.query(func(m *states.Machine) { own = m.Decided().Of(j.ctrl.Config.Region) })
	return own
}

func (j *evaluator) abandonedAt() time.Time {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.abandoned
}

// setOrdered records whether an operator has drained the region, with immediate effect.
func (j *evaluator) setOrdered(away bool) {
	j.mu.Lock()
	j.ordered = away
	j.mu.Unlock()
	j.tick()
}
