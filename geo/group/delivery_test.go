package group

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"geomq/internal/testkit/must"
)

// applicationGroup returns the group of a consumer with that configuration.
func applicationGroup(t *testing.T, config string) *Definition {
	d := &Definition{Name: "billing", Topic: "orders.created", Scope: Once, Client: &Client{Config: json.RawMessage(config)}}
	v, ok := d.requestedDelivery()
	if !ok {
		t.Fatalf("%s is invalid", config)
	}
	d.SetDelivery(v.AckWait, v.Backoff, 0, v.MaxAckPending)
	return d
}

func TestDeliverySettingsBeyondThePreviousReleaseSurviveReplication(t *testing.T) {
	ordered := applicationGroup(t, `{"ack_wait":2000000000,"max_ack_pending":20000}`)
	ordered.Ordered = true
	ordered.Window = ordered.MaxAckPending
	ordered.MaxAckPending = 1
	for _, want := range []*Definition{
		ordered,
		applicationGroup(t, `{"ack_wait":2000000000,"max_ack_pending":-1}`),
		applicationGroup(t, `{"ack_wait":20000000,"max_ack_pending":50000}`),
		applicationGroup(t, `{"ack_wait":1000000,"backoff":[1000000,5000000000],"max_ack_pending":5}`),
		{Name: "managed", Topic: "orders.created", Scope: Once, AckWait: 500 * time.Millisecond, MaxAckPending: MaxAckPending},
	} {
		text := must.Get(json.Marshal(want))(t)
		if got, err := Decode(text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s was decoded as %+v, %v", text, got, err)
		}

		var old definitionFields // as 0.5.0 reads it
		must.NoError(t, json.Unmarshal(text, &old))
		shortStep := slices.ContainsFunc(old.Backoff, func(wait time.Duration) bool { return wait < 100*time.Millisecond })
		if old.AckWait < time.Second || shortStep || old.MaxAckPending > 10_000 || old.Window > 10_000 {
			t.Errorf("0.5.0 would skip %s", text)
		}

		text = must.Get(json.Marshal(old))(t)
		if got, err := Decode(text); err != nil || (!want.Managed() && !reflect.DeepEqual(got, want)) {
			t.Errorf("after 0.5.0 has written it, %s was decoded as %+v, %v", text, got, err)
		}
	}
}

func TestDeliverySettingsBeyondTheLimitsAreRefused(t *testing.T) {
	for _, config := range []string{`{"max_ack_pending":1000001}`, `{"ack_wait":999999}`, `{"backoff":[1000000,0]}`, `{"ack_wait":40000000000000000}`} {
		if err := applicationGroup(t, config).Validate(); !errors.Is(err, ErrDefinition) {
			t.Errorf("%s: %v", config, err)
		}
	}
}

func TestMemoryBudgetLowersOnlyTheMaximum(t *testing.T) {
	for config, want := range map[string]error{`{"max_ack_pending":-1}`: nil, `{"max_ack_pending":70000}`: nil, `{"max_ack_pending":70001}`: ErrDefinition} {
		d := applicationGroup(t, config)
		if err := d.FitMemory(70_000); !errors.Is(err, want) || (err == nil && d.InFlight() != 70_000) {
			t.Errorf("%s: %d may be in flight, %v", config, d.InFlight(), err)
		}
	}
}
