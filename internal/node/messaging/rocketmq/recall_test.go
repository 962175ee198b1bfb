package rocketmq

import (
	"net/netip"
	"testing"
	"time"

	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

func TestSendIsRecognisedInAnyQueue(t *testing.T) {
	m := &remoting.Message{Properties: remoting.Fields{propertyID: "ID"}, Born: time.UnixMilli(7), BornHost: netip.MustParseAddrPort("127.0.0.1:1")}
	header := toLog(&topic{prefix: "rmq.orders."}, address{}, m, "").header.asMap()
	want := schedule.RocketMQSend{Key: "ID", Topic: "rmq.orders.paid.", Born: 7}
	for _, subject := range []string{"rmq.orders.paid.0", "rmq.orders.paid.12"} {
		if got, ok := schedule.ParseRocketMQSend(subject, header.Get); !ok || got != want {
			t.Errorf("%s: got %+v, %t; want %+v", subject, got, ok, want)
		}
	}
	header.Set(entry.MessageID, "forwarded")
	if _, ok := schedule.ParseRocketMQSend("rmq.orders.paid.0", header.Get); ok {
		t.Error("a message that a NATS client has forwarded counts as a send")
	}
}
