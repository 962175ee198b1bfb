package geo

import (
	"errors"
	"testing"

	"pgregory.net/rapid"
)

func TestSpreadRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := Spread{Queues: rapid.IntRange(1, MaxQueues).Draw(t, "queues"), Key: rapid.IntRange(0, 20).Draw(t, "key")}
		if rapid.Bool().Draw(t, "by header") {
			s.Key, s.Header = 0, rapid.StringMatching("[!-9;-~]{1,20}").Draw(t, "header")
		}
		if got, err := ParseSpread(s.String()); err != nil || got != s {
			t.Fatalf("%+v is written %q and read %+v, %v", s, s, got, err)
		}
	})
	if got, err := ParseSpread("1"); err != nil || got != (Spread{}) {
		t.Errorf("a sole queue is read as %+v, %v", got, err)
	}
	for _, text := range []string{"", "4", "0 by subject", "65 by subject", "4 by token 0", "4 by token -1", "4 by token 3 ", "04 by token 3", "4 by key", "4 by header", "4 by header ", "4 by header A B", "x by header A"} {
		if s, err := ParseSpread(text); !errors.Is(err, ErrSpread) {
			t.Errorf("%q is read as %+v, %v", text, s, err)
		}
	}
}

// TestKeyToQueueMappingIsStable pins the mapping, because stored messages are looked up by it.
func TestKeyToQueueMappingIsStable(t *testing.T) {
	s := Spread{Queues: 4, Key: 3}
	for subject, want := range map[string]Queue{"orders.created.1": 0, "orders.created.2": 1, "orders.paid.2.x": 1, "orders.created.ann": 0} {
		if got, keyed := s.Of(subject); got != want || !keyed {
			t.Errorf("%s is in queue %d, not in %d", subject, got, want)
		}
	}
	if _, keyed := s.Of("orders.created"); keyed {
		t.Error("a subject without the token has a key")
	}
	s = Spread{Queues: 4, Header: "Customer"}
	if _, keyed := s.Of("orders.created.1"); keyed {
		t.Error("a subject has a key where that is a header")
	}
	if got := s.OfKey([]byte("ann")); got != 0 {
		t.Errorf("ann is in queue %d, not in 0", got)
	}
}
