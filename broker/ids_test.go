package broker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/internal/testkit"
)

// A producer whose ack was lost with the origin's tail retries after the tail has been restored.
func TestRestoredEntriesAreDeduplicated(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	l := openOrigin(t, b)
	topics := []geo.Topic{"orders.>"}
	sent := func(id string) *nats.PubAck {
		t.Helper()
		js, err := connect(t, b).JetStream(nats.MaxWait(testkit.RequestTimeout))
		if err != nil {
			t.Fatal(err)
		}
		ack, err := js.Publish("orders.a", nil, nats.MsgId(id))
		if err != nil {
			t.Fatal(err)
		}
		return ack
	}
	known := func(id string, offset uint64) {
		t.Helper()
		if ack := sent(id); !ack.Duplicate || ack.Sequence != offset {
			t.Errorf("%s is acknowledged as %+v, want a duplicate of offset %d", id, ack, offset)
		}
	}
	sent("before")
	if _, err := l.Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	if err := l.BeginRestore(deadline(t), 1000); err != nil {
		t.Fatal(err)
	}
	restored := makeEntries(2, 300)
	for i := range restored {
		restored[i].Header = fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: back-%d\r\n\r\n", restored[i].Offset)
		restored[i].Time = time.Now().Add(-time.Minute).UnixNano()
	}
	restored[0].Time = time.Now().Add(-time.Hour).UnixNano()
	long := strings.Repeat("x", 61<<10) // too large to be stored as a header
	restored[100].Header = fmt.Appendf(nil, "NATS/1.0\r\nNats-Msg-Id: back-102\r\nLong: %s\r\n\r\n", long)
	appendAll(t, l, logstore.AppenderConfig{Last: 1}, restored)
	skip(t, l, 300, 100_000)
	again := func() {
		t.Helper()
		b.Close()
		b = openBroker(t, cfg)
		l = openOrigin(t, b)
	}
	again() // killed before the log was open
	if err := l.Unfence(deadline(t), topics); err != nil {
		t.Fatal(err)
	}
	known("back-300", 300)
	known("back-102", 102)
	known("back-3", 3)
	known("before", 1)
	if ack := sent("back-2"); ack.Duplicate {
		t.Error("an id is known after an hour")
	}
	sent("after")
	again()
	known("after", 100_002)
	known("back-300", 300)
	known("before", 1)
}

// retriesAtTheNextLeader checks deduplication across leader changes.
func retriesAtTheNextLeader(t *testing.T, brokers []*Broker) {
	cfg := logdef.LogConfig{ID: geo.CommitLog{Log: "RETRIES", Queue: geo.SoleQueue, Origin: "us-east"}, Topics: []geo.Topic{"retries.>"}, Replicas: len(brokers), Fenced: true}
	l, err := brokers[0].OpenOrigin(deadline(t), cfg)
	if err != nil {
		t.Fatal(err)
	}
	l = atLeader(t, brokers, l)
	if err := l.BeginRestore(deadline(t), 1); err != nil {
		t.Fatal(err)
	}
	restored := makeEntries(1, 1)
	restored[0].Time = time.Now().UnixNano()
	appendAll(t, l, logstore.AppenderConfig{}, restored)
	if err := l.Unfence(deadline(t), cfg.Topics); err != nil {
		t.Fatal(err)
	}
	js, err := connect(t, brokers[1]).JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		l = atLeader(t, brokers, l)
		var ack *nats.PubAck
		await(t, func() bool { ack, err = js.Publish("retries.a", nil, nats.MsgId("id-0")); return err == nil })
		if !ack.Duplicate || ack.Sequence != 1 {
			t.Fatalf("%s acknowledges a retry as %+v", l.broker.Name(), ack)
		}
		stepDown(l.broker, cfg.ID)
	}
}
