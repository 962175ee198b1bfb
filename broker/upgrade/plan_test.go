package upgrade

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logdef"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

// snapshot returns a copy of the broker's data directory.
func (b *oldBroker) snapshot() (data string) {
	b.stop()
	data = b.t.TempDir()
	must.NoError(b.t, os.CopyFS(data, os.DirFS(b.data)))
	b.start()
	return data
}

// planOf returns the plan for the brokers a, b and so on, which have these data directories.
func planOf(t *testing.T, mayBeTruncated bool, directories ...string) *plan {
	inventories := map[string]*inventory{}
	for i, data := range directories {
		cfg := &Config{Data: data, Broker: string(rune('a' + i)), Conversion: Conversion{Log: discard}}
		inventories[cfg.Broker] = must.Get(takeInventory(t.Context(), cfg))(t)
	}
	return must.Get(newPlan(inventories, mayBeTruncated))(t)
}

func replaceIn(t *testing.T, data, stream, file, old, replacement string) {
	path := filepath.Join(datadir.Stream(data, stream), file)
	text := must.Get(os.ReadFile(path))(t)
	if !bytes.Contains(text, []byte(old)) {
		t.Fatalf("%s does not contain %s", path, old)
	}
	must.NoError(t, os.WriteFile(path, bytes.Replace(text, []byte(old), []byte(replacement), 1), 0o600))
}

func TestMetadataWithAValidChecksumIsPreferred(t *testing.T) {
	b := newOldBroker(t)
	b.publish("orders.a", "1")
	consumer := must.Get(b.orders.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "own"}))(t)
	intact := b.snapshot()
	later := b.snapshot()
	replaceIn(t, later, orders.Stream(), server.JetStreamMetaFile, `"Created":"2`, `"Created":"3`)
	b.publish("orders.a", "2")
	longer := b.snapshot()
	replaceIn(t, longer, orders.Stream(), server.JetStreamMetaFile, "1:0:1", "1:0:3")
	replaceIn(t, longer, orders.Stream(), "obs/own/meta.inf", `"Created":"2`, `"Created":"3`)

	p := planOf(t, false, intact, later, longer)
	if created := consumersOf(p.copies[orders.Stream()])["own"].Created; created.Year() != consumer.CachedInfo().Created.Year() {
		t.Errorf("the consumer was created at %s", created)
	}
	image := must.Get(p.logImage(orders.Stream(), false))(t)
	if epochs := image.Config.Metadata[logdef.EpochsKey]; epochs != "1:0:1" || !image.Created.Equal(b.orders.CachedInfo().Created) {
		t.Errorf("the log has the epochs %s, and was created at %s", epochs, image.Created)
	}
	if image.Offsets.Last != 2 {
		t.Errorf("the log has %s, although a copy with a wrong checksum has more intact entries", image.Offsets)
	}
}

func TestCursorsAreTakenFromTheNewestIntactRecords(t *testing.T) {
	b := newOldBroker(t)
	b.create(jsapi.CursorsStream, "journal", cursorsPrefix+"*")
	write := func(log string, index uint64, data string) {
		header := append([]byte{cursorVersion, endsBatch}, make([]byte, 8)...)
		if index == 0 {
			header[1] |= beginsSnapshot
		}
		b.publish(cursorsPrefix+log, string(binary.BigEndian.AppendUint64(header, index))+data)
	}
	write("A", 0, "<a0>")
	write("B", 0, "<b0>")
	write("A", 1, "<a1>")
	intact := b.snapshot()
	write("B", 1, "<b1>")
	longer := b.snapshot()
	replaceIn(t, longer, jsapi.CursorsStream, "msgs/1.blk", "<a0>", "....")

	p := planOf(t, false, intact, longer)
	if got, want := fmt.Sprintf("%s", p.cursors), "map[A:[<a0> <a1>] B:[<b0> <b1>]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The node reports the damage of a journal, and asks the other regions for the records.
func TestJournalEndsInDamageIfItsRaftLogWasNotApplied(t *testing.T) {
	b := newOldBroker(t)
	const ledger = "GEOMQ-LEDGER"
	b.create(ledger, "journal", "geomq.j.*")
	b.publish("geomq.j.a", "1")
	data := b.snapshot()
	for mayBeTruncated, want := range map[bool]geo.Ranges{false: nil, true: {{First: 2, Last: 2}}} {
		if image := planOf(t, mayBeTruncated, data).journalImage(ledger); !slices.Equal(image.Damaged, want) {
			t.Errorf("if mayBeTruncated is %t, the damage is %v", mayBeTruncated, image.Damaged)
		}
	}
}

func TestImportsOfEqualCopiesAreSpreadOverTheBrokers(t *testing.T) {
	inventories := map[string]*inventory{"a": {}, "b": {}, "c": {}}
	for broker, v := range inventories {
		for queue := range 30 {
			v.copies = append(v.copies, &streamCopy{Name: fmt.Sprintf("ORDERS-%d@us-east", queue), Broker: broker})
		}
	}
	p := must.Get(newPlan(inventories, false))(t)
	for broker := range inventories {
		c := conversion{cfg: &Config{Broker: broker}}
		if n := len(c.sources(p)); n < 5 {
			t.Errorf("%s imports %d of 30 logs", broker, n)
		}
	}
}
