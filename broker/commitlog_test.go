package broker

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/testkit"
)

func TestReplicaMayBeginAnywhere(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "eu-west")
	b := openBroker(t, cfg)
	l := openReplica(t, b, 1_000_001)
	if e := extentOf(t, l); e.First != 1_000_001 || e.Last != 1_000_000 || e.Entries != 0 {
		t.Fatalf("new replica holds %+v", e)
	}
	want := makeEntries(1_000_001, 1_000_500)
	appendAll(t, l, logstore.AppenderConfig{Last: 1_000_000}, want)
	sameEntries(t, readTo(t, l, 1_000_001, 1_000_500), want)
	// The first offset applies only at creation.
	again := openReplica(t, b, 2_000_000)
	if e := extentOf(t, again); e.First != 1_000_001 || e.Last != 1_000_500 {
		t.Fatalf("opened again, it holds %+v", e)
	}
	b.Close()
	again = openReplica(t, openBroker(t, cfg), 3_000_000)
	sameEntries(t, readTo(t, again, 1_000_001, 1_000_500), want)
}

func TestTrimRemovesFromTheFront(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 100))
	for _, step := range []struct{ trim, first geo.Offset }{{1, 1}, {41, 41}, {20, 41}, {101, 101}} {
		if err := l.Trim(deadline(t), step.trim); err != nil {
			t.Fatal(err)
		}
		if e := extentOf(t, l); e.First != step.first || e.Last != 100 {
			t.Fatalf("after trimming to %d the extent is %+v", step.trim, e)
		}
	}
	if err := l.Trim(deadline(t), 102); !errors.Is(err, logstore.ErrBeyondEnd) {
		t.Fatalf("got %v", err)
	}
	appendAll(t, l, logstore.AppenderConfig{Last: 100}, makeEntries(101, 110))
	sameEntries(t, readTo(t, l, 101, 110), makeEntries(101, 110))
}

// An operator's purge must not make a live log skip offsets.
func TestTrimLiveOrigin(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	origin := openOrigin(t, b)
	publish := func() {
		t.Helper()
		if _, err := b.Conn().Request("orders.created", []byte("x"), testkit.RequestTimeout); err != nil {
			t.Fatal(err)
		}
	}
	for range 10 {
		publish()
	}
	if err := origin.Trim(deadline(t), 11); err != nil {
		t.Fatal(err)
	}
	publish()
	if e := extentOf(t, origin); e.First != 11 || e.Last != 11 {
		t.Fatalf("after trimming to 11 and one write the extent is %+v", e)
	}
	if err := origin.Trim(deadline(t), 13); !errors.Is(err, logstore.ErrBeyondEnd) {
		t.Fatalf("got %v", err)
	}
}

func TestRestartKeepsEverything(t *testing.T) {
	for name, sync := range map[string]bool{"lazy": false, "sync always": true} {
		t.Run(name, func(t *testing.T) {
			cfg := testConfig(t, "eu-west")
			cfg.Lazy = func(geo.CommitLog) bool { return !sync }
			b := openBroker(t, cfg)
			l := openReplica(t, b, 1)
			appendAll(t, l, logstore.AppenderConfig{}, makeEntries(1, 700))
			epochs := geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 700, First: 10_701}}
			if err := l.SetEpochs(deadline(t), epochs); err != nil {
				t.Fatal(err)
			}
			id := b.ServerID()
			if err := errors.Join(b.Close(), b.Close()); err != nil {
				t.Fatal(err)
			}
			b = openBroker(t, cfg)
			if b.ServerID() == id {
				t.Fatal("a restart shows another server id")
			}
			l, err := b.Lookup(deadline(t), orders)
			if err != nil || l.Role() != logdef.Replica {
				t.Fatalf("got %v, %v", l, err)
			}
			if e := extentOf(t, l); e.Last != 700 || e.Entries != 700 || e.Epochs.String() != epochs.String() {
				t.Fatalf("the log holds %+v", e)
			}
			appendAll(t, l, logstore.AppenderConfig{Last: 700}, makeEntries(701, 710))
			sameEntries(t, readTo(t, l, 1, 710), makeEntries(1, 710))
		})
	}
}

