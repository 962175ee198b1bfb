package importer

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
)

// The broker restarts on another port during the import.
func TestFindLocatesAMovedBroker(t *testing.T) {
	t.Parallel()
	b, _, cfg := setup(t, time.Minute)
	lines := edits(20, 3000)
	cfg.Input, cfg.Window = bytes.NewReader(joined(lines)), 500
	var at atomic.Value
	cfg.Find = func(context.Context) (string, error) { return at.Load().(string), nil }
	acked := 0
	cfg.OnAck = func(int, geo.Offset, bool) {
		if acked++; acked == 1000 {
			b.stop()
			b.own, b.port = nil, -1
			b.start()
			at.Store(b.url())
		}
	}
	if result := mustImport(t, cfg); result.Published != len(lines) || result.Resent == 0 {
		t.Fatalf("%+v", result)
	}
	expectOnce(t, contents(t, b.connect()), lines)
}

func TestKeyIsSetInThePartitionHeader(t *testing.T) {
	b := newBroker(t)
	js := b.connect()
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "ORDERS-0@us-east", Subjects: []string{"orders.>"},
		Metadata: map[string]string{"geomq.spread": "1 by header Customer", "geomq.topics": "orders.>"},
	})
	if err != nil {
		t.Fatal(err)
	}
	mustImport(t, Config{URL: b.url(), Topic: testTopic, Key: "who", Input: bytes.NewReader([]byte(`{"who":"A & B"}`))})
	m, err := stream.GetMsg(t.Context(), 1)
	if err != nil || m.Header.Get("Customer") != "A & B" {
		t.Errorf("%+v, %v", m, err)
	}
}

// A gateway fails over while lines are in flight. Lines that the new region has replicated from the old log are not
// published again.
func TestGatewayFailoverStoresNoDuplicates(t *testing.T) {
	t.Parallel()
	east, home, cfg := setup(t, time.Minute)
	west := newBroker(t)
	js := west.connect()
	const imported = "ORDERS@eu-west"
	for name, subjects := range map[string]string{imported: "orders.>", testStream: "replica.>"} {
		if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{subjects}}); err != nil {
			t.Fatal(err)
		}
	}
	gateway := newProxy(t, east.url())
	lines := edits(31, 3000)
	cfg.URL, cfg.Input, cfg.Window = gateway.url(), bytes.NewReader(joined(lines)), 500
	var before []storedMessage
	acked := 0
	cfg.OnAck = func(int, geo.Offset, bool) {
		if acked++; acked < 1000 || before != nil || entries(t, home) == acked {
			return // no line is in flight
		}
		gateway.drop()
		east.restart() // so that everything it received is stored
		before = contents(t, east.connect())
		for _, h := range before {
			if _, err := js.Publish(t.Context(), "replica."+h.subject, nil, jetstream.WithMsgID(h.id)); err != nil {
				t.Fatal(err)
			}
		}
		gateway.redirect(west.url())
		gateway.heal()
	}
	result := mustImport(t, cfg)
	if result.Published != len(lines) || result.Stream != testStream+", "+imported || result.FirstOffset != 0 {
		t.Errorf("%+v", result)
	}
	expectOnce(t, append(before, contentsOf(t, js, imported)...), lines)
}

func entries(t *testing.T, js jetstream.JetStream) int {
	t.Helper()
	s, err := js.Stream(t.Context(), testStream)
	if err != nil {
		t.Fatal(err)
	}
	return int(s.CachedInfo().State.Msgs)
}

func TestImportDuringRepartitioning(t *testing.T) {
	t.Parallel()
	_, js, cfg := setup(t, time.Minute)
	lines := edits(32, 400)
	cfg.Key, cfg.Input, cfg.Window = "", bytes.NewReader(joined(lines)), 10
	acked := 0
	cfg.OnAck = func(int, geo.Offset, bool) {
		if acked++; acked != 100 {
			return
		}
		closed, err := js.Stream(t.Context(), testStream)
		if err != nil {
			t.Fatal(err)
		}
		old := closed.CachedInfo().Config
		old.Subjects = []string{"closed"}
		if _, err := js.UpdateStream(t.Context(), old); err != nil {
			t.Fatal(err)
		}
		if _, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS-1@us-east", Subjects: []string{"orders.>"}}); err != nil {
			t.Fatal(err)
		}
	}
	if result := mustImport(t, cfg); result.Published != len(lines) {
		t.Errorf("%+v", result)
	}
	if got := len(contents(t, js)) + len(contentsOf(t, js, "ORDERS-1@us-east")); got != len(lines) {
		t.Errorf("%d entries of %d lines", got, len(lines))
	}
}

func TestOversizedKeySkipsOnlyItsLine(t *testing.T) {
	b := newBroker(t)
	_, err := b.connect().CreateStream(t.Context(), jetstream.StreamConfig{
		Name: "ORDERS-0@us-east", Subjects: []string{"orders.>"},
		Metadata: map[string]string{"geomq.spread": "1 by header Customer", "geomq.topics": "orders.>"},
	})
	if err != nil {
		t.Fatal(err)
	}
	content := `{"who":"ann"}` + "\n" + `{"who":"` + strings.Repeat("x", 64<<10) + `"}` + "\n" + `{"who":"bob"}`
	result := mustImport(t, Config{URL: b.url(), Topic: testTopic, Key: "who", Input: strings.NewReader(content)})
	if result.Published != 2 || result.Skipped[Refused] != 1 {
		t.Errorf("%+v", result)
	}
}
