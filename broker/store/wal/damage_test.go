package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/internal/testkit/must"
)

// damageable is a synced WAL of three files.
type damageable struct {
	*fixture
	entries []*raftpb.Entry
	hard    hardState
}

func newDamageable(t *testing.T) damageable {
	d := damageable{newFixture(t, 1), entries(1, 9, 1), hardState{1, 2, 7}}
	d.entries[7].Data = make([]byte, 3*sectorSize)
	for batch := range slices.Chunk(d.entries, 3) {
		must.NoError(t, d.Cut())
		d.store(hardState{}, batch[:1])
		d.store(hardState{1, 2, batch[0].GetIndex()}, batch[1:])
	}
	return d
}

// check damages a copy of the disk. Open must then return everything, or a loss with only genuine entries. check returns the number
// of entries that are neither returned nor salvaged.
func (d damageable) check(description string, damage func(*vfstest.Disk)) (missing int) {
	d.t.Helper()
	disk := d.disk.Clone()
	damage(disk)
	_, recovered, err := Open(options(disk), Position{})
	if loss, ok := errors.AsType[*LossError](err); ok {
		for _, entry := range loss.Salvaged {
			if !sameEntry(entry, d.entries[entry.GetIndex()-1]) {
				d.t.Fatalf("%s: salvaged %v", description, entry)
			}
		}
		return len(d.entries) - len(loss.Salvaged)
	}
	if err != nil || !slices.EqualFunc(recovered.Entries, d.entries, sameEntry) || hardStateOf(recovered.HardState) != d.hard {
		d.t.Fatalf("%s: recovered %s with %v, %v", description, positions(recovered.Entries), recovered.HardState, err)
	}
	return 0
}

// checkEveryByte flips a bit in each byte in turn. That may cost one entry.
func (d damageable) checkEveryByte() {
	for _, name := range d.disk.Files() {
		for offset, b := range must.Get(vfs.ReadFile(d.disk, name))(d.t) {
			description := fmt.Sprintf("bit flipped in %s at %d", name, offset)
			missing := d.check(description, func(disk *vfstest.Disk) { disk.Corrupt(name, int64(offset), []byte{b ^ 1<<(offset%8)}) })
			if missing > 1 {
				d.t.Fatalf("%s: %d entries are missing", description, missing)
			}
		}
	}
}

// outdateMark leaves the mark as a power failure may: at the beginning of the newest file.
func (f *fixture) outdateMark() {
	e := encoder{codec: f.marks.codec}
	mark{number: f.fileNumber(), size: 1}.encode(&e)
	f.disk.Corrupt(f.options.markPath(), 0, e.buffer)
}

// nats-server #7549, Pebble #4560
func TestFlippedBitNeverPassesAsTheEndOfTheLog(t *testing.T) {
	d := newDamageable(t)
	d.checkEveryByte()
	d.outdateMark()
	d.checkEveryByte()
}

func TestBadSectorIsDetected(t *testing.T) {
	d := newDamageable(t)
	noise := make([]byte, sectorSize)
	rand.NewChaCha8([32]byte{}).Read(noise)
	for _, name := range d.disk.Files() {
		data := must.Get(vfs.ReadFile(d.disk, name))(t)
		misdirected := data[:min(sectorSize, len(data))]
		for offset := int64(0); offset < int64(len(data)); offset += sectorSize {
			for i, sector := range [][]byte{zeroSector[:], noise, misdirected} {
				d.check(fmt.Sprintf("sector %d in %s at %d", i, name, offset), func(disk *vfstest.Disk) { disk.Corrupt(name, offset, sector) })
			}
		}
	}
}

func TestTruncatedFileIsDetected(t *testing.T) {
	d := newDamageable(t)
	for _, name := range d.disk.Files() {
		for size := range must.Get(vfs.ReadFile(d.disk, name))(t) {
			d.check(fmt.Sprintf("%s truncated to %d", name, size), func(disk *vfstest.Disk) {
				must.NoError(t, must.Get(disk.Open(name))(t).Truncate(int64(size)))
			})
		}
	}
}

