package states

import (
	"time"

	"geomq/geo"
)

// Event is an input to a Machine.
type Event interface{ event() }

type (
	// Seen reports that a region or witness was last seen directly, Ago before now.
	Seen struct {
		From geo.Region
		Ago  time.Duration
	}
	// Reported is another voter's report. It also shows that the voter is alive.
	Reported struct {
		From  geo.Region
		Sight HealthReport
	}
	// Decided is a decision read from any control log, including the local one.
	Decided struct{ Standing Decision }
	// Ended reports that a Claim has ended: it won, lost, or was no longer needed.
	Ended struct{ Region geo.Region }
	// Tick reports the local region's health. It must be sent at least twice a second; a longer gap is treated as a
	// stall of this process.
	Tick struct{ Own Own }
	// RegionsChanged replaces Config.Regions after regions were added or removed.
	RegionsChanged struct{ Regions []geo.Region }
)

func (Seen) event()           {}
func (Reported) event()       {}
func (Decided) event()        {}
func (Ended) event()          {}
func (Tick) event()           {}
func (RegionsChanged) event() {}

// Own is the health of the local region.
type Own struct {
	// Serves is set if its logs are open. A witness always serves.
	Serves bool
	// Fault is why this node cannot confirm that its region is able to work, or "".
	Fault string
	// Behind are the regions whose logs it has not fully replicated. Paused are those among them that lag only because
	// an operator paused replication.
	Behind, Paused []geo.Region
	// Ordered is set if the region is draining, or is drained and has not restarted. It then fails back only on an
	// operator's command.
	Ordered bool
	// Placement is the placement of the logs in the current configuration.
	Placement Placement
}

// HealthReport is a voter's view of the other voters. It is broadcast periodically.
type HealthReport struct {
	// Silent are the voters that are impaired or have been unreachable for Options.DownAfter.
	Silent []geo.Region `json:"silent,omitempty"`
	// Impaired holds the reason for each voter that answers but cannot do its work.
	Impaired map[geo.Region]string `json:"impaired,omitempty"`
	// Fault, Behind and Paused are as in Own.
	Fault  string       `json:"fault,omitempty"`
	Behind []geo.Region `json:"behind,omitempty"`
	Paused []geo.Region `json:"paused,omitempty"`
	// Term is the term of the latest decision that it knows about its own region.
	Term uint64 `json:"term,omitempty"`
	// Returning is set if it was declared down, has recovered, and wants to fail back.
	Returning bool `json:"returning,omitempty"`
	// Relapses counts how often each region failed soon after failback.
	Relapses map[geo.Region]int `json:"relapses,omitempty"`
}

// Action is an output of a Machine.
type Action interface{ action() }

type (
	// Claim starts an election for the right to decide about a region. The winner calls Win for the decision. It is not
	// repeated before a Withdraw or Ended.
	Claim struct {
		Region geo.Region
		// Alone means to proceed without the vote of Region, the only other voter.
		Alone bool
	}
	// Withdraw cancels a claim that is no longer needed.
	Withdraw struct{ Region geo.Region }
	// Join records that the local region participates from now on. It needs no vote.
	Join struct{ Standing Decision }
)

func (Claim) action()    {}
func (Withdraw) action() {}
func (Join) action()     {}
