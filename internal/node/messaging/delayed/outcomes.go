package delayed

import (
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/delayed/machine"
)

// Outcomes decodes stored records for the ledger, so that it republishes only messages that are still pending.
type Outcomes struct{}

// Settled implements logadmin.Delayed. A drop counts even if it was not confirmed, since the region would have honoured it.
func (Outcomes) Settled(record []byte, origin geo.Region) []geo.Offset {
	r, err := machine.Decode(record)
	if err != nil {
		return nil // the machine skips it too
	}
	if r.Kind.IsOutcome() || r.Kind == schedule.Drop || r.Kind == schedule.Cancelled {
		return r.Messages[origin]
	}
	return nil
}

// Dropped implements logadmin.Delayed.
func (Outcomes) Dropped(record []byte) (messages []string) {
	r, err := machine.Decode(record)
	if err != nil || r.Kind != schedule.Dropped {
		return nil
	}
	for p := range r.Positions() {
		messages = append(messages, p.String())
	}
	return messages
}
