package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// uuidAt is a UUIDv7 that was made at t.
func uuidAt(t time.Time, n int) string {
	id := uuid.UUID{6: 0x70, 8: 0x80, 14: byte(n >> 8), 15: byte(n)}
	for i := range 6 {
		id[i] = byte(t.UnixMilli() >> (40 - 8*i))
	}
	return id.String()
}

// replicaEntry returns an entry that its origin stored at the given time.
func replicaEntry(offset int, key string, stored time.Time) entry.Entry {
	header := ""
	if key != "" {
		header = "NATS/1.0\r\nNats-Msg-Id: " + key + "\r\n\r\n"
	}
	return entry.Entry{
		Offset: geo.Offset(offset), Time: stored.UnixNano(), Subject: []byte("orders.x"),
		Header: []byte(header), Body: []byte(key),
	}
}

// twoReplicas holds 300 keys of ten minutes in each of eu-west and ap-south, where
// every third key is in both; ap-south's clock is an hour fast.
func twoReplicas(t *testing.T) (*testBroker, *region, map[string]bool) {
	b := newBroker(t)
	r := b.region()
	r.replica(west)
	r.replica(south)
	keys := map[string]bool{}
	for n := range 300 {
		at := longAgo.Add(time.Duration(n) * 2 * time.Second)
		mine, yours := uuidAt(at, 2*n), uuidAt(at, 2*n+1)
		if n%3 == 0 {
			yours = mine
		}
		keys[mine], keys[yours] = true, true
		r.apply(west, replicaEntry(n+1, mine, at))
		r.apply(south, replicaEntry(n+1, yours, at.Add(time.Hour)))
	}
	return b, r, keys
}

// The consumer crashes at random, and the next one resumes from the cursor that was stored with the results.
func TestConsumeSurvivesCrashes(t *testing.T) {
	b, _, keys := twoReplicas(t)
	random := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	worked, last := map[string]bool{}, map[string]geo.Offset{}
	var saved []byte
	crash := errors.New("crash")
	for restarts := 0; len(worked) < len(keys); restarts++ {
		var from Cursor
		if saved != nil {
			if err := json.Unmarshal(saved, &from); err != nil {
				t.Fatal(err)
			}
		}
		if random.IntN(4) == 0 { // a cursor written by hand
			for stream, p := range from {
				from[stream] = Position{Epoch: p.Epoch, Offset: p.Offset}
			}
		}
		left := random.IntN(60)
		err := Consume(t.Context(), FollowConfig{URL: b.url(), Log: "ORDERS", Cursor: from, Max: len(keys) - len(worked)}, func(r Received) error {
			if left--; left < 0 {
				return crash
			}
			if worked[r.MsgID] {
				t.Errorf("%s was delivered twice, the second time at %s %d", r.MsgID, r.Stream, r.Offset)
			}
			if r.Offset <= last[r.Stream] {
				t.Errorf("%s: %d after %d", r.Stream, r.Offset, last[r.Stream])
			}
			worked[r.MsgID], last[r.Stream] = true, r.Offset
			var err error
			saved, err = json.Marshal(r.Cursor())
			return err
		})
		if err != nil && !errors.Is(err, crash) {
			t.Fatalf("run %d: %v", restarts, err)
		}
		if t.Failed() || restarts > 1000 {
			t.Fatalf("%d of %d keys after %d runs", len(worked), len(keys), restarts)
		}
	}
	for key := range keys {
		if !worked[key] {
			t.Errorf("%s was never delivered", key)
		}
	}
}

