package gate

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

var (
	bySubject = geo.Spread{Queues: 3, Key: 3}
	byHeader  = geo.Spread{Queues: 3, Header: "Customer"}
)

func TestTopicIsBlockedUntilAdmittedWithPermission(t *testing.T) {
	t.Parallel()
	refusal := errors.New("this node is not the master")
	s := newGatedServer(t, Config{Shut: topics, Permit: func() error { return refusal }})
	s.createQueues(bySubject)
	s.createStream("PAYMENTS", "payments.>")
	for _, err := range []error{s.Admit(topics), s.Spread("ORDERS", topics, bySubject)} {
		if !errors.Is(err, refusal) {
			t.Errorf("got %v, want %v", err, refusal)
		}
	}
	s.wantStoredIn(noStream, "orders.new", nil)
	s.wantStoredIn("PAYMENTS", "payments.new", nil)

	refusal = nil
	must.NoError(t, s.Admit(topics))
	s.wantStoredIn("ORDERS", "orders.new", nil)
}

func TestEachChangeOfRoutingAlsoAppliesToTheNextServer(t *testing.T) {
	t.Parallel()
	s := newGatedServer(t, Config{})
	s.createQueues(bySubject)
	check := func(stream string) {
		t.Helper()
		s.wantStoredIn(stream, "orders.new.7", nil)
		s.start()
		s.createQueues(bySubject)
		s.wantStoredIn(stream, "orders.new.7", nil)
	}
	queue := bySubject.OfKey([]byte("7")).Label()
	must.NoError(t, s.Spread("ORDERS", topics, bySubject))
	check(queue)
	must.NoError(t, s.Block(topics))
	check(noStream)
	must.NoError(t, s.Spread("ORDERS", topics, bySubject))
	check(queue)
	must.NoError(t, s.Admit(topics))
	check("ORDERS")
}

func TestOnlyMessagesWithoutAKeyAvoidUnavailableQueues(t *testing.T) {
	t.Parallel()
	for _, spread := range []geo.Spread{bySubject, byHeader} {
		s := newGatedServer(t, Config{})
		s.createQueues(spread)
		must.NoError(t, s.js.DeleteStream(t.Context(), "0"))
		must.NoError(t, s.Spread("ORDERS", topics, spread, 0, 1))
		streams := []string{noStream, "1", "2"}
		for i := range 20 {
			key := fmt.Sprint(i)
			s.wantStoredIn(streams[spread.OfKey([]byte(key))], "orders.new."+key, nats.Header{"Customer": {key}})
			s.wantStoredIn("2", "orders.new", nil)
		}
	}
}

func TestOutdatedRoutingReachesNoQueue(t *testing.T) {
	t.Parallel()
	s := newGatedServer(t, Config{})
	s.createQueues(bySubject)
	for _, outdated := range []geo.Spread{{Queues: 2, Key: 3}, {Queues: 3, Key: 2}, byHeader} {
		must.NoError(t, s.Spread("ORDERS", topics, outdated))
		s.wantStoredIn(noStream, "orders.new.7", nil)
	}
}

func TestHeaderRouterSendsRetriesToOneQueue(t *testing.T) {
	t.Parallel()
	s := newGatedServer(t, Config{})
	s.createQueues(byHeader)
	must.NoError(t, s.Spread("ORDERS", topics, byHeader))
	for range byHeader.Queues {
		s.wantStoredIn(byHeader.OfKey([]byte("id-1")).Label(), "orders.new", nats.Header{nats.MsgIdHdr: {"id-1"}})
	}
}

func TestWithheldStreamRefusesReadsWithAReason(t *testing.T) {
	t.Parallel()
	s := newGatedServer(t, Config{})
	const reason = "ask the master"
	check := func(want bool, endpoints ...string) {
		t.Helper()
		for _, prefix := range apiPrefixes {
			for _, endpoint := range endpoints {
				m, err := s.nc.Request(prefix+endpoint, []byte(`{"seq":1}`), testkit.RequestTimeout)
				if !want && errors.Is(err, nats.ErrNoResponders) { // it was passed to the broker, which this test lacks
					continue
				}
				must.NoError(t, err)
				if reply := string(m.Data) + m.Header.Get("Description"); strings.Contains(reply, reason) != want {
					t.Errorf("%s%s: got %q, want withheld: %t", prefix, endpoint, reply, want)
				}
			}
		}
	}
	reads := []string{"STREAM.MSG.GET.ORDERS", "DIRECT.GET.ORDERS", "DIRECT.GET.ORDERS.orders.new", "CONSUMER.CREATE.ORDERS"}
	must.NoError(t, s.Block(topics))
	must.NoError(t, s.Withhold([]string{"ORDERS"}, reason))
	check(true, reads...)
	check(true, "CONSUMER.CREATE.ORDERS.reader", "CONSUMER.DURABLE.CREATE.ORDERS.reader")
	check(false, "STREAM.INFO.ORDERS")

	s.start()
	check(true, reads...)
	must.NoError(t, s.Withhold([]string{"ORDERS"}, reason))
	must.NoError(t, s.Admit(topics)) // the server reorders its mappings when one is removed
	check(true, reads...)
	must.NoError(t, s.Withhold(nil, reason))
	s.serveGets()
	check(false, reads...)
}
