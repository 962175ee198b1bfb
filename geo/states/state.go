package states

import (
	"fmt"
	"time"

	"geomq/geo"
)

// State is what a region is taken for.
type State string

// The states of a region.
const (
	Joining   State = "joining"   // is new, and has yet to catch up
	Up        State = "up"        // serves
	Suspect   State = "suspect"   // is silent or impaired; nothing is decided yet
	Down      State = "down"      // a majority has given it up
	Returning State = "returning" // is back, and catches up
	Draining  State = "draining"  // hands its work over, as ordered
	Drained   State = "drained"   // has handed it over, and may be stopped
)

// States are all of them.
func States() []State { return []State{Joining, Up, Suspect, Down, Returning, Draining, Drained} }

// Away tells whether another region does the work of one in this state.
func (s State) Away() bool { return s == Down || s == Drained || s == Returning }

// Standing is what is decided about one region.
type Standing struct {
	Region geo.Region `json:"region"`
	State  State      `json:"state"`
	// Term is the number of the decision; zero before there was one.
	Term uint64 `json:"term,omitempty"`
	// StandIn is the region that works on the entries whose origin is Region:
	// Region itself unless it is down, drained, or coming back.
	StandIn geo.Region `json:"stand_in"`
	// Since is when the decision was made, on the clock of who made it.
	Since time.Time `json:"since,omitzero"`
	// Reason tells a person why.
	Reason string `json:"reason,omitempty"`
	// Forced marks a forced failover, after which the region does not fail back automatically.
	Forced bool `json:"forced,omitempty"`
	// Stopped marks a failover without a majority, for which the operator has declared the region stopped.
	Stopped bool `json:"stopped,omitempty"`
	// Impairment is why the region cannot do its work although it answers. It is a current observation, not part of the decision.
	Impairment string `json:"impairment,omitempty"`
}

// After tells whether s replaces t: the higher term does. Two decisions of one term
// can be only where people decided without a majority; all choose the same one then.
func (s Standing) After(t Standing) bool {
	if s.Term != t.Term {
		return s.Term > t.Term
	}
	return s.StandIn > t.StandIn
}

// String tells a person what is decided.
func (s Standing) String() string {
	text := fmt.Sprintf("%s is %s", s.Region, s.State)
	if s.StandIn != s.Region {
		text += fmt.Sprintf(", %s stands in for it", s.StandIn)
	}
	if s.Reason != "" {
		text += ": " + s.Reason
	}
	return text
}

// Table holds the Standing of regions about which something is decided.
type Table map[geo.Region]Standing

// Of returns what is decided about region: that it is up and does its own work,
// where nothing is.
func (t Table) Of(region geo.Region) Standing {
	if s, ok := t[region]; ok {
		return s
	}
	return Standing{Region: region, State: Up, StandIn: region}
}