func TestEpochsAreAppendOnly(t *testing.T) {
	l := openReplica(t, openBroker(t, testConfig(t, "eu-west")), 1)
	if err := l.SetEpochs(deadline(t), geo.FirstEpochs()); err != nil {
		t.Fatal(err)
	}
	for _, epochs := range []geo.Epochs{nil, {{Number: 2, PrevEnd: 5, First: 10}}} {
		if err := l.SetEpochs(deadline(t), epochs); !errors.Is(err, geo.ErrEpochs) {
			t.Errorf("%v: got %v", epochs, err)
		}
	}
}

func TestLookupAndList(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	if _, err := b.Lookup(deadline(t), orders); !errors.Is(err, ErrNoLog) {
		t.Fatalf("got %v", err)
	}
	openOrigin(t, b)
	other := geo.CommitLog{Log: "ORDERS", Queue: 3, Origin: "ap-south"}
	replica, err := b.OpenReplica(deadline(t), logdef.ReplicaConfig{ID: other})
	if err != nil {
		t.Fatal(err)
	}
	appendAll(t, replica, logstore.AppenderConfig{}, makeEntries(1, 5))
	held, err := b.CommitLogs(deadline(t))
	if err != nil || len(held) != 2 {
		t.Fatalf("got %+v, %v", held, err)
	}
	if h := held[0]; h.ID != other || h.Role != logdef.Replica || h.Extent.Last != 5 || h.Leader != "us-east-1" {
		t.Errorf("got %+v", h)
	}
	if h := held[1]; h.ID != orders || h.Role != logdef.Origin || h.Extent.Epochs.Latest().Number != 1 {
		t.Errorf("got %+v", h)
	}
	if _, err := held, replica.SetEpochs(deadline(t), geo.FirstEpochs()); err != nil {
		t.Fatal(err)
	}
}

func TestConcurrentOpenOrigin(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			if _, err := b.OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}}); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if held, err := b.CommitLogs(deadline(t)); err != nil || len(held) != 1 {
		t.Fatalf("got %+v, %v", held, err)
	}
}

func TestOpenOriginUpdatesSettings(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	openOrigin(t, b)
	cfg := logdef.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>", "refunds.*"}, MaxAge: time.Hour, MaxBytes: 1 << 20,
		MaxEntries: 1000, DedupeWindow: time.Minute, MaxMsgSize: 1000}
	if _, err := b.OpenOrigin(deadline(t), cfg); err != nil {
		t.Fatal(err)
	}
	info, err := b.api.StreamInfo(deadline(t), orders.Stream())
	if err != nil {
		t.Fatal(err)
	}
	if c := info.Config; len(c.Subjects) != 2 || c.MaxAge != time.Hour || c.MaxBytes != 1<<20 || c.MaxMsgs != 1000 ||
		c.Duplicates != time.Minute || c.MaxMsgSize != 1000 {
		t.Fatalf("the stream is %+v", c)
	}
	cfg.MaxAge = 10 * time.Second // shorter than the window
	if _, err := b.OpenOrigin(deadline(t), cfg); err != nil {
		t.Fatal(err)
	}
}

func TestReplicasAreNotAdopted(t *testing.T) {
	b := openBroker(t, testConfig(t, "us-east"))
	openOrigin(t, b)
	_, err := b.OpenReplica(deadline(t), logdef.ReplicaConfig{ID: orders})
	var conflict *jsapi.ConflictError
	if !errors.As(err, &conflict) || !strings.Contains(err.Error(), `"origin", not "replica"`) {
		t.Fatalf("got %v", err)
	}
	overlap := geo.CommitLog{Log: "OTHER", Queue: geo.SoleQueue, Origin: "us-east"}
	_, err = b.OpenOrigin(deadline(t), logdef.LogConfig{ID: overlap, Topics: []geo.Topic{"orders.created"}})
	if !errors.As(err, &conflict) || !strings.Contains(err.Error(), "orders.created") {
		t.Fatalf("got %v", err)
	}
}