func TestMissingFileIsALoss(t *testing.T) {
	for name, salvaged := range map[string]string{
		"wal":                      "",
		"wal/synced":               positions(entries(1, 9, 1)),
		"wal/0000000000000001.wal": positions(entries(4, 9, 1)),
		"wal/0000000000000002.wal": "1/1 2/1 3/1 7/1 8/1 9/1",
		"wal/0000000000000003.wal": positions(entries(1, 6, 1)),
	} {
		d := newDamageable(t)
		must.NoError(t, vfs.RemoveAll(d.disk, name))
		d.wantLoss(Position{}, salvaged)
	}
}

func TestMissingFileWithOnlyAVoteIsALoss(t *testing.T) {
	f := newFixture(t, 1)
	for term := range uint64(3) {
		f.store(hardState{term + 1, 2, 0}, nil)
		must.NoError(t, f.Cut())
	}
	f.store(hardState{9, 2, 0}, nil)
	must.NoError(t, f.disk.Remove(f.options.logPath(4)))
	f.wantLoss(Position{}, "")
}

func TestDamageBeforeThePositionsFileIsIgnored(t *testing.T) {
	d := newDamageable(t)
	d.disk.Corrupt(d.options.logPath(1), 0, zeroSector[:])
	d.reopen(Position{4, 1}, positions(entries(5, 9, 1)))
}

func TestLaterRecordProvesThatZerosAreDamage(t *testing.T) {
	f := newFixture(t, 1)
	offset := f.store(hardState{}, entries(1, 5, 1))
	f.store(hardState{}, entries(6, 6, 1))
	f.outdateMark()
	f.disk.Corrupt(f.options.logPath(1), offset, zeroSector[offset:])
	loss := f.wantLoss(Position{}, "3/1 4/1 5/1 6/1")
	if loss.File != f.options.logPath(1) || loss.Offset != offset {
		t.Errorf("got %v, want byte %d", loss, offset)
	}
}

// Pebble PR #1212
func TestTornTailOfAnOlderFileIsNeitherALossNorSalvaged(t *testing.T) {
	f := newFixture(t, 1)
	f.store(hardState{}, entries(1, 1, 1))
	must.NoError(t, f.Save(nil, entries(2, 6, 1)))
	f.disk.Corrupt(f.options.logPath(1), sectorSize, zeroSector[:])
	f.reopen(Position{}, "1/1")
	f.store(hardState{}, entries(2, 2, 2))
	f.reopen(Position{}, "1/1 2/2")

	f.disk.Corrupt(f.options.logPath(2), 0, zeroSector[:])
	f.wantLoss(Position{}, "1/1")
}

func TestFilesOfAnotherWALAreALoss(t *testing.T) {
	d := newDamageable(t)
	o := options(d.disk)
	o.ID++
	_, _, err := Open(o, Position{})
	if loss, ok := errors.AsType[*LossError](err); !ok || len(loss.Salvaged) > 0 {
		t.Errorf("another ID: got %v", err)
	}

	name := o.logPath(3)
	other := must.Get(vfs.ReadFile(newDamageable(t).disk, name))(t)
	must.NoError(t, vfs.Replace(d.disk, name, other))
	d.wantLoss(Position{}, positions(entries(1, 6, 1)))
}

func TestMessageCannotPassAsARecord(t *testing.T) {
	for name, c := range map[string]struct {
		knowsSalt bool
		shift     int64
		want      string
	}{
		"forged":                {false, 0, "2/1"},
		"copied from elsewhere": {true, 1, "2/1"},
		"control with the salt": {true, 0, "1/9 2/1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, 1)
			forger := encoder{codec: newCodec(f.options.ID, salt{0x81}, 1)}
			if c.knowsSalt {
				forger.codec = f.records.codec
			}
			forger.offset = f.records.offset + headerSize + int64(fieldCounts[kindEntry])*fieldSize + c.shift
			forger.add(kindEntry, []byte("forged"), 1, 9, 0, 0)
			batch := entries(1, 2, 1)
			batch[0].Data = forger.buffer
			offset := f.store(hardState{}, batch)
			f.disk.Corrupt(f.options.logPath(1), offset, []byte("damaged header"))
			f.wantLoss(Position{}, c.want)
		})
	}
}

