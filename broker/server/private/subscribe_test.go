package private

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

func TestSubscribeReceivesMessagesInProcess(t *testing.T) {
	s := natstest.Start(t, &server.Options{DontListen: true})
	nc := natstest.Connect(t, s)
	received := make(chan string, 2)
	unsubscribe, err := Subscribe(s.GlobalAccount(), "a.*", func(subject, reply, header, body []byte) {
		received <- fmt.Sprintf("%s %s %q %q", subject, reply, header, body)
	})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := nc.PublishMsg(&nats.Msg{Subject: "a.b", Reply: "c", Header: nats.Header{"K": {"v"}}, Data: []byte("body\r\n")}); err != nil || nc.Flush() != nil {
			t.Fatal(err, nc.LastError())
		}
		unsubscribe()
	}
	if n := len(received); n != 1 {
		t.Fatalf("received %d messages, want only the one before unsubscribing", n)
	}
	if got, want := <-received, `a.b c "NATS/1.0\r\nK: v\r\n\r\n" "body\r\n"`; got != want {
		t.Errorf("received %s, want %s", got, want)
	}
}

func TestLocalSubscriptionReceivesNothingFromOtherServers(t *testing.T) {
	first := natstest.Start(t, &server.Options{Host: "127.0.0.1", Port: -1, Cluster: server.ClusterOpts{Name: "c", Host: "127.0.0.1", Port: -1}})
	second := natstest.Start(t, &server.Options{
		Host: "127.0.0.1", Port: -1, Cluster: server.ClusterOpts{Name: "c", Host: "127.0.0.1", Port: -1},
		Routes: server.RoutesFromStr("nats://" + first.ClusterAddr().String()),
	})
	received := make(chan string, 2)
	must.Get(SubscribeLocally(first.GlobalAccount(), "a.*", func(subject, _, _, _ []byte) { received <- string(subject) }))(t)
	near := natstest.Connect(t, first)
	witness := must.Get(near.SubscribeSync("a.far"))(t)
	must.WaitFor(t, 10*time.Second, "the witness's interest", func() bool { return second.GlobalAccount().SubscriptionInterest("a.far") })
	if second.GlobalAccount().SubscriptionInterest("a.near") {
		t.Error("the other server knows the subscription")
	}
	must.NoError(t, natstest.Connect(t, second).Publish("a.far", nil))
	must.Get(witness.NextMsg(10 * time.Second))(t)
	must.NoError(t, near.Publish("a.near", nil))
	if got := <-received; got != "a.near" {
		t.Errorf("received %s", got)
	}
}
