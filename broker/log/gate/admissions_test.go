package gate

import (
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/must"
)

func TestMembersAreHeldUntilTheyAreAdmitted(t *testing.T) {
	t.Parallel()
	billing := Consumer{Stream: "ORDERS", Name: "BILLING"}
	s := newGatedServer(t, Config{})
	admissions := s.Admissions()
	want := func(held bool, when string) {
		t.Helper()
		if admissions.Holds(billing) != held {
			t.Errorf("%s: held is %t", when, !held)
		}
	}
	want(false, "before the group exists")
	s.HoldMembers(billing.Name)
	admissions.Admit(Consumer{Stream: "PAYMENTS", Name: billing.Name})
	want(true, "after an admission on another stream")
	admissions.Admit(billing)
	want(false, "after its admission")
	admissions.Shut(billing)
	want(true, "after it was shut")

	admissions.Admit(billing)
	s.Forget([]string{billing.Name})
	s.HoldMembers(billing.Name)
	want(true, "after the group was deleted and created again")
}

func TestEarlyRequestsAreServedOnceAndInOrder(t *testing.T) {
	t.Parallel()
	s := newGatedServer(t, Config{})
	var early EarlyRequests
	must.NoError(t, early.Hold(s.app, []string{"requests"}))
	var served []string
	for _, bodies := range [][]string{{"first", "second"}, {"after the release"}} {
		for _, body := range bodies {
			must.NoError(t, s.nc.PublishRequest("requests", "inbox", []byte(body)))
		}
		must.NoError(t, s.nc.Flush())
		early.Release(func(m *nats.Msg) { served = append(served, m.Reply+" "+string(m.Data)) })
	}
	if want := []string{"inbox first", "inbox second"}; !slices.Equal(served, want) {
		t.Errorf("served %q, want %q", served, want)
	}
}
