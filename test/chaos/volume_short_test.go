//go:build slow && lab

package chaos

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func onEachFileSystem(t *testing.T, test func(t *testing.T, kind string)) {
	for _, kind := range fileSystems {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			test(t, kind)
		})
	}
}

// startOnVolume starts us-east on a thin volume, and the other regions on none.
func startOnVolume(t *testing.T, kind string, configure func(*configs.Config), others ...string) (r *Regions, disk *volume) {
	t.Helper()
	r = StartRegions(t, Options{Regions: append([]string{"us-east"}, others...), Configure: func(c *configs.Config) {
		if configure != nil {
			configure(c)
		}
		if c.Region == "us-east" {
			disk = newThinVolume(t, kind, c.Data)
		}
	}})
	return r, disk
}

func TestSlowRemountedVolumeReusesNoOffset(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, kind string) {
		r, disk := startOnVolume(t, kind, flushAsync)
		h := holeHistory()
		fill(t, r, h, 1, 100)
		runTool(t, "sync", "--file-system", disk.dir)
		fill(t, r, h, 101, 200)
		disk.fail(t)
		r.Kill(t, "us-east")
		disk.remount(t)
		r.Restart(t, "us-east")
		if offset := nextOffset(t, r); offset <= 200 {
			t.Fatalf("I4: offset %d was acknowledged again", offset)
		}
		recorded(t, r, "us-east", control.LogEpoch, "ORDERS@us-east .*mounted again.*upper bound")
	})
}

func TestSlowIntactVolumeKeepsItsEpoch(t *testing.T) {
	onEachFileSystem(t, func(t *testing.T, kind string) {
		r, disk := startOnVolume(t, kind, nil)
		fill(t, r, holeHistory(), 1, 100)
		shutDown(t, r, "us-east")
		disk.reattach(t)
		r.Restart(t, "us-east")
		if offset := nextOffset(t, r); offset != 101 {
			t.Fatalf("the log continues at %d on the reattached volume, not at 101", offset)
		}

		// A restarted container gets a new bind mount.
		r.Kill(t, "us-east")
		runTool(t, "mount", "--bind", disk.dir, disk.dir)
		defer runTool(t, "umount", "-l", disk.dir)
		r.Restart(t, "us-east")
		if offset := nextOffset(t, r); offset != 102 {
			t.Errorf("the log continues at %d on a new bind mount, not at 102", offset)
		}
	})
}

// A volume is replaced by a snapshot from a clean shutdown. No other region can tell the node that it is outdated.
func TestSlowRestoredVolumeSnapshotReusesNoOffset(t *testing.T) {
	r, disk := startOnVolume(t, "ext4", nil)
	h := holeHistory()
	fill(t, r, h, 1, 100)
	shutDown(t, r, "us-east")
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	runTool(t, "umount", disk.dir)
	runTool(t, "cp", disk.image, snapshot)
	disk.mount(t)
	r.Restart(t, "us-east")
	fill(t, r, h, 101, 200)
	shutDown(t, r, "us-east")
	disk.image = snapshot
	disk.remount(t)
	r.Restart(t, "us-east")
	if offset := nextOffset(t, r); offset <= 200 {
		t.Fatalf("I4: offset %d was acknowledged again", offset)
	}
	recorded(t, r, "us-east", control.NodeStarted, "copied data directory")
}

// The fsync of a message fails, and the producer retries. The node either notices the failure, or is killed first. The kernel
// may also evict the message meanwhile.
func TestSlowRetryAfterFailedSyncIsOnDisk(t *testing.T) {
	for _, name := range []string{"running", "killed", "running and evicted", "killed and evicted"} {
		t.Run(name, func(t *testing.T) {
			onEachFileSystem(t, func(t *testing.T, kind string) {
				retryAfterFailedSync(t, kind, strings.Contains(name, "killed"), strings.Contains(name, "evicted"))
			})
		})
	}
}

