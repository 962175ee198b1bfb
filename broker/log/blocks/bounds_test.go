package blocks

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/geo"
)

func TestCorruptBoundsAreIgnored(t *testing.T) {
	dir := t.TempDir()
	want := boundsRecord{Bounds: private.Bounds{Floor: 10, FloorBlock: 2, End: 1 << 60, EndBlock: 7}, reserved: 300}
	if err := writeBounds(dir, want); err != nil || readBounds(dir) != want {
		t.Fatalf("read %+v, want %+v: %v", readBounds(dir), want, err)
	}
	for bit := range 8 * len(want.encode()) {
		text := want.encode()
		text[bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(filepath.Join(dir, boundsFile), text, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := readBounds(dir); got != (boundsRecord{}) {
			t.Fatalf("with bit %d flipped, the record is %+v", bit, got)
		}
	}
}

func TestLostFront(t *testing.T) {
	known := private.Bounds{Floor: 100, FloorBlock: 3}
	for name, c := range map[string]struct {
		known private.Bounds
		head  private.Head
		want  uint64 // the number of lost offsets
	}{
		"the oldest file is partly expired": {known, private.Head{First: 80, Block: 3}, 0},
		"it was compacted":                  {known, private.Head{First: 120, Block: 3}, 0},
		"its beginning is corrupt":          {known, private.Head{First: 120, Block: 3, Corrupt: true}, 20},
		"only expired entries are corrupt":  {known, private.Head{First: 90, Block: 3, Corrupt: true}, 0},
		"it is gone":                        {known, private.Head{First: 150, Block: 4}, 50},
		"retention was about to remove it":  {known, private.Head{First: 100, Block: 4}, 0},
		"nothing is known":                  {private.Bounds{}, private.Head{First: 150, Block: 4}, 0},
	} {
		if got := lostFront(c.known, c.head, c.head.First); got.Len() != c.want {
			t.Errorf("%s: offsets %s are lost, want %d", name, got, c.want)
		}
	}
}

// Retention removes files at a rate that at most doubles from one tick to the next. Whenever the power fails, the synced record
// explains the removed files. It is synced at most once for every few ticks.
func TestReservedFloorCoversRetention(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		perBlock := geo.Offset(rapid.IntRange(1000, 100_000).Draw(t, "entries per file"))
		at := func(floor geo.Offset) (private.Bounds, geo.Offset) {
			block := (floor - 1) / perBlock
			return private.Bounds{Floor: floor, FloorBlock: uint32(block) + 1}, (block + 1) * perBlock
		}
		var last, synced boundsRecord
		floor, rate, syncs := geo.Offset(1), 100, 0
		const ticks = 100
		for range ticks {
			now, floorBlockEnd := at(floor)
			next, durable := reserve(last, now, floorBlockEnd)
			if last = next; durable {
				synced = next
				syncs++
			}
			rate = rapid.IntRange(max(rate/2, 100), min(2*rate, 200_000)).Draw(t, "rate")
			floor += geo.Offset(rate)
			now, floorBlockEnd = at(floor)
			head := private.Head{First: floorBlockEnd - perBlock + 1, Block: now.FloorBlock}
			if lost := lostFront(synced.afterPowerCut().Bounds, head, head.First); lost.Len() > 0 {
				t.Fatalf("offsets %s look lost with the record %+v", lost, synced)
			}
		}
		if syncs > ticks/2 {
			t.Errorf("%d of %d ticks were synced", syncs, ticks)
		}
	})
}

func TestUnwritableFrontIsReportedAndRetried(t *testing.T) {
	id := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	m := New(Config{Data: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	l := storedLog{Files: private.Files(datadir.Stream(m.cfg.Data, id.Stream())), id: id}
	lost := geo.Range{First: 5, Last: 9}
	if err := m.setFront(id, lost); err == nil || m.LostFront(id, 10) != lost {
		t.Fatalf("without a directory, the front is %s and the error %v", m.LostFront(id, 10), err)
	}
	if err := l.Restart(9, 0); err != nil { // creates the directory, and a log that continues at offset 10
		t.Fatal(err)
	}
	if err := m.saveFront(id); err != nil || l.readFront() != lost {
		t.Fatalf("the file has the front %s: %v", l.readFront(), err)
	}

	if err := os.WriteFile(filepath.Join(l.dir(), frontFile), make([]byte, 4), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := l.readFront(); got != (geo.Range{First: 1, Last: 9}) {
		t.Errorf("a corrupt note is read as %s", got)
	}
}
