package shard

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
)

// partModel is what a part must have.
type partModel struct {
	present geo.Ranges
	last    geo.Offset
	ids     []geo.Offset
	note    string
}

type model map[geo.CommitLog]partModel

// step makes one random change to a shard, and returns the model after it.
func (m model) step(rng *rand.Rand, w *Writer) model {
	next := maps.Clone(m)
	id := []geo.CommitLog{orders, orders, keys}[rng.IntN(3)]
	p, exists := m[id]
	tail := w.Tail(id)
	near := p.last - min(p.last, geo.Offset(rng.IntN(12)))
	switch n := rng.IntN(20); {
	case !exists:
		_ = w.Create(id, Config{DedupeWindow: time.Hour}, epoch) // the comparison finds a failure
	case n == 0 && id == keys:
		tail.Remove()
		delete(next, id)
		return next
	case n == 1:
		p.last += 5
		tail.Skip(p.last)
	case n == 2:
		tail.Trim(near / 2)
		p.present = p.present.Intersect(geo.Range{First: near / 2, Last: p.last})
	case n <= 4:
		tail.Delete(spans(near, near+1))
		p.present = geo.Minus(p.present, spans(near, near+1))
	case n == 5 && len(p.present) > 0 && near > p.present[0].First:
		tail.Restore([]entry.Entry{*message(near, "a", "restored")})
		p.present = p.present.Add(geo.Range{First: near, Last: near})
	case n == 6:
		p.note = fmt.Sprint(rng.Uint32())
		_ = tail.SetMetadata(map[string]string{"note": p.note}) // likewise
		tail.SaveCursors([]byte(p.note), rng.IntN(2) == 0)
	default:
		for range 1 + rng.IntN(4) {
			p.last++
			tail.Append(message(p.last, "a", fmt.Sprint("m", p.last)))
			p.present = p.present.Add(geo.Range{First: p.last, Last: p.last})
			p.ids = append(slices.Clip(p.ids), p.last)
		}
	}
	next[id] = p
	return next
}

func (m model) compare(s *Solo) error {
	if len(s.Parts()) != len(m) {
		return fmt.Errorf("%d parts, want %d", len(s.Parts()), len(m))
	}
	for id, want := range m {
		present, damaged, err := contents(s.Shard, id)
		if err != nil {
			return err
		}
		info, _ := s.Part(id)
		cursors := ""
		if n := len(info.Cursors); n > 0 {
			cursors = string(info.Cursors[n-1])
		}
		next := inspect(s, id, (*Tail).Next)
		if !slices.Equal(present, want.present) || damaged != nil || next != want.last+1 || info.Metadata["note"] != want.note || cursors != want.note {
			return fmt.Errorf("%s has %v before %d, damage at %v, and %+v; want %+v", id, present, next, damaged, info, want)
		}
		for _, offset := range want.ids {
			found, _ := s.byID[id].ids.find(hashOf(fmt.Append(nil, "m", offset)), epoch.UnixNano(), int64(time.Hour))
			if found != offset {
				return fmt.Errorf("%s has forgotten the ID of offset %d", id, offset)
			}
		}
	}
	return nil
}

// history runs a shard until its disk fails. It returns the acknowledged state, and the one that was in flight.
func history(disk *vfstest.Disk, seed uint64, steps int) (acknowledged, inFlight model, err error) {
	rng := rand.New(rand.NewPCG(seed, 0))
	acknowledged = model{}
	s, err := OpenSolo(smallOptions(disk))
	for i := 0; err == nil && i < steps; i++ {
		if err = commit(s, func(w *Writer) { inFlight = acknowledged.step(rng, w) }); err != nil {
			return acknowledged, inFlight, err
		}
		acknowledged = inFlight
		if i%20 == 19 {
			s.Tick(epoch.Add(time.Duration(i) * time.Minute)) // it erases
			s.jobs.maintainAt = time.Time{}                   // but it keeps the IDs
		}
		if rng.IntN(3) == 0 { // otherwise the logs get ahead of the checkpoint
			_, err = s.Work()
		}
	}
	return acknowledged, acknowledged, err
}

// recovers checks a disk after a crash: its start is interrupted too, and what a start has shown must survive a power cut.
func recovers(disk *vfstest.Disk, interruptAt int, candidates ...model) error {
	disk.CrashAfter(interruptAt)
	if _, err := OpenSolo(smallOptions(disk)); err != nil && !errors.Is(err, vfstest.ErrCrashed) {
		return err
	}
	disk.Kill()
	for range 2 {
		s, err := OpenSolo(smallOptions(disk))
		if err != nil {
			return err
		}
		var errs []error
		candidates = slices.DeleteFunc(candidates, func(m model) bool {
			errs = append(errs, m.compare(s))
			return errs[len(errs)-1] != nil
		})
		if len(candidates) == 0 {
			return errors.Join(errs...)
		}
		disk.PowerCut()
	}
	return nil
}

