package publish

import (
	"context"
	"math"
	"sync"
	"testing"
	"time"

	logpart "geomq/broker/log/part"
	"geomq/broker/store/commitlog"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/broker/store/vfs/vfstest"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/testkit/must"
)

const minFree = 64 << 20

// testShard is a single broker's shard. Until run is called, only commit writes to it.
type testShard struct {
	*shard.Solo
	t    testing.TB
	w    *shard.Writer
	disk *vfstest.Disk
	stop func()      // not nil while it runs
	jobs chan func() // for its loop
}

func newTestShard(t testing.TB) *testShard {
	disk := vfstest.New(1) // it never crashes, so the seed has no effect
	s := openShard(t, disk)
	s.disk = disk
	return s
}

func newDiskShard(t testing.TB) *testShard { return openShard(t, vfs.OS(t.TempDir())) }

func openShard(t testing.TB, fsys vfs.FS) *testShard {
	options := shard.Options{Dir: "shard", Logs: commitlog.Options{FS: fsys}, MinFree: minFree}
	solo := must.Get(shard.OpenSolo(options))(t)
	s := &testShard{Solo: solo, t: t, w: solo.Writer(), jobs: make(chan func(), 1)}
	t.Cleanup(func() {
		s.depose()
		must.NoError(t, s.Close())
	})
	return s
}

// Process implements shard.Driver.
func (s *testShard) Process() error {
	if len(s.jobs) > 0 {
		(<-s.jobs)()
	}
	return s.Solo.Process()
}

func (s *testShard) run() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.Shard.Run(ctx, s); err != nil {
			s.t.Error(err)
		}
	})
	s.stop = func() {
		cancel()
		running.Wait()
	}
}

// depose ends the term without committing what is queued.
func (s *testShard) depose() {
	if s.stop != nil {
		s.stop()
	}
	s.Resign()
}

// commit commits the queued batches, without adding one.
func (s *testShard) commit() {
	for s.queued() > 0 {
		must.NoError(s.t, s.Process())
		must.Get(s.Work())(s.t)
	}
}

func (s *testShard) queued() int {
	s.w.Lock()
	defer s.w.Unlock()
	return s.w.Queued()
}

// change adds records. If the shard runs, it waits for their commit.
func (s *testShard) change(add func() error) {
	done := make(chan error, 1)
	s.w.Lock()
	err := add()
	s.w.After(func(err error) { done <- err })
	s.w.Unlock()
	must.NoError(s.t, err)
	if s.stop != nil {
		must.NoError(s.t, <-done)
	}
}

func (s *testShard) create(id geo.CommitLog, cfg shard.Config) {
	s.change(func() error { return s.w.Create(id, cfg, time.Now()) })
	if s.stop == nil {
		s.commit()
	}
}

func (s *testShard) setFenced(id geo.CommitLog, fenced bool) {
	s.change(func() error {
		cfg := s.w.Tail(id).Config()
		cfg.Fenced = fenced
		s.w.Tail(id).Configure(cfg)
		return nil
	})
}

func (s *testShard) fill() {
	s.disk.SetCapacity(minFree)
	s.Tick(time.Now())
}

// compact makes a running shard delete its superseded entries now.
func (s *testShard) compact() {
	done := make(chan error)
	s.jobs <- func() {
		s.Tick(time.Now().Add(2 * time.Second))
		s.Tick(time.Now())
		_, err := s.Work()
		done <- err
	}
	s.Wake()
	must.NoError(s.t, <-done)
	s.change(func() error { return nil })
}

func (s *testShard) last(id geo.CommitLog) geo.Offset {
	return must.Get(s.Read(id))(s.t).Extent().Last
}

func (s *testShard) entries(id geo.CommitLog) (all []entry.Entry) {
	var b logpart.Batch
	must.NoError(s.t, must.Get(s.Read(id))(s.t).ReadBatch(1, math.MaxInt, &b))
	for _, e := range b.Entries {
		all = append(all, e.Clone())
	}
	return all
}

func (s *testShard) bodies(id geo.CommitLog) (all []string) {
	for _, e := range s.entries(id) {
		all = append(all, string(e.Body))
	}
	return all
}
