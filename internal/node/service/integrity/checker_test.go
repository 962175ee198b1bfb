package integrity

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker"
	"geomq/broker/log/storage"
	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/testkit/must"
)

var orders = geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}

// withBroker runs use with a broker on the data directory.
func withBroker(t *testing.T, data string, use func(*broker.Broker, jetstream.JetStream)) {
	t.Helper()
	b, err := broker.Open(t.Context(), broker.Config{Name: "us-east-1", Cluster: "us-east", Data: data, Listen: "127.0.0.1:0", Secret: []byte("secret")})
	must.NoError(t, err)
	defer b.Close()
	nc := must.Get(nats.Connect(b.URL()))(t)
	defer nc.Close()
	js, err := jetstream.New(nc)
	must.NoError(t, err)
	use(b, js)
}

// newChecker returns a Checker for a node that starts after a clean shutdown.
func newChecker(t *testing.T, data string) *Checker {
	t.Helper()
	marker, err := checkpoint.Open(data)
	must.NoError(t, err)
	must.NoError(t, marker.Settle(orders.Stream()))
	must.NoError(t, marker.MarkClean())
	marker, err = checkpoint.Open(data)
	must.NoError(t, err)
	return New(Config{Data: data, Region: "us-east", Marker: marker, Writable: func() bool { return true }, Log: slog.New(slog.DiscardHandler)})
}

func repair(t *testing.T, c *Checker, wantFindings int) {
	t.Helper()
	findings, err := c.Repair()
	if err != nil || len(findings) != wantFindings {
		t.Fatalf("the findings are %q, want %d (%v)", findings, wantFindings, err)
	}
}

// decay changes a file's content, but not its modification time.
func decay(t *testing.T, path string, edit func([]byte) []byte) {
	t.Helper()
	v, err := readVersion(path)
	must.NoError(t, err)
	v.Data = edit(v.Data)
	must.NoError(t, writeVersion(path, v))
}

// ownStream is a client's stream, whose consumers are JetStream's.
const ownStream = "OWN"

// createConsumer creates a log and a client's stream with ten messages each, and a consumer on one of them that has acknowledged some.
func createConsumer(t *testing.T, data, stream string, acknowledged int) (dir string) {
	t.Helper()
	withBroker(t, data, func(b *broker.Broker, js jetstream.JetStream) {
		must.Get(b.OpenOrigin(t.Context(), streams.LogConfig{ID: orders, Topics: []geo.Topic{"orders.>"}}))(t)
		must.Get(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: ownStream, Subjects: []string{"own"}}))(t)
		for i := range 10 {
			must.Get(js.Publish(t.Context(), "orders.created", nil, jetstream.WithMsgID(fmt.Sprint(i))))(t)
			must.Get(js.Publish(t.Context(), "own", nil, jetstream.WithMsgID(fmt.Sprint(i))))(t)
		}
		consumer, err := js.CreateConsumer(t.Context(), stream, jetstream.ConsumerConfig{Durable: "AUDIT"})
		must.NoError(t, err)
		for range acknowledged {
			m, err := consumer.Next()
			must.NoError(t, err)
			must.NoError(t, m.DoubleAck(t.Context()))
		}
	})
	return filepath.Join(datadir.Stream(data, stream), "obs", "AUDIT")
}

func nextOffset(t *testing.T, data, stream string) (offset uint64) {
	t.Helper()
	withBroker(t, data, func(_ *broker.Broker, js jetstream.JetStream) {
		consumer, err := js.Consumer(t.Context(), stream, "AUDIT")
		must.NoError(t, err)
		offset = consumer.CachedInfo().Delivered.Stream + 1
	})
	return offset
}

func TestConsumerFilesAreRestored(t *testing.T) {
	damages := map[string]func(t *testing.T, path string){
		// In the state, this bit belongs to the last delivered offset. The file stays valid, and skips four messages.
		"flipped bit": func(t *testing.T, path string) {
			decay(t, path, func(data []byte) []byte { data[5] ^= 4; return data })
		},
		"emptied": func(t *testing.T, path string) { must.NoError(t, os.Truncate(path, 0)) },
		"removed": func(t *testing.T, path string) { must.NoError(t, os.Remove(path)) },
	}
	data := t.TempDir()
	dir := createConsumer(t, data, ownStream, 3)
	newChecker(t, data).Close()
	for _, file := range consumerFiles {
		for name, damage := range damages {
			t.Run(file+" "+name, func(t *testing.T) {
				damage(t, filepath.Join(dir, file))
				newChecker(t, data).Close() // must not copy the damage
				repair(t, newChecker(t, data), 1)
				if next := nextOffset(t, data, ownStream); next != 4 {
					t.Errorf("the consumer continues at offset %d, not 4", next)
				}
				newChecker(t, data).Close()
			})
		}
	}
}