func retryAfterFailedSync(t *testing.T, kind string, killed, evicted bool) {
	r, disk := startOnVolume(t, kind, nil)
	fill(t, r, holeHistory(), 1, 20)
	js := connect(t, r.site(t, "us-east").Region)
	body := make([]byte, 4*largeBody)
	rand.Read(body) // incompressible, so that the WAL needs new blocks
	extend := disk.exhaustPool(t)
	if _, err := js.PublishAsync("orders.created.1", body, jetstream.WithMsgID("retried")); err != nil {
		t.Fatal(err)
	}
	awaitLogged(t, r, "us-east", "a shard has failed")
	if evicted {
		evictWAL(r.site(t, "us-east"))
	}
	if killed {
		r.Kill(t, "us-east")
		extend()
		r.Restart(t, "us-east")
	} else {
		extend()
	}
	var ack *jetstream.PubAck
	testkit.Await(t, convergeTimeout, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		ack, err = js.Publish(ctx, "orders.created.1", body, jetstream.WithMsgID("retried"))
		return err
	})
	if !killed {
		recorded(t, r, "us-east", control.EngineFailing, "sync")
	}

	shutDown(t, r, "us-east")
	disk.remount(t)
	r.Restart(t, "us-east")
	log, err := connect(t, r.site(t, "us-east").Region).Stream(t.Context(), stream("us-east"))
	if err != nil {
		t.Fatal(err)
	}
	stored, err := log.GetMsg(t.Context(), ack.Sequence)
	if err != nil || !bytes.Equal(stored.Data, body) {
		t.Fatalf("I1: the retry was acknowledged as %+v, but is not on the disk: %v", ack, err)
	}
	if n := countEntries(t, r, "us-east"); n != 21 {
		t.Errorf("I1: the log has %d messages, not 21", n)
	}
}

// Writeback fails after a message was acknowledged with flush: async, and the node is killed. The kernel may evict the
// message meanwhile. Its offset is not used again, and whatever the next start finds in the page cache reaches the disk.
func TestSlowFailedWritebackReusesNoOffset(t *testing.T) {
	for name, evicted := range map[string]bool{"cached": false, "evicted": true} {
		t.Run(name, func(t *testing.T) {
			onEachFileSystem(t, func(t *testing.T, kind string) { failWriteback(t, kind, evicted) })
		})
	}
}

func failWriteback(t *testing.T, kind string, evicted bool) {
	r, disk := startOnVolume(t, kind, flushAsync)
	h := holeHistory()
	fill(t, r, h, 1, 20)
	recorded(t, r, "us-east", control.NodeStarted, "started")
	extend := disk.exhaustPool(t)
	fillWith(t, r, h, 21, 21, 4*largeBody)
	awaitLogged(t, r, "us-east", "a shard has failed")
	r.Kill(t, "us-east")
	if evicted {
		evictWAL(r.site(t, "us-east"))
	}
	extend()
	r.Restart(t, "us-east")
	if offset := nextOffset(t, r); offset <= 21 {
		t.Fatalf("I4: offset %d was acknowledged again", offset)
	}
	stored := countEntries(t, r, "us-east")
	shutDown(t, r, "us-east")
	disk.remount(t)
	r.Restart(t, "us-east")
	if n := countEntries(t, r, "us-east"); n != stored || n < 21 {
		t.Errorf("I1: the log had %d messages, but its disk has %d", stored, n)
	}
}