// A region returns with a message that its producer had resent elsewhere, long after a reader processed that copy and
// restarted. The processed copy has its header stored in the body.
func TestLateDuplicateIsSkippedAfterARestart(t *testing.T) {
	b, r, keys := twoReplicas(t)
	var cursor Cursor
	consume := func(max int) (last Received) {
		t.Helper()
		err := Consume(t.Context(), FollowConfig{URL: b.url(), Log: "ORDERS", Cursor: cursor, Max: max}, func(r Received) error {
			last, cursor = r, r.Cursor()
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return last
	}
	consume(len(keys))
	again := uuidAt(longAgo.Add(time.Minute), 5000)
	e := replicaEntry(301, again, longAgo.Add(time.Minute))
	e.Header = fmt.Appendf(nil, "NATS/1.0\r\nX: %061000d\r\nNats-Msg-Id: %s\r\n\r\n", 0, again)
	r.apply(west, e)
	if got := consume(1); got.MsgID != again {
		t.Fatalf("%s, want %s", got.MsgID, again)
	}
	r.apply(south, replicaEntry(301, again, longAgo.Add(time.Hour)))
	r.apply(south, replicaEntry(302, "another", longAgo))
	if got := consume(1); got.MsgID != "another" {
		t.Errorf("%s was redelivered at %s %d", got.MsgID, got.Stream, got.Offset)
	}
}

// In the second region, origin and replica have swapped roles.
func TestFollowFailsOverToAnotherRegion(t *testing.T) {
	t.Parallel()
	home, away := newBroker(t), newBroker(t)
	here, there := home.region(), away.region()
	here.origin(east.Stream(), "orders.>")
	here.replica(west)
	there.replica(east)
	there.origin(west.Stream(), "orders.>")
	replicate := func(from, to *region, log geo.CommitLog, n int) {
		stream := must.Get(from.js.Stream(t.Context(), log.Stream()))(t)
		m := must.Get(stream.GetMsg(t.Context(), uint64(n)))(t)
		to.apply(log, entry.Entry{Offset: geo.Offset(n), Time: m.Time.UnixNano(), Subject: []byte(m.Subject), Body: m.Data})
	}
	for n := 1; n <= 7; n++ {
		here.publish(fmt.Sprintf("orders.east.%d", n), fmt.Sprintf("east %d", n))
		replicate(here, there, east, n)
		there.publish(fmt.Sprintf("orders.west.%d", n), fmt.Sprintf("west %d", n))
		if n <= 5 {
			replicate(there, here, west, n)
		}
	}
	count := 0
	next := map[geo.Region]int{}
	err := Follow(t.Context(), FollowConfig{URL: home.url() + "," + away.url(), Log: "ORDERS", Max: 14}, func(r Received) error {
		next[r.Origin]++
		want := fmt.Sprintf("%s %d", map[geo.Region]string{"us-east": "east", "eu-west": "west"}[r.Origin], next[r.Origin])
		if string(r.Body) != want || int(r.Offset) != next[r.Origin] || r.Damage != nil || len(r.Header["Nats-Expected-Last-Sequence"]) > 0 {
			t.Errorf("%+v, want %s", r, want)
		}
		if count++; count == 5 {
			home.stop()
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	home.start()
}

func TestFromNewCursorCoversIdleLogs(t *testing.T) {
	b, r := twoOrigins(t)
	r.replica(south)
	var cursor Cursor
	go func() {
		must.WaitFor(t, deadline, "a reader on each log", func() bool { return consumers(r, east)*consumers(r, west)*consumers(r, south) == 1 })
		r.publish("orders.new", "own")
	}()
	cfg := FollowConfig{URL: b.url(), Log: "ORDERS", From: FromNew(), Max: 1}
	if err := Consume(t.Context(), cfg, func(r Received) error { cursor = r.Cursor(); return nil }); err != nil {
		t.Fatal(err)
	}
	// Each origin replicates history, and then a new message. One of them was unknown when the reader started.
	tokyo := geo.CommitLog{Log: west.Log, Queue: west.Queue, Origin: "tokyo"}
	r.replica(tokyo)
	r.apply(west, westEntry(6, ""))
	r.apply(west, replicaEntry(7, "id", time.Now())) // its key existed before, but was never delivered
	for _, log := range []geo.CommitLog{south, tokyo} {
		r.apply(log, replicaEntry(1, "old "+log.Stream(), longAgo))
		r.apply(log, replicaEntry(2, "new "+log.Stream(), time.Now()))
	}
	cfg.Cursor, cfg.Max, cfg.Once = cursor, 3, true
	got := follow(t, cfg)
	for origin, want := range map[geo.Region]geo.Offset{"eu-west": 7, "ap-south": 2, "tokyo": 2} {
		if len(got[origin]) != 1 || got[origin][0].Offset != want {
			t.Errorf("from %s: %+v, want only offset %d", origin, got[origin], want)
		}
	}
}

func TestMismatchedCursors(t *testing.T) {
	b, r := twoOrigins(t)
	r.update(jetstream.StreamConfig{Subjects: []string{"orders.>"}, Metadata: map[string]string{"geomq.epochs": "2:0:1"}})
	for name, c := range map[string]Cursor{
		"times beyond the offset":    {east.Stream(): {Epoch: 1, Offset: 3, Times: "4"}},
		"no times":                   {east.Stream(): {Epoch: 1, Offset: 3, Times: "x"}},
		"an epoch that never was so": {east.Stream(): {Epoch: 3, Offset: 3}},
	} {
		err := Consume(t.Context(), FollowConfig{URL: b.url(), Log: "ORDERS", Cursor: c, Max: 1}, func(Received) error { return nil })
		if !errors.Is(err, ErrCursor) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
