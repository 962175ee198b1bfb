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

	"geomq/broker"
	"geomq/broker/log/logstore"
	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

// streamDir returns a node's directory of us-east's log.
func streamDir(t testing.TB, r *Regions, node string) string {
	return filepath.Join(r.site(t, node).data, "jetstream", "APP", "streams", stream("us-east"))
}

// zeroSector overwrites 4 KiB of a node's block file, beginning at the ID of an entry that fill has published.
func zeroSector(t testing.TB, r *Regions, node string, entry int) {
	t.Helper()
	overwriteAt(t, r, node, entry, make([]byte, 4096))
}

func overwriteAt(t testing.TB, r *Regions, node string, entry int, with []byte) {
	t.Helper()
	if broker.UsesEngine {
		storetest.Corrupt(t, r.site(t, node).data, eastLog, geo.Offset(entry))
		return
	}
	id := fmt.Appendf(nil, holeKey+"\r\n", entry)
	files, _ := filepath.Glob(filepath.Join(streamDir(t, r, node), "msgs", "*.blk")) // the pattern is valid
	for _, path := range files {
		data, err := os.ReadFile(path)
		if at := bytes.Index(data, id); err == nil && at >= 0 {
			copy(data[at:], with)
			editBlock(t, path, func([]byte) []byte { return data })
			return
		}
	}
	t.Fatalf("%s has no entry %d", node, entry)
}

func awaitNoSalvagedFiles(t *testing.T, r *Regions, node string) {
	t.Helper()
	testkit.Await(t, convergeTimeout, func(context.Context) error {
		if _, err := os.Stat(filepath.Join(streamDir(t, r, node), "damaged")); err == nil {
			return fmt.Errorf("%s still keeps a corrupt file", node)
		}
		return nil
	})
}

// A sector among the replicated entries of the only block file is damaged while the origin is stopped. The entries behind it, which no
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
	zeroSector(t, r, "us-east", 100)
	r.Restart(t, "eu-west")
	r.Restart(t, "us-east")
	awaitRepaired(t, r, h, 240, "us-east", "eu-west")
	awaitNoSalvagedFiles(t, r, "us-east")
}

// A sector destroys entries that no other region has. The origin reports the loss, replicates the entries behind it, and reuses no offset.
func TestBadSectorInUnreplicatedEntriesIsWrittenOff(t *testing.T) {
	t.Parallel()
	for name, entry := range map[string]int{"middle": 120, "end": 238} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
			h := holeHistory()
			fill(t, r, h, 1, 100)
			holds(t, r, h, "eu-west", 100)
			r.Kill(t, "eu-west")
			fill(t, r, h, 101, 240)
			killAfterCheckpoint(t, r, "us-east")
			zeroSector(t, r, "us-east", entry)
			r.Restart(t, "eu-west")
			r.Restart(t, "us-east")
			awaitCommandText(t, r, "us-east", "log.epoch", true, "events")
			if offset := nextOffset(t, r); offset <= 240 {
				t.Errorf("I4: offset %d was acknowledged again", offset)
			}
			destroyed := 4096/holeBody + 1 // at most
			if broker.UsesEngine {
				destroyed = 256<<10/holeBody + 1 // a chunk
			}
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
		smallBlocks(c)
		c.Scrub.Rate = 0
		c.Logs[0].DedupeWindow = 100 * time.Millisecond // a start reads the entries within it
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
	zeroSector(t, r, "us-east", 150)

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
	awaitNoSalvagedFiles(t, r, "us-east")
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
	for node, entry := range map[string]int{"us-east": 300, "eu-west": 700} {
		shutDown(t, r, node)
		overwriteAt(t, r, node, entry, []byte("H"))
	}
	r.Restart(t, "us-east")
	r.Restart(t, "eu-west")
	awaitRepaired(t, r, h, entries, "us-east", "eu-west")
	verified(t, r)
}

// A replica loses all block files of a log that no longer begins at offset 1.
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
	files := filepath.Join(streamDir(t, r, "eu-west"), "msgs")
	if broker.UsesEngine {
		files = storetest.Parts(r.site(t, "eu-west").data)[eastLog]
	}
	if err := os.RemoveAll(files); err != nil {
		t.Fatal(err)
	}
	fill(t, r, h, 241, 250)
	r.Restart(t, "eu-west")
	awaitCount(150)
	verified(t, r)
}

// The only file of a running origin is removed. The server keeps writing to it, so it must be saved before it is closed.
func TestRemovedOpenFileIsWrittenAgain(t *testing.T) {
	if broker.UsesEngine {
		t.Skip("only JetStream's store writes a removed file again")
	}
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east"}})
	h := holeHistory()
	fill(t, r, h, 1, 50)
	path := filepath.Join(streamDir(t, r, "us-east"), "msgs", "1.blk")
	blockDamages["lost file"](t, path, 0)
	fill(t, r, h, 51, 60)
	testkit.Await(t, convergeTimeout, func(context.Context) error { _, err := os.Stat(path); return err })
	fill(t, r, h, 61, 70)
	r.Kill(t, "us-east")
	r.Restart(t, "us-east")
	awaitRepaired(t, r, h, 70, "us-east")
}

// An origin without replicas is killed right after an acknowledgement, and its file is then cut short.
func TestFileCutShortAfterKillReusesNoOffset(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east"}})
	fill(t, r, holeHistory(), 1, 50)
	r.Kill(t, "us-east")
	path := filepath.Join(streamDir(t, r, "us-east"), "msgs", "1.blk")
	if broker.UsesEngine {
		files, _ := filepath.Glob(filepath.Join(logstore.Dir(r.site(t, "us-east").data), "local", "wal", "*.wal")) // the pattern is valid
		path = files[len(files)-1]
	}
	editBlock(t, path, func(data []byte) []byte { return data[:(len(data)-100)|1] })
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
