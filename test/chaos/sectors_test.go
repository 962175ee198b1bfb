package chaos

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/log/logstore"
	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

// corruptEntry corrupts the chunk with an offset of us-east's log at a node.
func corruptEntry(t testing.TB, r *Regions, node string, offset geo.Offset) {
	t.Helper()
	storetest.Corrupt(t, r.site(t, node).data, eastLog, offset)
}

// A sector among the replicated entries is damaged while the origin is stopped. The entries behind it, which no
// other region has, survive.
func TestBadSectorSparesUnreplicatedEntries(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	h := holeHistory()
	fill(t, r, h, 1, 200)
	holds(t, r, h, "eu-west", 200)
	r.Kill(t, "eu-west")
	fill(t, r, h, 201, 240)
	killAfterCheckpoint(t, r, "us-east")
	corruptEntry(t, r, "us-east", 100)
	r.Restart(t, "eu-west")
	r.Restart(t, "us-east")
	awaitRepaired(t, r, h, 240, "us-east", "eu-west")
}

// A sector destroys entries that no other region has. The origin reports the loss, replicates the entries behind it, and reuses no offset.
func TestBadSectorInUnreplicatedEntriesIsWrittenOff(t *testing.T) {
	t.Parallel()
	for name, entry := range map[string]geo.Offset{"middle": 120, "end": 238} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
			h := holeHistory()
			fill(t, r, h, 1, 100)
			holds(t, r, h, "eu-west", 100)
			r.Kill(t, "eu-west")
			fill(t, r, h, 101, 240)
			killAfterCheckpoint(t, r, "us-east")
			corruptEntry(t, r, "us-east", entry)
			r.Restart(t, "eu-west")
			r.Restart(t, "us-east")
			awaitCommandText(t, r, "us-east", "log.epoch", true, "events")
			if offset := nextOffset(t, r); offset <= 240 {
				t.Errorf("I4: offset %d was acknowledged again", offset)
			}
			const destroyed = 256<<10/holeBody + 1 // at most a chunk
			testkit.Await(t, convergeTimeout, func(context.Context) error {
				if n := countEntries(t, r, "eu-west"); n < 241-destroyed {
					return fmt.Errorf("I14: only %d entries were replicated", n)
				}
				return nil
			})
			verified(t, r)
		})
	}
}

// A consumer is the first to read a damaged sector of a running origin. It waits for the repair, and skips nothing.
func TestConsumerWaitsForRepair(t *testing.T) {
	t.Parallel()
	t.Run("origin's stream", func(t *testing.T) { consumerWaitsForRepair(t, stream("us-east")) })
	t.Run("log", func(t *testing.T) { consumerWaitsForRepair(t, "ORDERS") })
}

func consumerWaitsForRepair(t *testing.T, streamName string) {
	t.Parallel()
	const entries = 240
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) {
		limitSize(c)
		c.Scrub.Rate = 0
	}})
	h := holeHistory()
	fill(t, r, h, 1, entries)
	holds(t, r, h, "eu-west", entries)
	shutDown(t, r, "us-east") // empties the server's cache
	r.Restart(t, "us-east")
	awaitCommandText(t, r, "us-east", "SAFE to lose eu-west: yes", true, "status")
	js := connect(t, r.site(t, "us-east").Region)
	consumer, err := js.CreateConsumer(t.Context(), streamName, jetstream.ConsumerConfig{AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	corruptEntry(t, r, "us-east", 150)

	for next, deadline := 1, time.Now().Add(convergeTimeout); next <= entries; {
		batch, err := consumer.Fetch(10, jetstream.FetchMaxWait(time.Second))
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("the consumer waits at offset %d: %v", next, err)
		}
		for m := range batch.Messages() {
			if id := m.Headers().Get(jetstream.MsgIDHeader); id != fmt.Sprintf(holeKey, next) {
				t.Fatalf("the consumer received %s instead of offset %d", id, next)
			}
			next++
		}
	}
	awaitLogged(t, r, "us-east", restoredText+"eu-west")
}

// Origin and replica each have a flipped bit in the same sealed block.
func TestHoldersWithCorruptEntriesInOneBlockRepairEachOther(t *testing.T) {
	t.Parallel()
	const entries = 1100
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	h := holeHistory()
	fill(t, r, h, 1, entries)
	holds(t, r, h, "eu-west", entries)
	awaitCommandText(t, r, "eu-west", "1,024", true, "log", "ls") // sealed
	for node, entry := range map[string]geo.Offset{"us-east": 300, "eu-west": 700} {
		shutDown(t, r, node)
		corruptEntry(t, r, node, entry)
	}
	r.Restart(t, "us-east")
	r.Restart(t, "eu-west")
	awaitRepaired(t, r, h, entries, "us-east", "eu-west")
	verified(t, r)
}

// A replica loses all segments of a log that no longer begins at offset 1.
func TestReplicaWithoutFilesResumes(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
	h := holeHistory()
	fill(t, r, h, 1, 240)
	holds(t, r, h, "eu-west", 240)
	if out, code := testkit.Run(t, "log", "purge", stream("us-east"), "--before", "101", "--yes", "--admin", r.admin("us-east")); code != 0 {
		t.Fatal(out)
	}
	awaitCount := func(want int) {
		t.Helper()
		testkit.Await(t, convergeTimeout, func(context.Context) error {
			if n := countEntries(t, r, "eu-west"); n != want {
				return fmt.Errorf("eu-west holds %d entries, not %d; links: %s", n, want, r.linksOf(t, "eu-west"))
			}
			return nil
		})
	}
	awaitCount(140)
	shutDown(t, r, "eu-west")
	if err := os.RemoveAll(storetest.Parts(r.site(t, "eu-west").data)[eastLog]); err != nil {
		t.Fatal(err)
	}
	fill(t, r, h, 241, 250)
	r.Restart(t, "eu-west")
	awaitCount(150)
	verified(t, r)
}

// An origin without replicas is killed right after an acknowledgement, and its WAL is then cut short.
func TestFileCutShortAfterKillReusesNoOffset(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east"}})
	fill(t, r, holeHistory(), 1, 50)
	r.Kill(t, "us-east")
	files, _ := filepath.Glob(filepath.Join(logstore.Dir(r.site(t, "us-east").data), "local", "wal", "*.wal")) // the pattern is valid
	editFile(t, files[len(files)-1], func(data []byte) []byte { return data[:len(bytes.TrimRight(data, "\x00"))-100] })
	r.Restart(t, "us-east")
	if offset := nextOffset(t, r); offset <= 50 {
		t.Errorf("I4: offset %d was acknowledged again", offset)
	}
}

// nextOffset publishes a message as soon as us-east's log is open, and returns its offset.
func nextOffset(t *testing.T, r *Regions) uint64 {
	t.Helper()
	js := connect(t, r.site(t, "us-east").Region)
	var ack *jetstream.PubAck
	testkit.Await(t, convergeTimeout, func(ctx context.Context) (err error) {
		ack, err = js.Publish(ctx, "orders.created.1", nil)
		return err
	})
	return ack.Sequence
}
