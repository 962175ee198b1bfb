package gate

import (
	"slices"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

var billing = Consumer{Stream: "ORDERS", Name: "BILLING"}

const pullEndpoint = jsapi.NextEndpoint + "ORDERS.BILLING"

// pull returns the first reply to a pull request. A delivery keeps its own subject, so the request needs a separate inbox.
func (s *gatedServer) pull(prefix, body string) *nats.Msg {
	s.t.Helper()
	inbox := must.Get(s.nc.SubscribeSync(nats.NewInbox()))(s.t)
	defer inbox.Unsubscribe()
	must.NoError(s.t, s.nc.PublishRequest(prefix+pullEndpoint, inbox.Subject, []byte(body)))
	return must.Get(inbox.NextMsg(testkit.RequestTimeout))(s.t)
}

// wantHeld publishes a message, and checks that members cannot fetch it.
func (s *gatedServer) wantHeld() {
	s.t.Helper()
	s.wantStoredIn("ORDERS", "orders.new", nil)
	for _, prefix := range apiPrefixes {
		for pull, status := range map[string]string{`{"batch":1,"no_wait":true}`: "404", `{"batch":1,"expires":1000000}`: "408"} {
			if m := s.pull(prefix, pull); m.Header.Get("Status") != status {
				s.t.Errorf("%s at %s: got %s %v, want status %s", pull, prefix, m.Subject, m.Header, status)
			}
		}
	}
}

func TestMembersReceiveMessagesOnlyWhileAdmitted(t *testing.T) {
	t.Parallel()
	s := newGatedServer(t, Config{})
	must.NoError(t, s.HoldMembers(billing.Name))
	s.start()
	s.members.Admit(Consumer{Stream: "PAYMENTS", Name: billing.Name})
	s.wantHeld()

	inbox := must.Get(s.nc.SubscribeSync(nats.NewInbox()))(t)
	must.NoError(t, s.nc.PublishRequest(jsapi.Prefix+pullEndpoint, inbox.Subject, nil))
	must.WaitFor(t, testkit.RequestTimeout, "a held request", func() bool { return s.members.Present(billing) == 1 })
	s.members.Admit(billing)
	if m := must.Get(inbox.NextMsg(testkit.RequestTimeout))(t); m.Subject != "orders.new" {
		t.Errorf("the held request received %s %v", m.Subject, m.Header)
	}
	s.members.Shut(billing)
	s.wantHeld()

	// A new group does not inherit the admission of a deleted one with the same name.
	s.members.Admit(billing)
	s.Forget([]string{billing.Name})
	must.NoError(t, s.HoldMembers(billing.Name))
	s.wantHeld()
}

func TestHeldMemberReceivesHeartbeats(t *testing.T) {
	t.Parallel()
	s := newGatedServer(t, Config{})
	must.NoError(t, s.HoldMembers(billing.Name))
	s.wantHeld()
	if m := s.pull(jsapi.Prefix, `{"batch":1,"idle_heartbeat":1000000}`); m.Header.Get("Status") != "100" {
		t.Errorf("got %s %v, want a heartbeat", m.Subject, m.Header)
	}
}

// A slave withholds its streams, restarts its server, learns of the first group, and then becomes master.
func TestMembersStayHeldWhenStreamsAreNoLongerWithheld(t *testing.T) {
	t.Parallel()
	s := newGatedServer(t, Config{})
	must.NoError(t, s.Withhold([]string{"ORDERS"}, "ask the master"))
	s.start()
	must.NoError(t, s.HoldMembers(billing.Name))
	must.NoError(t, s.Withhold(nil, ""))
	s.wantHeld()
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
