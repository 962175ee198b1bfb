package group

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// SetDelivery sets the delivery settings from those of a JetStream consumer. As in JetStream, zero selects the default. A negative
// maxDeliver means unlimited, and a negative maxAckPending the maximum. Validate refuses the values that a group cannot have.
func (d *Definition) SetDelivery(ackWait time.Duration, backoff []time.Duration, maxDeliver, maxAckPending int) {
	d.AckWait = cmp.Or(ackWait, DefaultAckWait)
	d.Backoff = slices.Clone(backoff)
	d.MaxDeliver = max(maxDeliver, 0)
	d.MaxAckPending = cmp.Or(maxAckPending, DefaultAckPending)
	if maxAckPending < 0 {
		d.MaxAckPending = MaxAckPending
	}
}

// FitMemory returns an error wrapping ErrDefinition if more than limit messages may be in flight. If an application has asked
// for the maximum, it gets limit instead.
func (d *Definition) FitMemory(limit int) error {
	if d.InFlight() <= limit {
		return nil
	}
	if requested, ok := d.requestedDelivery(); !ok || requested.MaxAckPending >= 0 {
		return fmt.Errorf("%w: the node's memory budget allows %d messages in flight, not %d; lower max_ack_pending, or raise the memory limit",
			ErrDefinition, limit, d.InFlight())
	}
	d.setInFlight(limit)
	return nil
}

// setInFlight sets the result of InFlight.
func (d *Definition) setInFlight(limit int) {
	if d.Window > 0 {
		d.Window = limit
		return
	}
	d.MaxAckPending = limit
}

// A node of 0.5.0 skips a definition whose delivery settings exceed these limits. The JSON of such a definition therefore has the
// nearest values that it accepts, and the real ones in an additional field.
const (
	oldMinAckWait    = time.Second
	oldMinBackoff    = 100 * time.Millisecond
	oldMaxAckPending = 10_000
)

// delivery has the settings that 0.5.0 limits further. Its JSON is a subset of a JetStream consumer's configuration.
type delivery struct {
	AckWait       time.Duration   `json:"ack_wait"`
	Backoff       []time.Duration `json:"backoff,omitempty"`
	MaxAckPending int             `json:"max_ack_pending"`
}

func (d *Definition) delivery() delivery { return delivery{d.AckWait, d.Backoff, d.InFlight()} }

func (d *Definition) applyDelivery(v delivery) {
	d.AckWait = v.AckWait
	d.Backoff = v.Backoff
	d.setInFlight(v.MaxAckPending)
}

// requestedDelivery returns the settings of the application's consumer, or false if an operator manages the group.
func (d *Definition) requestedDelivery() (v delivery, ok bool) {
	if d.Managed() {
		return v, false
	}
	err := json.Unmarshal(d.Client.Config, &v)
	return v, err == nil
}

func (v delivery) equal(w delivery) bool {
	return v.AckWait == w.AckWait && slices.Equal(v.Backoff, w.Backoff) && v.MaxAckPending == w.MaxAckPending
}

// withinOldLimits returns the nearest settings that 0.5.0 accepts.
func (v delivery) withinOldLimits() delivery {
	old := delivery{AckWait: max(v.AckWait, oldMinAckWait), MaxAckPending: min(v.MaxAckPending, oldMaxAckPending)}
	backoff := v.Backoff
	if len(backoff) == 0 && v.AckWait < oldMinAckWait {
		backoff = []time.Duration{v.AckWait} // one step has the same effect, and may be shorter
	}
	for _, wait := range backoff {
		old.Backoff = append(old.Backoff, max(wait, oldMinBackoff))
	}
	return old
}

// definitionFields is a Definition without its methods.
type definitionFields Definition

type encodedDefinition struct {
	definitionFields
	Exact *delivery `json:"exact,omitempty"`
}

// MarshalJSON encodes d so that 0.5.0 also accepts it.
func (d Definition) MarshalJSON() ([]byte, error) {
	var encoded encodedDefinition
	exact := d.delivery()
	if old := exact.withinOldLimits(); !old.equal(exact) {
		d.applyDelivery(old)
		encoded.Exact = &exact
	}
	encoded.definitionFields = definitionFields(d)
	return json.Marshal(encoded)
}

// UnmarshalJSON decodes the output of MarshalJSON, or a definition of 0.5.0.
func (d *Definition) UnmarshalJSON(b []byte) error {
	var encoded encodedDefinition
	if err := json.Unmarshal(b, &encoded); err != nil {
		return err
	}
	*d = Definition(encoded.definitionFields)
	if encoded.Exact != nil {
		d.applyDelivery(*encoded.Exact)
		return nil
	}
	d.restoreRequestedDelivery()
	return nil
}

// restoreRequestedDelivery gives an application's group the settings that its consumer info shows, if 0.5.0 has clamped them.
// That release does so when it creates a group, and drops the exact ones when it pauses or resets one.
func (d *Definition) restoreRequestedDelivery() {
	requested, ok := d.requestedDelivery()
	if !ok || requested.AckWait == 0 || requested.MaxAckPending == 0 { // without acknowledgements, the settings have no effect
		return
	}
	if requested.MaxAckPending < 0 || requested.MaxAckPending > MaxAckPending {
		requested.MaxAckPending = MaxAckPending
	}
	if requested.equal(d.delivery()) || !requested.withinOldLimits().equal(d.delivery()) {
		return
	}
	restored := *d
	restored.applyDelivery(requested)
	if restored.Validate() == nil {
		*d = restored
	}
}