// corruptOnDevice changes the chunk with an offset of us-east's log on the device, but not in the page cache. It returns the chunk's offsets.
func (v *volume) corruptOnDevice(t *testing.T, offset geo.Offset) geo.Range {
	t.Helper()
	chunk := storetest.Find(t, v.dir, eastLog, offset)[0]
	segment := must.Get(os.ReadFile(chunk.Path))(t)
	beginning := segment[chunk.Position:][:16] // it has the chunk's checksum
	runTool(t, "sync", "--file-system", v.dir)
	at := bytes.Index(must.Get(os.ReadFile(v.image))(t), beginning)
	if at < 0 {
		t.Fatalf("the device has no chunk with offset %d", offset)
	}
	device, err := os.OpenFile(v.image, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	if _, err := device.WriteAt([]byte{^beginning[0]}, int64(at)); err != nil {
		t.Fatal(err)
	}
	return chunk.Offsets
}

func TestSlowVerifyReadsTheDisk(t *testing.T) {
	r, disk := startOnVolume(t, "ext4", func(c *configs.Config) { c.Scrub.Rate = 0 }, "eu-west")
	h := holeHistory()
	fill(t, r, h, 1, 200)
	holds(t, r, h, "eu-west", 200)
	verified(t, r)
	disk.corruptOnDevice(t, 150)
	out, code := testkit.Run(t, "verify", "--admin", r.admin("us-east"))
	// The repair may finish before verify looks for the offset that differs.
	if code == 0 && !strings.Contains(r.Output(t, "us-east"), restoredText) {
		t.Fatalf("verify did not find the corrupt entry:\n%s", out)
	}
	awaitLogged(t, r, "us-east", restoredText+"eu-west")
	awaitRepaired(t, r, h, 200, "us-east")
	verified(t, r)
}

// One corrupt entry is in a sealed block in the middle of the log, and one is after the last seal.
func TestSlowScrubberReadsTheDisk(t *testing.T) {
	const entries = 4200
	r, disk := startOnVolume(t, "ext4", func(c *configs.Config) { c.Scrub.Rate = 100 << 20 }, "eu-west")
	h := holeHistory()
	fillWith(t, r, h, 1, entries, 8<<10)
	holds(t, r, h, "eu-west", entries)
	// A round begins at each start, and reads only the blocks that are sealed by then.
	awaitCommandText(t, r, "eu-west", "4,096", true, "log", "ls")
	shutDown(t, r, "us-east")
	corrupt := []geo.Range{disk.corruptOnDevice(t, 2500), disk.corruptOnDevice(t, 4150)}
	r.Restart(t, "us-east")
	for _, offsets := range corrupt {
		awaitLogged(t, r, "us-east", fmt.Sprintf("%d…%d", offsets.First, offsets.Last))
	}
	awaitRepaired(t, r, h, entries, "us-east")
}

// The space that a broker reserves must leave most of a small volume to messages. It must also suffice for a start and a purge after
// another program has taken the rest.
func TestSlowSmallVolumeFillsUpAndIsPurged(t *testing.T) {
	const size = 128 << 20
	var disk *volume
	r := StartRegions(t, Options{Regions: []string{"us-east"}, Configure: func(c *configs.Config) { disk = newVolumeOfSize(t, c.Data, size) }})
	js := connect(t, r.site(t, "us-east").Region)
	body := make([]byte, largeBody)
	var last uint64
	for {
		rand.Read(body)
		ack, err := js.Publish(t.Context(), "orders.created.1", body)
		if err != nil {
			t.Logf("message %d is refused: %v", last+1, err)
			break
		}
		last = ack.Sequence
	}
	if last*largeBody < size/2 || strings.Contains(r.Output(t, "us-east"), "a shard has failed") {
		t.Fatalf("the volume took %d bytes of messages, or was full before they were refused", last*largeBody)
	}

	r.Kill(t, "us-east")
	disk.fill(t, filepath.Join(disk.dir, "other"))
	r.Restart(t, "us-east")
	if stored := countStored(t, r, "us-east"); stored < int(last) {
		t.Fatalf("I1: %d of %d messages are left", stored, last)
	}
	if out, code := testkit.Run(t, "log", "purge", stream("us-east"), "--before", fmt.Sprint(last/2), "--yes", "--admin", r.admin("us-east")); code != 0 {
		t.Fatal(out)
	}
	if offset := nextOffset(t, r); offset <= last {
		t.Errorf("I4: offset %d was acknowledged again", offset)
	}
}
