package wal

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/internal/testkit/must"
)

// version is the log and the hard state after one record.
type version struct {
	entries []*raftpb.Entry
	hard    hardState
}

// model drives a WAL as a member would, and knows what Open may return.
type model struct {
	disk     *vfstest.Disk
	random   *rand.Rand
	wal      *WAL
	after    Position  // the manifest's, which is always durable
	versions []version // the first is the last one that was synced
	// committed is the highest commit index so far. A crash can lose it, but no leader contradicts the entries up to it.
	committed uint64
}

func newModel(disk *vfstest.Disk, seed uint64) *model {
	return &model{disk: disk, random: rand.New(rand.NewPCG(seed, 1)), versions: []version{{hard: hardState{term: 2}}}}
}

func (m *model) clone() *model {
	clone := newModel(m.disk.Clone(), m.random.Uint64())
	clone.after = m.after
	clone.committed = m.committed
	clone.versions = slices.Clone(m.versions)
	return clone
}

func (m *model) current() version { return m.versions[len(m.versions)-1] }

func (m *model) last() uint64 { return m.after.Index + uint64(len(m.current().entries)) }

func (m *model) create() (err error) {
	m.wal, err = Create(options(m.disk), m.after, m.current().hard.proto())
	return err
}

// open opens the WAL, and continues from the version that it returns.
func (m *model) open() error {
	w, recovered, err := Open(options(m.disk), m.after)
	if err != nil {
		return err
	}
	got := version{recovered.Entries, hardStateOf(recovered.HardState)}
	hardIsKnown := false
	for _, v := range m.versions {
		v.hard.commit = max(v.hard.commit, m.after.Index)
		hardIsKnown = hardIsKnown || v.hard == got.hard
		if hardIsKnown && slices.EqualFunc(v.entries, got.entries, sameEntry) {
			m.wal = w
			m.versions = []version{got}
			return nil
		}
	}
	synced := m.versions[0]
	return fmt.Errorf("after %v: recovered %s %v, but synced %s %v", m.after, positions(got.entries), got.hard, positions(synced.entries), synced.hard)
}

func (m *model) run(steps int) error {
	actions := []func() error{m.append, m.append, m.append, m.append, m.commit, m.sync, m.sync, m.sync, m.checkpoint, m.install, m.restart}
	for range steps {
		if err := actions[m.random.IntN(len(actions))](); err != nil {
			return err
		}
	}
	return nil
}

// append saves entries. Sometimes they are from a new leader, and replace uncommitted ones.
func (m *model) append() error {
	hard := m.current().hard
	first := m.last() + 1
	if m.random.IntN(4) == 0 {
		hard.term += 2
		hard.vote = m.random.Uint64N(3)
		first = m.between(min(m.committed+1, first), first)
	}
	entries := m.newEntries(first, hard.term, 1+m.random.IntN(3))
	if m.random.IntN(3) == 0 {
		hard.commit = m.between(hard.commit, first)
	}
	return m.save(hard, entries)
}

func (m *model) commit() error {
	hard := m.current().hard
	hard.commit = m.between(hard.commit, m.last())
	return m.save(hard, nil)
}

func (m *model) save(hard hardState, entries []*raftpb.Entry) error {
	v := m.current()
	var hs *raftpb.HardState
	if hard != v.hard {
		hs = hard.proto()
	}
	for _, entry := range entries {
		kept := v.entries[:entry.GetIndex()-m.after.Index-1]
		v.entries = append(slices.Clone(kept), entry)
		m.versions = append(m.versions, v)
	}
	m.versions = append(m.versions, version{v.entries, hard})
	m.committed = max(m.committed, hard.commit)
	return m.wal.Save(hs, entries)
}

func (m *model) sync() error { return m.acknowledge(m.wal.Sync()) }

func (m *model) acknowledge(err error) error {
	if err == nil {
		m.versions = []version{m.current()}
	}
	return err
}

func (m *model) checkpoint() error {
	if err := m.acknowledge(m.wal.Cut()); err != nil {
		return err
	}
	v := &m.versions[0]
	if applied := v.hard.commit - m.after.Index; applied > 0 {
		m.after = Position{v.hard.commit, v.entries[applied-1].GetTerm()}
		v.entries = v.entries[applied:]
	}
	return m.wal.Release(m.after.Index)
}

// install installs a snapshot within the log or beyond it. Its term is odd, so it matches no entry.
func (m *model) install() error {
	hard := m.current().hard
	m.after = Position{m.between(m.committed+1, max(m.committed, m.last())+2), hard.term - 1}
	for i := range m.versions {
		m.versions[i].entries = nil
	}
	hard.commit = m.after.Index
	if err := m.save(hard, m.newEntries(m.after.Index+1, hard.term, m.random.IntN(3))); err != nil {
		return err
	}
	return m.wal.Release(m.after.Index)
}

func (m *model) restart() error {
	if err := m.acknowledge(m.wal.Close()); err != nil {
		return err
	}
	return m.open()
}

func (m *model) between(low, high uint64) uint64 { return low + m.random.Uint64N(high-low+1) }

// newEntries returns entries of up to three sectors. Some hold only zeros, like a torn write.
func (m *model) newEntries(first, term uint64, count int) []*raftpb.Entry {
	entries := make([]*raftpb.Entry, count)
	for i := range entries {
		size := m.random.IntN([]int{1, 40, 300, 1500}[m.random.IntN(4)])
		data := bytes.Repeat([]byte{byte(m.random.IntN(8))}, size)
		entries[i] = &raftpb.Entry{Index: new(first + uint64(i)), Term: new(term), Type: new(raftpb.EntryType(m.random.IntN(3))), Data: data}
	}
	return entries
}