func TestUnreadableOrNewerFileIsNoLoss(t *testing.T) {
	f := newFixture(t, 1)
	wantError := func(want error) {
		t.Helper()
		_, _, err := Open(f.options, Position{})
		if _, lost := errors.AsType[*LossError](err); lost || !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	f.disk.FailRead(2)
	wantError(syscall.EIO)

	header := must.Get(vfs.ReadFile(f.disk, f.options.logPath(1)))(t)
	header[offsetVersion]++
	binary.LittleEndian.PutUint32(header[offsetHeaderCRC:], f.records.headerCRC(header, 0))
	f.disk.Corrupt(f.options.logPath(1), 0, header)
	wantError(ErrVersion)
}

// badPages fails every read of a file beyond an offset.
type badPages struct {
	vfs.FS
	vfs.File
	from int64
}

func (b badPages) Open(name string) (_ vfs.File, err error) {
	b.File, err = b.FS.Open(name)
	return b, err
}

func (b badPages) ReadAt(p []byte, offset int64) (int, error) {
	if offset+int64(len(p)) > b.from {
		return 0, syscall.EIO
	}
	return b.File.ReadAt(p, offset)
}

func TestUnreadablePagesAreALossOnlyAfterTheSyncedMark(t *testing.T) {
	for _, synced := range []bool{false, true} {
		f := newFixture(t, 1)
		f.store(hardState{}, entries(1, 2, 1))
		large := entries(3, 3, 1)
		large[0].Data = make([]byte, 10_000)
		must.NoError(t, f.Save(nil, large))
		if synced {
			must.NoError(t, f.Sync())
		}
		_, _, err := Open(options(badPages{FS: f.disk, from: 4096}), Position{})
		loss, lost := errors.AsType[*LossError](err)
		if err == nil || lost == synced || lost && len(loss.Salvaged) != 2 {
			t.Errorf("synced %t: %v", synced, err)
		}
	}
}

func TestFormatIsStable(t *testing.T) {
	e := encoder{codec: newCodec(7, salt{0x81, 2, 3, 4, 5, 6, 7, 8}, 3), offset: 100, synced: 83}
	e.add(kindEntry, []byte("data"), 5, 2, 1, 4)
	const want = "8102030405060708" + "7d31ec51" + "3078d6d3" + "25000000" + "00000000" + "5300000000000000" + "0102" +
		"0500000000000000" + "0200000000000000" + "0100000000000000" + "0400000000000000" + "64617461" + "ff"
	if got := fmt.Sprintf("%x", e.buffer); got != want {
		t.Errorf("got %s", got)
	}
}

// FuzzOpen builds a file from records with valid checksums, since the fuzzer could not find those. The first byte of each line of
// the input is a record's kind, the second its synced size, and the rest its payload. Then patch overwrites a part of the file.
func FuzzOpen(f *testing.F) {
	field := func(n byte) string { return string([]byte{n, 0, 0, 0, 0, 0, 0, 0}) }
	start := "\x01\x00" + strings.Repeat(field(0), 6) + "\n"
	entry := "\x02\x53" + field(1) + field(1) + field(0) + field(0) + "data\n"
	hard := "\x03\x53" + field(1) + field(1) + field(1)
	f.Add([]byte(start+entry+hard), []byte{}, uint16(0), uint8(0))
	f.Add([]byte(start+entry+start+"\x02\x00short"), []byte{0, 0}, uint16(100), uint8(1))
	f.Fuzz(func(t *testing.T, lines, patch []byte, offset uint16, index uint8) {
		fixture := newFixture(t, 1)
		fixture.outdateMark()
		e := encoder{codec: fixture.records.codec}
		for line := range bytes.SplitSeq(lines, []byte("\n")) {
			if len(line) >= 2 {
				e.synced = int64(line[1])
				e.add(kind(line[0]), line[2:])
			}
		}
		o := fixture.options
		must.NoError(t, vfs.Replace(o.FS, o.logPath(1), e.buffer))
		fixture.disk.Corrupt(o.logPath(1), int64(offset), patch)

		after := Position{uint64(index), 1}
		_, recovered, err := Open(o, after)
		if err != nil {
			return
		}
		for i, entry := range recovered.Entries {
			if entry.GetIndex() != after.Index+1+uint64(i) {
				t.Fatalf("recovered %s", positions(recovered.Entries))
			}
		}
		fixture.disk.PowerCut()
		if hard := fixture.reopen(after, positions(recovered.Entries)); hard != hardStateOf(recovered.HardState) {
			t.Fatalf("the hard state was %v, and is %v", recovered.HardState, hard)
		}
	})
}
