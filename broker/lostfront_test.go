package broker

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"geomq/broker/log/blocks"
	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

// frontLog is an origin whose block files hold about 80 messages.
type frontLog struct {
	*testing.T
	cfg    Config
	log    streams.LogConfig
	broker *Broker
	origin *CommitLog
}

func (f *frontLog) file(name string) string {
	return filepath.Join(datadir.Stream(f.cfg.Data, orders.Stream()), "msgs", name)
}

func (f *frontLog) open() {
	var err error
	f.broker = openBroker(f, f.cfg)
	f.origin, err = f.broker.OpenOrigin(deadline(f), f.log)
	must.NoError(f, err)
}

func (f *frontLog) openAfterCrash() {
	_, err := blocks.RecoverIndexes(f.cfg.Data, "", slog.New(slog.DiscardHandler))
	must.NoError(f, err)
	f.open()
}

// publish sends messages while more returns true for the number sent so far.
func (f *frontLog) publish(more func(sent int) bool) {
	conn := connect(f.T, f.broker)
	defer conn.Close()
	for sent := 0; more(sent); sent++ {
		_, err := conn.Request("orders.created", make([]byte, 100_000), time.Minute)
		must.NoError(f, err)
	}
}

// A log that has lost its oldest file must not look trimmed, whatever its retention and however old its index.
func TestLostOldestFileIsToldFromRetention(t *testing.T) {
	if UsesEngine {
		t.Skip("only JetStream's store takes lost oldest entries for trimmed ones")
	}
	skipOnEngine(t, "block files")
	t.Parallel()
	five := func(_ *frontLog, sent int) bool { return sent < 5 }
	untilRemoved := func(f *frontLog, _ int) bool {
		_, err := os.Stat(f.file("1.blk"))
		return err == nil
	}
	for name, c := range map[string]struct {
		log     streams.LogConfig
		more    func(f *frontLog, sent int) bool // publishes after the index was written
		index   func(written []byte) []byte      // returns the index at the next start; nil removes it
		retains bool                             // retention removes the file, and nothing is lost
	}{
		"below the size limit":   {log: streams.LogConfig{MaxBytes: 1 << 30}, more: five},
		"at the size limit":      {log: streams.LogConfig{MaxBytes: 18 << 20}, more: five},
		"at the count limit":     {log: streams.LogConfig{MaxEntries: 190}, more: five},
		"removed by size":        {log: streams.LogConfig{MaxBytes: 20 << 20}, more: untilRemoved, retains: true},
		"removed by count":       {log: streams.LogConfig{MaxEntries: 210}, more: untilRemoved, retains: true},
		"without an index":       {more: five, index: func([]byte) []byte { return nil }},
		"with a truncated index": {more: five, index: func(written []byte) []byte { return written[:len(written)/2] }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := &frontLog{T: t, cfg: testConfig(t, "us-east"), log: c.log}
			f.cfg.Boot, f.log.ID, f.log.Topics = "boot", orders, []geo.Topic{"orders.>"}
			f.open()
			f.publish(func(sent int) bool { return sent < 200 })
			f.broker.Close()
			index, err := os.ReadFile(f.file("index.db"))
			must.NoError(f, err)
			f.open() // writes a checkpoint
			f.publish(func(sent int) bool { return c.more(f, sent) })
			before := extentOf(t, f.origin)
			f.broker.Close()

			if c.index != nil {
				index = c.index(index)
			}
			if must.NoError(f, os.Remove(f.file("index.db"))); index != nil {
				must.NoError(f, os.WriteFile(f.file("index.db"), index, 0o600))
			}
			if !c.retains {
				must.NoError(f, os.Remove(f.file("1.blk")))
			}
			f.openAfterCrash()
			after := extentOf(t, f.origin)
			missing, err := f.origin.Missing(deadline(t), after.Range())
			if err != nil || after.First > before.First || c.retains != (len(missing) == 0) {
				t.Errorf("the log had %s, and now has %s without %s (%v)", before.Range(), after.Range(), missing, err)
			}
		})
	}
}

// A log that loses its only file while its index survives must not look empty at its old end, as if it had been purged.
func TestLostOnlyFileDoesNotLookTrimmed(t *testing.T) {
	if UsesEngine {
		t.Skip("only JetStream's store takes lost oldest entries for trimmed ones")
	}
	skipOnEngine(t, "block files")
	t.Parallel()
	f := &frontLog{T: t, cfg: testConfig(t, "us-east"), log: streams.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}}}
	reported := false
	f.cfg.TailLost = func(geo.CommitLog) error {
		reported = true
		return nil
	}
	f.open()
	f.publish(func(sent int) bool { return sent < 5 })
	f.broker.Close()
	must.NoError(f, os.Remove(f.file("1.blk")))
	f.open()
	if extent := extentOf(t, f.origin); extent.First > 1 || !reported {
		t.Errorf("the log has %s, and its loss was reported: %t", extent.Range(), reported)
	}
}

// While the broker is down, the oldest file is lost, and only its first message expires.
func TestLostOldestFileIsToldFromExpiry(t *testing.T) {
	if UsesEngine {
		t.Skip("only JetStream's store takes lost oldest entries for trimmed ones")
	}
	skipOnEngine(t, "block files")
	t.Parallel()
	const maxAge = time.Hour
	f := &frontLog{T: t, cfg: testConfig(t, "us-east"), log: streams.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}, Fenced: true, MaxAge: maxAge}}
	f.open()
	must.NoError(f, f.origin.BeginRestore(deadline(t), 100))
	entries, expiry := makeEntries(1, 100), time.Now().Add(time.Second)
	for i := range entries {
		entries[i].Body = make([]byte, 100_000)
	}
	entries[0].Kept = expiry.Add(-maxAge).UnixNano()
	appendAll(t, f.origin, storage.AppenderConfig{}, entries)
	f.broker.Close()
	must.NoError(f, os.Remove(f.file("1.blk")))
	time.Sleep(time.Until(expiry))
	f.openAfterCrash()
	if extent := extentOf(t, f.origin); extent.First > 2 {
		t.Errorf("the log has %s", extent.Range())
	}
}
