package commitlog

import (
	"errors"
	"fmt"
	"math"
	"syscall"
	"testing"

	"pgregory.net/rapid"

	"geomq/broker/log/part/parttest"
	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
)

// action is a step of a history. It draws its details from the owner's generator.
type action struct {
	name string
	run  func(*owner) error
}

func (a action) GoString() string { return a.name }

// actions has the more common ones several times.
var actions = []action{
	{"append", appendSome}, {"append", appendSome}, {"append", appendSome}, {"append", appendSome},
	{"skip", skipSome}, {"lose", loseSome}, {"trim", trimSome}, {"delete", deleteSome}, {"delete", deleteSome}, {"compact", compact},
	{"restore", restoreSome}, {"repair", repairSome}, {"import", importSome},
	{"flush", func(o *owner) error { return o.Flush() }},
	{"sync", (*owner).sync}, {"commit", (*owner).commit}, {"checkpoint", (*owner).checkpoint}, {"checkpoint", (*owner).checkpoint},
	{"rewrite", rewriteOnce}, {"rewrite", rewriteOnce}, {"erase", erase}, {"restart", (*owner).restart},
}

func appendSome(o *owner) error {
	var entries []entry.Entry
	offset := max(o.model.Last, 1) - o.random.N[geo.Offset](2) // the first may be there already
	for range 1 + o.random.IntN(20) {
		offset++
		if o.random.IntN(10) == 0 {
			offset += o.random.N[geo.Offset](4)
		}
		entries = append(entries, o.unusualEntry(offset))
	}
	o.append(entries)
	return nil
}

// unusualEntry returns an entry that may have features which not every part.Store can store.
func (o *owner) unusualEntry(offset geo.Offset) entry.Entry {
	e := parttest.RandomEntry(o.random, offset, o.variety)
	switch o.random.IntN(24) {
	case 0:
		e.Header = []byte{}
	case 1:
		e.Header = []byte(entry.HeaderStart + "Nats-Rollup: sub\r\n\r\n")
	case 2:
		e.Body = fmt.Appendf(nil, "%01000d", offset)
	case 3:
		e.Time -= 1e6
	case 4, 5:
		e.Kept -= o.random.Int64N(1e4)
	case 6, 7, 8:
		e.Kept -= e.Kept % 1e4
	}
	return e
}

func skipSome(o *owner) error {
	last := o.model.Last
	o.skip([]geo.Offset{last / 2, last + 3, last | 1015, last + 5e9}[o.random.IntN(4)])
	return nil
}

func loseSome(o *owner) error {
	o.lose(max(o.model.Last, 2) - 2 + o.random.N[geo.Offset](12))
	return nil
}

func trimSome(o *owner) error {
	o.trim(max(min(o.model.RandomOffset(o.random), o.model.RandomOffset(o.random)), 1))
	return nil
}

func deleteSome(o *owner) error {
	offsets := geo.Ranges{o.model.RandomRange(o.random)}
	for range o.random.IntN(4) {
		offset := o.model.RandomOffset(o.random) + 1
		offsets = offsets.Add(geo.Range{First: offset, Last: offset})
	}
	o.delete(offsets)
	return nil
}

func compact(o *owner) error {
	offsets, err := o.Superseded(1 + o.random.IntN(30))
	o.delete(offsets)
	return err
}

func restoreSome(o *owner) error {
	var entries []entry.Entry
	first := o.model.RandomOffset(o.random)
	for i := range 1 + o.random.N[geo.Offset](8) {
		entries = append(entries, o.unusualEntry(first+i))
	}
	return o.restore(entries)
}

// newPeer returns a log with other chunk boundaries, and with some entries, holes and damage after an offset.
func (o *owner) newPeer(after geo.Offset) (*owner, error) {
	disk := vfstest.New(1)
	peer := newOwner(disk, &Options{FS: disk, ChunkBytes: 100 + o.random.IntN(900)}, Config{}, o.random.Uint64())
	peer.skip(after)
	for range 4 {
		_ = []func(*owner) error{appendSome, appendSome, appendSome, loseSome, deleteSome}[o.random.IntN(5)](peer)
	}
	return peer, peer.Flush()
}

func repairSome(o *owner) error {
	if len(o.model.Damaged) == 0 {
		return nil
	}
	first := o.model.Damaged[o.random.IntN(len(o.model.Damaged))].First
	peer, err := o.newPeer(max(first, 4) - 4)
	if err != nil {
		return err
	}
	return o.repair(peer, geo.Range{First: max(first, 3) - 2, Last: min(o.model.Last, first+o.random.N[geo.Offset](20))})
}

func importSome(o *owner) error {
	after := o.model.Last - min(o.model.Last, o.random.N[geo.Offset](3))
	peer, err := o.newPeer(after)
	if err != nil {
		return err
	}
	return o.catchUp(peer, after+1, 1<<o.random.IntN(14))
}

func rewriteOnce(o *owner) error {
	_, err := o.Rewrite(o.random.IntN(2) == 0)
	return err
}

func erase(o *owner) error {
	if _, err := o.rewriteAll(true); err != nil {
		return err
	}
	if hidden := o.hidden.ranges(); len(hidden) > 0 {
		return fmt.Errorf("offsets %v are still hidden", hidden)
	}
	return nil
}