// Unlike a group, a client's consumer has its position nowhere else.
func TestCursorSurvivesAnyDamagedRecord(t *testing.T) {
	for name, find := range map[string]func(s, sep []byte) int{"first": bytes.Index, "last": bytes.LastIndex} {
		t.Run(name, func(t *testing.T) {
			data := t.TempDir()
			createConsumer(t, data, orders.Stream(), 3)
			decay(t, filepath.Join(datadir.Stream(data, jsapi.CursorsStream), "msgs", "1.blk"), func(block []byte) []byte {
				block[find(block, []byte("AUDIT"))] ^= 1
				return block
			})
			repair(t, newChecker(t, data), 1)
			if next := nextOffset(t, data, orders.Stream()); next != 4 {
				t.Errorf("the consumer continues at offset %d, not 4", next)
			}
		})
	}
}

func TestRecreatedConsumerDoesNotGetStateOfItsPredecessor(t *testing.T) {
	data := t.TempDir()
	dir := createConsumer(t, data, ownStream, 3)
	newChecker(t, data).Close()
	must.NoError(t, os.RemoveAll(dir))
	createConsumer(t, data, ownStream, 0)
	must.NoError(t, os.RemoveAll(filepath.Join(dir, datadir.ConsumerStateFile)))
	repair(t, newChecker(t, data), 0)
	if next := nextOffset(t, data, ownStream); next != 1 {
		t.Errorf("the new consumer starts at offset %d", next)
	}
}

func TestSpareCopiesOfDeletedConsumersAreRemoved(t *testing.T) {
	data := t.TempDir()
	dir := createConsumer(t, data, ownStream, 1)
	c := newChecker(t, data)
	c.Close()
	before, _ := os.ReadDir(c.spares.dir)
	must.NoError(t, os.RemoveAll(dir))
	c.Close()
	if after, _ := os.ReadDir(c.spares.dir); len(after) != len(before)-1 {
		t.Errorf("%d of %d spare copies are left", len(after), len(before))
	}
}

var journalKeys = []string{"first", "second", "third"}

// damageJournal writes three records to the deletion journal, and flips a bit in the second.
func damageJournal(t *testing.T, data string) {
	t.Helper()
	createConsumer(t, data, ownStream, 0)
	withBroker(t, data, func(b *broker.Broker, _ jetstream.JetStream) {
		journal, err := b.OpenJournal(t.Context(), storage.JournalConfig{Name: "DELETIONS"})
		must.NoError(t, err)
		for _, key := range journalKeys {
			_, err = journal.Put(t.Context(), key, []byte("value of "+key))
			must.NoError(t, err)
		}
	})
	decay(t, filepath.Join(datadir.Stream(data, deletionsJournal), "msgs", "1.blk"), func(block []byte) []byte {
		block[bytes.Index(block, []byte("value of second"))] ^= 1
		return block
	})
}

func TestDamagedJournalKeepsItsValidRecords(t *testing.T) {
	data := t.TempDir()
	damageJournal(t, data)
	c := newChecker(t, data)
	repair(t, c, 1)
	if !c.cfg.Marker.Unclean(orders.Stream()) {
		t.Error("the log does not fetch the lost deletions")
	}
	if _, err := os.Stat(filepath.Join(c.damagedDir(deletionsJournal), "1.blk")); err != nil {
		t.Errorf("the original file was not kept: %v", err)
	}
	var keys []string
	withBroker(t, data, func(b *broker.Broker, _ jetstream.JetStream) {
		journal, err := b.OpenJournal(t.Context(), storage.JournalConfig{Name: "DELETIONS"})
		must.NoError(t, err)
		must.NoError(t, journal.Each(t.Context(), 1, func(r storage.Record) error {
			keys = append(keys, r.Key)
			return nil
		}))
	})
	if !slices.Equal(keys, []string{"first", "third"}) {
		t.Errorf("the journal has the keys %q", keys)
	}
	repair(t, newChecker(t, data), 0)
}

func TestRunningNodeRestartsOnlyIfThatRepairsDamage(t *testing.T) {
	data := t.TempDir()
	damageJournal(t, data)
	restarts := func(c *Checker) (requested bool) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			c.Run(ctx, func() { requested = true })
		})
		return requested
	}
	full := newChecker(t, data)
	full.cfg.Writable = func() bool { return false }
	if restarts(full) {
		t.Error("the node restarts although its disk is full")
	}
	if !restarts(newChecker(t, data)) {
		t.Error("the damage was not found")
	}
	repair(t, newChecker(t, data), 1)
	if restarts(newChecker(t, data)) {
		t.Error("the node restarts again after the repair")
	}
}

// A file is written, copied, and written again before the clock of the file system advances. The second write is not decay.
func TestSecondWriteWithSameModificationTimeIsKept(t *testing.T) {
	set := fileSet{names: []string{"tav.idx"}, valid: notEmpty}
	second := map[string]version{"tav.idx": {Modified: 7, Data: []byte("term 2")}}
	for recent, wantDamaged := range map[bool]int{true: 0, false: 1} {
		first := map[string]version{"tav.idx": {Modified: 7, Data: []byte("term 1"), Recent: recent}}
		if _, damaged := set.choose(second, first); len(damaged) != wantDamaged {
			t.Errorf("if the copy is recent (%t), the damaged files are %q", recent, damaged)
		}
	}
}
