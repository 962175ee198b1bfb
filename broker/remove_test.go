package broker

import (
	"errors"
	"testing"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/geo"
)

// The replica is recreated right after each of twenty removals, at a different first offset, and then the server
// restarts.
func TestRecreatedReplicaIsEmpty(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "eu-west")
	b := openBroker(t, cfg)
	first := geo.Offset(1)
	for round := range 20 {
		l := openReplica(t, b, first)
		sameExtent(t, l, first, first-1, 0)
		if _, ok, err := l.SealedTo(deadline(t)); ok || err != nil {
			t.Fatalf("round %d: an old seal is back: %t, %v", round, ok, err)
		}
		appendAll(t, l, logstore.AppenderConfig{Last: first - 1}, makeEntries(first, first+1999))
		if err := errors.Join(l.PutSeal(deadline(t), sealOf(0)), b.Remove(deadline(t), orders)); err != nil {
			t.Fatal(err)
		}
		if _, err := b.Lookup(deadline(t), orders); !errors.Is(err, ErrNoLog) {
			t.Fatalf("got %v", err)
		}
		first += 777
	}
	if err := b.Remove(deadline(t), orders); err != nil {
		t.Fatal("a second removal failed:", err)
	}
	l := openReplica(t, b, first)
	appendAll(t, l, logstore.AppenderConfig{Last: first - 1}, makeEntries(first, first+4))
	b.Close()
	l = openReplica(t, openBroker(t, cfg), 1)
	sameExtent(t, l, first, first+4, 5)
	sameEntries(t, readTo(t, l, first, first+4), makeEntries(first, first+4))
}

func TestRemoveRejectsOrigin(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	l := openOrigin(t, b)
	produce(t, l, unkeyed(1, 3))
	if err := b.Remove(deadline(t), orders); !errors.Is(err, logdef.ErrRole) {
		t.Fatalf("got %v", err)
	}
	sameExtent(t, l, 1, 3, 3)
}

func TestDropSealsOnReplica(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	for block := range geo.Block(3) {
		if err := l.PutSeal(deadline(t), sealOf(block)); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.DropSeals(deadline(t), geo.BlockSize); err != nil {
		t.Fatal(err)
	}
	if to, ok, err := l.SealedTo(deadline(t)); to != 0 || !ok || err != nil {
		t.Fatalf("sealed to %d, %t, %v", to, ok, err)
	}
}
