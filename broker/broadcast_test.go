package broker

import (
	"net/url"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/geo/entry"
)

func TestBroadcastHeaderKeepsTheProducersLines(t *testing.T) {
	const guard = "NATS/1.0\r\nNats-Expected-Stream: broadcast.X\r\n"
	for block, want := range map[string]string{
		"":                 "",
		"NATS/1.0\r\n\r\n": "",
		"NATS/1.0\r\nb: 2\r\nA:1\r\nb: 3\r\n\r\n":                          "b: 2\r\nA:1\r\nb: 3\r\n",
		"NATS/1.0\r\nNats-Expected-Stream: ORDERS@us-east\r\nA: 1\r\n\r\n": "A: 1\r\n",
		"NATS/1.0\r\nNats-Batch-Id: x\r\nNats-Batch-Sequence: 1\r\n\r\n":   "",
		"NATS/1.0 503\r\nA: 1": "A: 1\r\n",
		"garbage":              "",
	} {
		if got := string(appendBroadcastHeader(nil, []byte(guard), []byte(block))); got != guard+want+"\r\n" {
			t.Errorf("%q becomes %q", block, got)
		}
	}
}

// TestBroadcastEntersNoStream broadcasts an entry of us-east in eu-west. A leaf node with a stream on the same subjects is
// attached to both regions, and forwards the message to its origin.
func TestBroadcastEntersNoStream(t *testing.T) {
	t.Parallel()
	east, west := openBroker(t, leafConfig(t, "us-east")), openBroker(t, leafConfig(t, "eu-west"))
	origin := openOrigin(t, east)
	openReplica(t, west, 1)
	local, err := west.OpenOrigin(deadline(t), logdef.LogConfig{ID: geo.CommitLog{Log: orders.Log, Queue: geo.SoleQueue, Origin: "eu-west"}, Topics: []geo.Topic{"orders.>"}})
	if err != nil {
		t.Fatal(err)
	}
	remote := func(b *Broker) *server.RemoteLeafOpts {
		return &server.RemoteLeafOpts{URLs: []*url.URL{{Scheme: "nats-leaf", Host: b.cfg.LeafListen}}}
	}
	atLeaf, js, _ := clientOf(t, plainServer(t, "old", remote(east), remote(west)))
	leafStream, err := js.CreateStream(deadline(t), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	if err != nil {
		t.Fatal(err)
	}
	out, err := NewBroadcaster(west, orders, false)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	entries := []entry.Entry{{Subject: []byte("orders.a"), Header: []byte("NATS/1.0\r\nNats-Expected-Stream: ORDERS@us-east\r\nA: 1\r\n\r\n"), Body: []byte("x")}}
	for _, nc := range []*nats.Conn{connect(t, west), atLeaf, connect(t, east)} {
		sub, err := nc.SubscribeSync("orders.>")
		if err != nil {
			t.Fatal(err)
		}
		await(t, func() bool { // until the leaf node has connected
			if err := out.Publish(deadline(t), entries); err != nil {
				t.Fatal(err)
			}
			m, err := sub.NextMsg(50 * time.Millisecond)
			return err == nil && m.Subject == "orders.a" && string(m.Data) == "x" && m.Header.Get("A") == "1" && m.Reply == ""
		})
	}
	// A message that is published now is queued behind the broadcast ones, so it must be the first in each stream.
	if err := atLeaf.Publish("orders.first", nil); err != nil {
		t.Fatal(err)
	}
	for _, log := range []*CommitLog{origin, local} {
		if first := readTo(t, log, 1, 1)[0]; string(first.Subject) != "orders.first" {
			t.Errorf("%s has stored a broadcast message", log.ID())
		}
	}
	await(t, func() bool {
		first, err := leafStream.GetMsg(deadline(t), 1)
		if err == nil && first.Subject != "orders.first" {
			t.Fatal("the stream at the leaf node has stored a broadcast message")
		}
		return err == nil
	})
}

func TestBroadcastKeepsOrderAcrossFlowControlWindows(t *testing.T) {
	t.Parallel()
	b := openBroker(t, testConfig(t, "eu-west"))
	openReplica(t, b, 1)
	nc := connect(t, b)
	sub, err := nc.SubscribeSync("orders.>")
	if err != nil || nc.Flush() != nil {
		t.Fatal(err)
	}
	out, err := NewBroadcaster(b, orders, false)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	const n = 16
	body := make([]byte, broadcastWindow/4)
	for body[0] = 0; body[0] < n; body[0]++ {
		if err := out.Publish(deadline(t), []entry.Entry{{Subject: []byte("orders.a"), Body: body}}); err != nil {
			t.Fatal(err)
		}
	}
	for i := range byte(n) {
		if m, err := sub.NextMsgWithContext(deadline(t)); err != nil || m.Data[0] != i {
			t.Fatalf("message %d is missing or out of order: %v", i, err)
		}
	}
}
