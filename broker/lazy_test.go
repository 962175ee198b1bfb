package broker

import (
	"errors"
	"testing"

	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/private"
	"geomq/geo"
)

// Another log syncs every message. The policy must survive a configuration update and a restart.
func TestLazyLogIsNotSynced(t *testing.T) {
	skipOnEngine(t, "a sync policy for each stream")
	cfg := testConfig(t, "us-east")
	cfg.SyncAlways, cfg.Lazy = true, func(id geo.CommitLog) bool { return id == orders }
	b := openBroker(t, cfg)
	clicks := geo.CommitLog{Log: "CLICKS", Queue: geo.SoleQueue, Origin: "us-east"}
	open := func() *CommitLog {
		t.Helper()
		strict, err := b.OpenOrigin(deadline(t), streams.LogConfig{ID: clicks, Topics: []geo.Topic{"clicks.>"}})
		if err != nil {
			t.Fatal(err)
		}
		l := openOrigin(t, b)
		if err := errors.Join(strict.PutSeal(deadline(t), sealOf(0)), l.PutSeal(deadline(t), sealOf(0))); err != nil {
			t.Fatal(err)
		}
		return l
	}
	check := func(when string) {
		t.Helper()
		for stream, always := range map[string]bool{
			clicks.Stream(): true, storage.SealStream(clicks): true, orders.Stream(): false, storage.SealStream(orders): false,
		} {
			p, err := private.PolicyOf(b.api.Store(stream))
			if err != nil {
				t.Fatalf("%v: unexpected store layout", err)
			}
			if p.Always() != always || p.OnWrite.Load() != always || p.OnFlush.Load() {
				t.Errorf("%s %s flushes every message: %t", when, stream, p.Always())
			}
		}
	}
	l := open()
	check("opened,")
	if err := l.SetEpochs(deadline(t), geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 0, First: 1001}}); err != nil {
		t.Fatal(err)
	}
	check("changed,")
	if l.flusher() != nil {
		t.Error("an Appender waits for the disk")
	}
	if err := b.Restart(deadline(t)); err != nil {
		t.Fatal(err)
	}
	open()
	check("started again,")
}