func randomOwner(disk *vfstest.Disk, seed uint64) *owner {
	random := newRandom(seed)
	options := smallOptions(disk)
	options.Cache = []*Cache{nil, NewCache(4000), NewCache(1 << 20)}[random.IntN(3)]
	options.SegmentBytes = 500 << random.IntN(4)
	cfg := Config{Raw: random.IntN(2) == 0, Replica: random.IntN(2) == 0, History: random.IntN(3)}
	return newOwner(disk, options, cfg, seed)
}

// survive runs an action. If an injected fault makes it fail, it recovers as a shard does, and calls crash before each restart.
func (o *owner) survive(run func(*owner) error, crash func()) error {
	err := run(o)
	for errors.Is(err, vfstest.ErrCrashed) || errors.Is(err, syscall.EIO) || vfs.IsFull(err) || o.disk.Crashed() {
		o.disk.SetCapacity(math.MaxInt64)
		crash()
		err = o.restart()
	}
	return err
}

// finish verifies the log, also after a last checkpoint and power failure.
func (o *owner) finish() error {
	if err := errors.Join(o.check(), o.checkpoint(), o.checkFiles()); err != nil {
		return err
	}
	o.disk.PowerCut()
	if err := o.restart(); err != nil {
		return err
	}
	return errors.Join(o.checkpoint(), o.checkFiles())
}

func TestLogBehavesLikeASlice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed")
		o := randomOwner(vfstest.New(seed), seed)
		for i, a := range rapid.SliceOfN(rapid.SampledFrom(actions), 30, 80).Draw(t, "history") {
			if err := a.run(o); err != nil {
				t.Fatalf("step %d, %s: %v", i, a.name, err)
			}
			if o.random.IntN(3) > 0 { // a check also refreshes what is computed lazily
				continue
			}
			if err := o.check(); err != nil {
				t.Fatalf("after step %d, %s: %v", i, a.name, err)
			}
		}
		if err := o.finish(); err != nil {
			t.Fatal(err)
		}
	})
}

// runHistory runs random actions on a disk on which a fault has been scheduled, and returns the number of their file operations.
func runHistory(disk *vfstest.Disk, seed uint64, crash func()) (ops int, err error) {
	o := randomOwner(disk, seed)
	random := newRandom(seed)
	for i := range 30 {
		a := actions[random.IntN(len(actions))]
		if err := o.survive(a.run, crash); err != nil {
			return 0, fmt.Errorf("step %d, %s: %w", i, a.name, err)
		}
	}
	ops = disk.Ops()
	for _, cancel := range []func(int){disk.CrashAfter, disk.FailSync, disk.FailWrite, disk.FailClose} {
		cancel(0)
	}
	disk.SetCapacity(math.MaxInt64)
	if err := o.survive((*owner).checkpoint, crash); err != nil { // a failed close may not have been reported yet
		return 0, err
	}
	return ops, o.finish()
}

func TestLogRecoversFromAFaultAtEveryFileOperation(t *testing.T) {
	faults := []struct {
		name     string
		schedule func(disk *vfstest.Disk, n int)
		crash    func(disk *vfstest.Disk)
	}{
		{"kill", (*vfstest.Disk).CrashAfter, (*vfstest.Disk).Kill},
		{"power cut", (*vfstest.Disk).CrashAfter, (*vfstest.Disk).PowerCut},
		{"failed sync", (*vfstest.Disk).FailSync, func(*vfstest.Disk) {}},
		{"failed write", (*vfstest.Disk).FailWrite, func(*vfstest.Disk) {}},
		{"failed close", (*vfstest.Disk).FailClose, func(*vfstest.Disk) {}},
		{"full disk", func(disk *vfstest.Disk, n int) { disk.SetCapacity(int64(100 * n)) }, func(*vfstest.Disk) {}},
	}
	for _, fault := range faults {
		t.Run(fault.name, func(t *testing.T) {
			seed := testSeed(t)
			ops, err := runHistory(vfstest.New(seed), seed, nil)
			must(t, err)
			for n := 1; n <= ops; n++ {
				disk := vfstest.New(seed + uint64(n))
				fault.schedule(disk, n)
				crash := func() {
					fault.crash(disk)
					if disk.Crashed() { // the second fault has struck, and the first needed no restart of the process
						disk.Kill()
					}
					if disk.Ops() == n && n%3 == 0 {
						disk.CrashAfter(1 + n%5) // during the recovery, or soon after it
					}
				}
				if _, err := runHistory(disk, seed, crash); err != nil {
					t.Fatalf("fault at operation %d: %v", n, err)
				}
			}
		})
	}
}

func TestEverySyncIsNeeded(t *testing.T) {
	vfstest.RequireEverySync(t, "*.go", func(newDisk func(uint64) *vfstest.Disk) error {
		for seed := range uint64(40) {
			disk := newDisk(seed)
			o := newOwner(disk, smallOptions(disk), Config{}, seed)
			o.append(o.newEntries(60))
			if err := o.finish(); err != nil {
				return err
			}
			o.delete(geo.Ranges{{First: 3, Last: 4}})
			if err := errors.Join(erase(o), o.finish()); err != nil {
				return err
			}
		}
		return nil
	})
}
