package states

import (
	"time"

	"geomq/geo"
)

// Event is what a Machine is told.
type Event interface{ event() }

type (
	// Heard is a sign of life that came straight from a region or witness, so long ago.
	Heard struct {
		From geo.Region
		Ago  time.Duration
	}
	// Told is what another one says, and a sign of life.
	Told struct {
		From  geo.Region
		Sight Sight
	}
	// Decided is a decision that was read from a control log, the own one included.
	Decided struct{ Standing Standing }
	// Ended says that a Claim has come to its end: it was decided, another one has won,
	// or there was nothing to decide.
	Ended struct{ Region geo.Region }
	// Tick brings the time and how the own region is. It comes at least twice a
	// second; when it stays away longer the machine itself stood still.
	Tick struct{ Own Own }
)

func (Heard) event()   {}
func (Told) event()    {}
func (Decided) event() {}
func (Ended) event()   {}
func (Tick) event()    {}

// Own is how the own region is.
type Own struct {
	// Serves says that its logs are open; a witness always serves.
	Serves bool
	// Fault is why this node cannot confirm that its region is able to work, or "".
	Fault string
	// Behind are the regions whose logs it has not all of, Paused those among them from which
	// it lacks only what an order holds back.
	Behind, Paused []geo.Region
	// Ordered says that a drain is under way in this process or was completed by it:
	// the region stays away until somebody orders it home.
	Ordered bool
}

// Sight is what a region or witness sees of the others. It goes to all of them,
// again and again.
type Sight struct {
	// Silent are the voters that it has not heard for Terms.DownAfter, or that are impaired.
	Silent []geo.Region `json:"silent,omitempty"`
	// Impaired holds the reason for each voter that answers but cannot do its work.
	Impaired map[geo.Region]string `json:"impaired,omitempty"`
	// Fault, Behind and Paused are as in Own.
	Fault  string       `json:"fault,omitempty"`
	Behind []geo.Region `json:"behind,omitempty"`
	Paused []geo.Region `json:"paused,omitempty"`
	// Term is that of the latest decision that it knows about its own region.
	Term uint64 `json:"term,omitempty"`
	// Returning says that it was given up, is back, and wants its work again.
	Returning bool `json:"returning,omitempty"`
	// Relapses counts how often a region was lost soon after its work had come home.
	Relapses map[geo.Region]int `json:"relapses,omitempty"`
}

// Action is what a Machine wants done.
type Action interface{ action() }

type (
	// Claim begins to claim the decision about a region. Who has won it asks Win what
	// to decide. It is not repeated before a Withdraw or an Ended.
	Claim struct {
		Region geo.Region
		// Alone says to do without the vote of Region itself, the only other voter.
		Alone bool
	}
	// Withdraw ends a claim that there is no reason for any more.
	Withdraw struct{ Region geo.Region }
	// Join writes down that the own region takes part from now on. It needs no vote.
	Join struct{ Standing Standing }
)

func (Claim) action()    {}
func (Withdraw) action() {}
func (Join) action()     {}
