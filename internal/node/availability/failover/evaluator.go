package failover

import (
	"cmp"
	"slices"
	"sync"
	"time"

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
	regions []geo.Region // those of machine
	own     states.Own
	fault   string // the last result of Health.Fault
	// ordered is set during and after a drain. The region does not reclaim its work until an operator fails it back.
	ordered bool
	// abandoned is when a drain was cancelled. Earlier decisions do not close the logs.
	abandoned time.Time
	// draining is set while this node runs a drain.
	draining bool
	// cancelled is the term of the last drain whose cancellation is in the control log.
	cancelled uint64
}

func newEvaluator(ctrl *Controller, c lease.Clock) *evaluator {
	f := ctrl.Config.Failover
	regions := ctrl.regions()
	return &evaluator{ctrl: ctrl, clock: c, regions: regions, machine: states.New(states.Config{
		Self: ctrl.Config.Region, Regions: regions, Witnesses: ctrl.Config.Witnesses,
		Terms: states.Options{
			SuspectAfter: f.DownAfter * 2 / 3, DownAfter: f.DownAfter, HomeAfter: f.HomeAfter,
			Manual: f.Takeover == configs.TakeoverManual, Stay: f.Failback == configs.FailbackManual,
			Alone: f.OnSilence == configs.SilenceTakeover,
		},
	}, c.Now())}
}

// step applies an event and executes the resulting actions.
func (ev *evaluator) step(e states.Event) {
	ctrl := ev.ctrl
	ev.mu.Lock()
	actions := ev.updateRegions()
	actions = append(actions, ev.machine.Step(ev.clock.Now(), e)...)
	ev.publish()
	ev.mu.Unlock()
	ctrl.updateGate()
	for _, a := range actions {
		switch a := a.(type) {
		case states.Claim:
			ctrl.decider(a.Region).claim(a.Alone)
		case states.Withdraw:
			ctrl.decider(a.Region).withdraw()
		case states.Join:
			go ctrl.join(a.Standing) // it may query the broker
		}
	}
}

// updateRegions passes a change of the regions to the machine. mu must be held.
func (ev *evaluator) updateRegions() []states.Action {
	regions := ev.ctrl.regions()
	if slices.Equal(regions, ev.regions) {
		return nil
	}
	ev.regions = regions
	ev.ctrl.Decisions.retain(regions)
	return ev.machine.Step(ev.clock.Now(), states.RegionsChanged{Regions: regions})
}

// publish copies the machine's table to Decisions. mu must be held.
func (ev *evaluator) publish() {
	table := ev.machine.Table()
	for _, region := range ev.regions {
		ev.ctrl.Decisions.Apply(table[region])
	}
}

// tick advances the machine's time.
func (ev *evaluator) tick() {
	away := ev.ctrl.Drained() || ev.ctrl.Registry.Of(ev.ctrl.Config.Region).Gone
	ev.mu.Lock()
	if !ev.draining && ev.ownDecision().State == states.Up {
		ev.ordered = false // another node may have run the failback
	}
	own := ev.own
	own.Ordered = away || ev.ordered
	own.Fault = cmp.Or(ev.fault, own.Fault)
	ev.mu.Unlock()
	// The goroutines that observe the logs and check for faults may be waiting for the stalled disk themselves.
	if reason := ev.ctrl.Stall.Reason(); reason != "" {
		own.Serves = false
		own.Fault = reason
	}
	ev.step(states.Tick{Own: own})
}

// observe records the local region's state for the next tick.
func (ev *evaluator) observe(own states.Own) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	ev.own = own
}

// setFault records the node's fault for the next tick.
func (ev *evaluator) setFault(fault string) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	ev.fault = fault
}

// query calls fn under the lock. fn must not retain the machine.
func (ev *evaluator) query(fn func(*states.Machine)) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	fn(ev.machine)
}

// beginDrain reports whether a drain may begin. Drains are serialised, including their checks. Otherwise a second drain
// that fails would reopen the logs that the first has closed.
func (ev *evaluator) beginDrain() bool {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	if ev.draining {
		return false
	}
	ev.draining = true
	return true
}

func (ev *evaluator) endDrain() {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	ev.draining = false
}

// interruptedDrain returns the local region's state, and reports whether it is draining although this node runs no
// drain. That is only meaningful on the node that votes, because no other can complete a drain.
func (ev *evaluator) interruptedDrain() (own states.Decision, interrupted bool) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	own = ev.ownDecision()
	return own, own.State == states.Draining && !ev.draining
}

// setCancelled records that the drain of the local region that began with closing was cancelled.
func (ev *evaluator) setCancelled(closing states.Decision) {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	ev.cancelled = closing.Term
}

// isCancelled reports whether a decision about the local region began a drain that was cancelled.
func (ev *evaluator) isCancelled(own states.Decision) bool {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	return own.State == states.Draining && own.Term == ev.cancelled
}

// abandon ends a drain and reopens the local logs, even without a majority. The region then reclaims its work.
func (ev *evaluator) abandon() {
	ev.mu.Lock()
	ev.abandoned = time.Now()
	ev.mu.Unlock()
	ev.setDrained(false)
}

// decided returns the voted state of the local region. Decisions also reflects this node's interpretation: until the
// next tick, a node that did not run the drain treats the region as returning.
func (ev *evaluator) decided() states.Decision {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	return ev.ownDecision()
}

// ownDecision is like decided, but mu must be held.
func (ev *evaluator) ownDecision() states.Decision {
	return ev.machine.Decided().Of(ev.ctrl.Config.Region)
}

func (ev *evaluator) abandonedAt() time.Time {
	ev.mu.Lock()
	defer ev.mu.Unlock()
	return ev.abandoned
}

// setDrained records whether an operator has drained the region, with immediate effect.
func (ev *evaluator) setDrained(away bool) {
	ev.mu.Lock()
	ev.ordered = away
	ev.mu.Unlock()
	ev.tick()
}
