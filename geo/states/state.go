package states

import (
	"fmt"
	"time"

	"geomq/geo"
)

// State is the state of a region.
type State string

// The states of a region.
const (
	Joining   State = "joining"   // new, and still catching up
	Up        State = "up"        // serving
	Suspect   State = "suspect"   // unreachable or impaired, but not declared down
	Down      State = "down"      // declared down by a majority
	Returning State = "returning" // recovered, and catching up
	Draining  State = "draining"  // handing over on an operator's command
	Drained   State = "drained"   // handed over, and safe to stop
)

// States returns all states.
func States() []State { return []State{Joining, Up, Suspect, Down, Returning, Draining, Drained} }

// Away reports whether a region in this state is failed over.
func (s State) Away() bool { return s == Down || s == Drained || s == Returning }

// Decision is the decided state of one region.
type Decision struct {
	Region geo.Region `json:"region"`
	State  State      `json:"state"`
	// Term is the number of the decision, or zero before the first.
	Term uint64 `json:"term,omitempty"`
	// StandIn is the region that processes the messages whose origin is Region. It is Region itself unless that is
	// down, drained or returning.
	StandIn geo.Region `json:"stand_in"`
	// Since is the time of the decision, by the deciding node's clock.
	Since time.Time `json:"since,omitzero"`
	// Reason is a human-readable explanation.
	Reason string `json:"reason,omitempty"`
	// Forced marks a forced failover, after which the region does not fail back automatically.
	Forced bool `json:"forced,omitempty"`
	// Stopped marks a failover without a majority, for which the operator has declared the region stopped.
	Stopped bool `json:"stopped,omitempty"`
	// Impairment is why the region cannot do its work although it answers. It is a current observation, not part of the decision.
	Impairment string `json:"impairment,omitempty"`
}

// After reports whether s replaces t. The higher term wins. Equal terms occur only if operators decided without a
// majority; the tie is broken deterministically.
func (s Decision) After(t Decision) bool {
	if s.Term != t.Term {
		return s.Term > t.Term
	}
	return s.StandIn > t.StandIn
}

// String describes the decision.
func (s Decision) String() string {
	text := fmt.Sprintf("%s is %s", s.Region, s.State)
	if s.StandIn != s.Region {
		text += fmt.Sprintf(", failed over to %s", s.StandIn)
	}
	if s.Reason != "" {
		text += ": " + s.Reason
	}
	return text
}

// Table holds the Decision of each region that has a decision.
type Table map[geo.Region]Decision

// Of returns a region's Decision. A region without a decision is up.
func (t Table) Of(region geo.Region) Decision {
	if s, ok := t[region]; ok {
		return s
	}
	return Decision{Region: region, State: Up, StandIn: region}
}