// isInjected reports whether err is nil, or is caused by a fault of the disk.
func isInjected(err error) bool {
	return err == nil || errors.Is(err, vfstest.ErrCrashed) || errors.Is(err, syscall.EIO) || vfs.IsFull(err)
}

var restarts = []func(*vfstest.Disk){(*vfstest.Disk).Kill, (*vfstest.Disk).PowerCut}

// openDurably checks what Open returns, and that a power failure then changes nothing.
func (m *model) openDurably() error {
	if err := m.open(); err != nil {
		return err
	}
	m.disk.PowerCut()
	return m.open()
}

func TestCrashAtEveryOperationLosesNothingSynced(t *testing.T) {
	for seed := range uint64(6) {
		for n := 1; ; n++ {
			m := newModel(vfstest.New(seed<<32+uint64(n)), seed)
			must.NoError(t, m.create())
			m.disk.CrashAfter(n)
			err := m.run(30)
			if err == nil {
				break
			}
			if !errors.Is(err, vfstest.ErrCrashed) {
				t.Fatalf("seed %d, crash %d: %v", seed, n, err)
			}
			for _, restart := range restarts {
				restart(m.disk)
				if err := crashAtEveryOperationOfOpen(m); err != nil {
					t.Fatalf("seed %d, crash %d: %v", seed, n, err)
				}
			}
		}
	}
}

func crashAtEveryOperationOfOpen(crashed *model) error {
	for n := 1; ; n++ {
		for _, restart := range restarts {
			m := crashed.clone()
			m.disk.CrashAfter(n)
			err := m.open()
			if !errors.Is(err, vfstest.ErrCrashed) {
				return err
			}
			restart(m.disk)
			if err := m.openDurably(); err != nil {
				return fmt.Errorf("crash %d of Open: %w", n, err)
			}
		}
	}
}

// surviveFaults runs a model under a random sequence of faults, many of which hit Create or Open.
func surviveFaults(disk *vfstest.Disk, seed uint64) error {
	const unlimited = 1 << 30
	fill := func(n int) {
		disk.SetCapacity(unlimited)
		if free, _ := disk.Free(); n > 0 {
			disk.SetCapacity(unlimited - free + int64(n*n*10))
		}
	}
	faults := []func(int){disk.CrashAfter, disk.CrashAfter, disk.FailSync, disk.FailSync, disk.FailWrite, disk.FailClose, disk.FailRead, fill}
	m := newModel(disk, seed)
	created := false
	for round := range 20 {
		arm := faults[m.random.IntN(len(faults))]
		arm(1 + m.random.IntN([]int{6, 30}[m.random.IntN(2)]))
		err := m.open()
		if _, lost := errors.AsType[*LossError](err); lost && !created {
			err = m.create()
		}
		if err == nil {
			created = true
			err = m.run(m.random.IntN(15))
			if err != nil {
				m.wal.Close()
			}
		}
		if !isInjected(err) {
			return fmt.Errorf("round %d: %w", round, err)
		}
		arm(0)
		restarts[m.random.IntN(2)](disk)
	}
	if !created {
		return nil
	}
	return m.openDurably()
}

func TestAnySequenceOfFaultsLosesNothingSynced(t *testing.T) {
	for seed := range uint64(1000) {
		if err := surviveFaults(vfstest.New(seed), seed); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

func TestEverySyncIsNeeded(t *testing.T) {
	vfstest.RequireEverySync(t, "*.go", func(newDisk func(uint64) *vfstest.Disk) error {
		for seed := range uint64(200) {
			err := errors.Join(surviveFaults(newDisk(seed), seed), detectMissingFile(newDisk(seed)), detectZerosAfterClose(newDisk(seed)))
			if err != nil {
				return fmt.Errorf("seed %d: %w", seed, err)
			}
		}
		return nil
	})
}

// detectMissingFile needs a durable mark for the newest file.
func detectMissingFile(disk *vfstest.Disk) error {
	w, err := Create(options(disk), Position{}, nil)
	if err != nil {
		return err
	}
	if err := errors.Join(w.Save(nil, entries(1, 1, 1)), w.Cut(), w.Save(nil, entries(2, 2, 1)), w.Sync()); err != nil {
		return err
	}
	disk.PowerCut()
	if err := disk.Remove(options(disk).logPath(2)); err != nil {
		return err
	}
	return expectLoss(disk)
}

// detectZerosAfterClose needs a durable mark for the last batch.
func detectZerosAfterClose(disk *vfstest.Disk) error {
	w, err := Create(options(disk), Position{}, nil)
	if err != nil {
		return err
	}
	offset := w.records.offset
	if err := errors.Join(w.Save(nil, entries(1, 1, 1)), w.Close()); err != nil {
		return err
	}
	disk.PowerCut()
	if _, err := vfs.ReadFile(disk, options(disk).logPath(1)); err != nil {
		return err
	}
	disk.Corrupt(options(disk).logPath(1), offset, zeroSector[:])
	return expectLoss(disk)
}

func expectLoss(disk *vfstest.Disk) error {
	_, _, err := Open(options(disk), Position{})
	if _, lost := errors.AsType[*LossError](err); !lost {
		return fmt.Errorf("got %v, want a loss", err)
	}
	return nil
}
