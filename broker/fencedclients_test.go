package broker

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/internal/testkit"
)

// A JetStream response to a topic bypasses the gate, but not a fence.
func TestFenceBlocksJetStreamReplies(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	origin := openOrigin(t, b)
	other := geo.CommitLog{Log: "OTHER", Queue: geo.SoleQueue, Origin: "us-east"}
	if _, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: other, Topics: []geo.Topic{"other.>"}}); err != nil {
		t.Fatal(err)
	}
	c := connect(t, b)
	if err := publishes(c, "other.a"); err != nil {
		t.Fatal(err)
	}
	js, err := c.JetStream(nats.MaxWait(testkit.RequestTimeout))
	if err != nil {
		t.Fatal(err)
	}
	query := func() {
		t.Helper()
		if err := c.PublishRequest("$JS.API.DIRECT.GET.OTHER@us-east.other.a", "orders.courier", nil); err != nil {
			t.Fatal(err)
		}
		// Answered in order, so the one before has been published.
		if _, err := js.GetMsg(other.Stream(), 1, nats.DirectGet()); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Block([]geo.Topic{"orders.>"}); err != nil {
		t.Fatal(err)
	}
	query()
	await(t, func() bool { return extentOf(t, origin).Last == 1 }) // otherwise nothing is tested
	if end, err := origin.Fence(deadline(t)); err != nil || end != 1 {
		t.Fatalf("got %d, %v", end, err)
	}
	query()
	if end, err := origin.Fence(deadline(t)); err != nil || end != 1 {
		t.Fatalf("the fenced log ends at %d, %v", end, err)
	}
}

// Epochs are set while the log is fenced, and survive opening, unfencing and a restart.
func TestOriginEpochsPersist(t *testing.T) {
	cfg := testConfig(t, "us-east")
	b := openBroker(t, cfg)
	l := openOrigin(t, b)
	produce(t, l, unkeyed(1, 5))
	want := geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 5, First: 1001}}
	check := func(when string) {
		t.Helper()
		if e := extentOf(t, l); e.Epochs.String() != want.String() {
			t.Fatalf("%s the epochs are %v", when, e.Epochs)
		}
	}
	if _, err := l.Fence(deadline(t)); err != nil {
		t.Fatal(err)
	}
	if err := l.SetEpochs(deadline(t), want); err != nil {
		t.Fatal(err)
	}
	b.Close()
	b = openBroker(t, cfg)
	l = openOrigin(t, b)
	check("after a restart")
	if err := l.Unfence(deadline(t), []geo.Topic{"orders.>"}); !errors.Is(err, ErrHoles) {
		t.Errorf("producers are admitted before the new epoch's first offset: %v", err)
	}
	skip(t, l, 5, 1000)
	if err := l.Unfence(deadline(t), []geo.Topic{"orders.>"}); err != nil {
		t.Fatal(err)
	}
	check("unfenced")
	l = openOrigin(t, b)
	check("opened again")
	produce(t, l, unkeyed(1001, 1001))
	sameExtent(t, l, 1, 1001, 6)
}