// survivesFaults injects a fault at every stride-th opportunity in a history.
func survivesFaults(newDisk func(uint64) *vfstest.Disk, seed uint64, stride int, inject func(*vfstest.Disk, int)) error {
	for n := 1; ; n += stride {
		disk := newDisk(seed + uint64(n))
		inject(disk, n)
		acknowledged, inFlight, failure := history(disk, seed, 60)
		inject(disk, 0)
		ops := disk.Ops()
		killed := disk.Clone()
		disk.PowerCut()
		for _, d := range []*vfstest.Disk{disk, killed} {
			if err := recovers(d, 1+n%23, acknowledged, inFlight); err != nil {
				return fmt.Errorf("seed %d, fault %d (%v): %w", seed, n, failure, err)
			}
		}
		if failure == nil && n > ops { // a rewrite tolerates a failure
			return nil
		}
	}
}

func TestCrashAtEveryFileOperation(t *testing.T) {
	check(t, survivesFaults(vfstest.New, rand.Uint64()>>16, 1, (*vfstest.Disk).CrashAfter))
}

func TestEveryFailedSyncIsSurvived(t *testing.T) {
	check(t, survivesFaults(vfstest.New, rand.Uint64()>>16, 1, (*vfstest.Disk).FailSync))
}

// rejoinKeepsEntries checks that the entries of a rejoined member are durable, because Raft acknowledges them without writing them.
func rejoinKeepsEntries(disk *vfstest.Disk) error {
	if _, _, err := Open(smallOptions(disk)); err != nil {
		return err
	}
	disk.Kill()
	if err := vfs.RemoveAll(disk, path.Join("shard", walDir)); err != nil {
		return err
	}
	s, _, err := Open(smallOptions(disk))
	if err != nil {
		return err
	}
	if _, err := s.Rejoin([]*raftpb.Entry{{Index: new(uint64(1)), Term: new(uint64(1))}}); err != nil {
		return err
	}
	disk.PowerCut()
	if _, recovered, err := Open(smallOptions(disk)); err != nil || len(recovered.Entries) != 1 {
		return fmt.Errorf("recovered %v: %v", recovered, err)
	}
	return nil
}

// lostDirectoryIsReplaced checks that a shard can store entries again after it has lost the directory of its parts.
func lostDirectoryIsReplaced(disk *vfstest.Disk) error {
	o := smallOptions(disk)
	if _, _, err := Open(o); err != nil {
		return err
	}
	disk.Kill()
	if err := errors.Join(vfs.RemoveAll(disk, path.Join(o.Dir, partsDir)), disk.SyncDir(o.Dir)); err != nil {
		return err
	}
	acknowledged, _, err := history(disk, 1, 30)
	disk.PowerCut()
	return errors.Join(err, recovers(disk, 0, acknowledged))
}

// tickKeepsLazyEntries checks that a tick makes the entries of a lazy part durable.
func tickKeepsLazyEntries(disk *vfstest.Disk) error {
	o := smallOptions(disk)
	o.CheckpointBytes = 1 << 20
	s, err := OpenSolo(o)
	if err != nil {
		return err
	}
	created := commit(s, func(w *Writer) { err = w.Create(orders, Config{Lazy: true}, epoch) })
	if err := errors.Join(created, err); err != nil {
		return err
	}
	if err := commit(s, func(w *Writer) { w.Tail(orders).Append(message(1, "a", "m1")) }); err != nil {
		return err
	}
	s.Tick(epoch)
	if err := s.Process(); err != nil {
		return err
	}
	disk.PowerCut()
	if s, err = OpenSolo(o); err != nil {
		return err
	}
	return model{orders: {present: spans(1, 1), last: 1}}.compare(s)
}

func TestEverySyncIsNeeded(t *testing.T) {
	vfstest.RequireEverySync(t, "*.go", func(newDisk func(uint64) *vfstest.Disk) error {
		for seed := range uint64(8) {
			for _, scenario := range []func(*vfstest.Disk) error{rejoinKeepsEntries, lostDirectoryIsReplaced, tickKeepsLazyEntries} {
				if err := scenario(newDisk(seed)); err != nil {
					return err
				}
			}
		}
		return survivesFaults(newDisk, 1, 7, (*vfstest.Disk).CrashAfter)
	})
}
