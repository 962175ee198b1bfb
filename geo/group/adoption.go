package group

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo"
)

// Adoption tells every region to convert the durable consumers that an application created on the streams of one log
// into the group's consumers. It stays in the definition, because a node may be down when it is recorded.
type Adoption struct {
	Log geo.LogName `json:"log"`
	// Team owns the consumers, or is empty.
	Team string `json:"team,omitempty"`
	// Before excludes consumers that a team creates later, in nanoseconds since 1970. They do not
	// collide with the group's, because they are stored under another name.
	Before int64 `json:"before"`
	// Push has the configuration of one adopted push consumer for each deliver subject. A running application
	// stays subscribed to that subject.
	Push []*Client `json:"push,omitempty"`
}

// SetDelivery sets the delivery settings from those of a JetStream consumer, clamped to the limits of a group.
// As in JetStream, zero selects the default and a negative limit means unlimited.
func (d *Definition) SetDelivery(ackWait time.Duration, backoff []time.Duration, maxDeliver, maxAckPending int) {
	d.AckWait = min(max(cmp.Or(ackWait, DefaultAckWait), time.Second), 24*time.Hour)
	d.Backoff = slices.Clone(backoff[:min(len(backoff), maxBackoff)])
	for i, wait := range d.Backoff {
		d.Backoff[i] = min(max(wait, 100*time.Millisecond), 24*time.Hour)
	}
	d.MaxDeliver = max(maxDeliver, 0)
	if d.MaxAckPending = cmp.Or(maxAckPending, DefaultAckPending); maxAckPending < 0 || maxAckPending > MostAckPending {
		d.MaxAckPending = MostAckPending
	}
}
