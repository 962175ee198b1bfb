package rocketmq

import (
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"pgregory.net/rapid"

	"geomq/geo/group"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// A message must have the same headers whether it arrives in a pack or on its own.
func TestHeadersAreParsedAsByTheNATSClient(t *testing.T) {
	starts := rapid.SampledFrom([]string{"NATS/1.0\r\n", "NATS/1.0\r\n", "NATS/1.0\n", "NATS/1.0 404 None\r\n", "NATS/1.0 4\r\n", ""})
	pieces := rapid.SampledFrom([]string{"a: 1\r\n", "a:2\n", "b:\t 3 \r\n", ": 4\r\n", "c: 5:6\r\r\n", "d:\r\n", "e", "\r\n"})
	rapid.Check(t, func(t *rapid.T) {
		block := starts.Draw(t, "start") + strings.Join(rapid.SliceOf(pieces).Draw(t, "lines"), "")
		want, _ := nats.DecodeHeadersMsg([]byte(block))
		got := nats.Header{}
		for _, field := range parseHeader(header{{"earlier", "message"}}, block)[1:] {
			got.Add(field.name, field.value)
		}
		if len(got)+len(want) > 0 && !reflect.DeepEqual(got, want) {
			t.Fatalf("%q has the headers %q, want %q", block, got, want)
		}
	})
}

func TestPackedDeliveriesKeepTheirOwnFields(t *testing.T) {
	first := group.Packed{
		Subject: []byte("rmq.orders.paid.0"), Reply: []byte("$JS.ACK.RMQ@us-east.billing.2.7.3.99.1"), Body: []byte("one"),
		Header: []byte("NATS/1.0\r\nUNIQ_KEY: A\r\nUNIQ_KEY: B\r\nKEYS: k\r\nRmq-Origin: 5 0 1000 10.0.0.1:1\r\n\r\n"),
	}
	second := group.Packed{Subject: []byte("rmq.orders.sent.0"), Reply: []byte("$JS.ACK.RMQ@eu-west.billing.1.8.4.100.0"), Body: []byte("two")}
	deliveries, err := deliveriesOf(&nats.Msg{Reply: group.PackReply("b1"), Data: second.Append(first.Append(nil))})
	if err != nil || len(deliveries) != 2 {
		t.Fatalf("got %+v, %v", deliveries, err)
	}
	d := deliveries[0]
	if d.consumer != "billing" || d.count != 2 || d.sequence != 3 || !d.time.Equal(time.Unix(0, 99)) || d.broker != "b1" {
		t.Errorf("the first delivery is %+v", d)
	}
	var c converter
	for i, want := range []remoting.Message{
		{Flag: 5, Location: location("RMQ@us-east", 7), Properties: remoting.Fields{propertyID: "A", "KEYS": "k", propertyRegion: "us-east"}},
		{Location: location("RMQ@eu-west", 8), Properties: remoting.Fields{propertyID: "RMQ@eu-west/8", propertyTag: "sent", propertyRegion: "eu-west"}},
	} {
		got := c.convert(&topic{name: "orders"}, &deliveries[i].stored)
		if got.Flag != want.Flag || got.Location != want.Location || !maps.Equal(got.Properties, want.Properties) {
			t.Errorf("message %d is %+v, want %+v", i, got, want)
		}
	}
}
