package diskstall

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fakeDisk blocks its probes while it hangs.
type fakeDisk struct {
	busy   atomic.Bool // the device completes other writes
	failed atomic.Bool
	writes atomic.Uint64
	probes atomic.Int64

	mu      sync.Mutex
	resumed chan struct{} // nil unless the disk hangs
	events  []string
}

func (f *fakeDisk) probe() error {
	f.probes.Add(1)
	f.mu.Lock()
	resumed := f.resumed
	f.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
	if f.failed.Load() {
		return errors.New("no space left on device")
	}
	return nil
}

func (f *fakeDisk) writtenSectors() uint64 {
	if f.busy.Load() {
		return f.writes.Add(1)
	}
	return f.writes.Load()
}

func (f *fakeDisk) close() {}

func (f *fakeDisk) hang() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.resumed = make(chan struct{})
}

func (f *fakeDisk) resume() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.resumed != nil {
		close(f.resumed)
		f.resumed = nil
	}
}

func (f *fakeDisk) record(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, text)
}

func (f *fakeDisk) recorded() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.events)
}

// withDetector runs a test in fake time, with a running Detector.
func withDetector(t *testing.T, test func(*testing.T, *Detector, *fakeDisk)) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fakeDisk{}
		d := New(Config{Node: "eu-west-1", Dir: "/var/lib/geomq", Log: slog.New(slog.DiscardHandler), Changed: disk.record})
		d.disk = disk
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { d.Run(ctx) })
		defer running.Wait()
		defer disk.resume()
		defer cancel()
		test(t, d, disk)
	})
}

func TestStallIsDetectedAndNamesTheDirectory(t *testing.T) {
	withDetector(t, func(t *testing.T, d *Detector, disk *fakeDisk) {
		disk.hang()
		began := time.Now()
		select {
		case <-d.Stalled():
		case <-time.After(time.Hour):
		}
		if took := time.Since(began); took < 5*time.Second || took > 7*time.Second {
			t.Errorf("the stall was detected after %s, want 5 to 7 s", took)
		}
		want := "the disk of eu-west-1 (/var/lib/geomq) does not complete writes"
		if got := d.Reason(); got != want {
			t.Errorf("got reason %q, want %q", got, want)
		}
		time.Sleep(time.Hour)
		if probes := disk.probes.Load(); probes != 1 {
			t.Errorf("%d probes are blocked, want 1", probes)
		}
	})
}

func TestShortPausesAreIgnored(t *testing.T) {
	withDetector(t, func(t *testing.T, _ *Detector, disk *fakeDisk) {
		for range 50 {
			disk.hang()
			time.Sleep(4900 * time.Millisecond)
			disk.resume()
			time.Sleep(30 * time.Millisecond)
		}
		if events := disk.recorded(); len(events) > 0 {
			t.Errorf("got events %q", events)
		}
	})
}

func TestBusyDiskStallsOnlyAfterAMinute(t *testing.T) {
	withDetector(t, func(t *testing.T, d *Detector, disk *fakeDisk) {
		disk.busy.Store(true)
		disk.hang()
		time.Sleep(59 * time.Second)
		if reason := d.Reason(); reason != "" {
			t.Fatalf("a disk that completes other writes is stalled: %s", reason)
		}
		time.Sleep(4 * time.Second)
		if d.Reason() == "" {
			t.Error("a write that is blocked for a minute is not a stall")
		}
	})
}

func TestFailedWritesAreNotAStall(t *testing.T) {
	withDetector(t, func(t *testing.T, _ *Detector, disk *fakeDisk) {
		disk.failed.Store(true)
		time.Sleep(2 * time.Minute)
		if events := disk.recorded(); len(events) > 0 {
			t.Errorf("got events %q", events)
		}
	})
}

func TestIntermittentDiskCausesOneStall(t *testing.T) {
	withDetector(t, func(t *testing.T, d *Detector, disk *fakeDisk) {
		for range 10 {
			disk.hang()
			time.Sleep(20 * time.Second)
			disk.resume()
			time.Sleep(3 * time.Second)
		}
		if events := disk.recorded(); len(events) != 1 {
			t.Fatalf("got events %q, want one stall", events)
		}
		time.Sleep(4 * time.Second)
		if events := disk.recorded(); len(events) != 2 || d.Reason() != "" {
			t.Fatalf("got events %q and reason %q, want a recovery", events, d.Reason())
		}
		select {
		case <-d.Stalled():
			t.Error("Stalled is still closed after the recovery")
		default:
		}
	})
}

func TestServiceIsSuspendedDuringAStall(t *testing.T) {
	withDetector(t, func(t *testing.T, d *Detector, disk *fakeDisk) {
		var serving atomic.Bool
		go d.WhileWorking(t.Context(), func(ctx context.Context) error {
			serving.Store(true)
			<-ctx.Done()
			serving.Store(false)
			return nil
		})
		for _, step := range []struct {
			change func()
			want   bool
		}{{disk.resume, true}, {disk.hang, false}, {disk.resume, true}} {
			step.change()
			time.Sleep(10 * time.Second)
			if got := serving.Load(); got != step.want {
				t.Fatalf("serving is %t, want %t", got, step.want)
			}
		}
	})
}

func TestProbeLeavesNoFile(t *testing.T) {
	dir := &directory{path: t.TempDir()}
	defer dir.close()
	if err := dir.probe(); err != nil {
		t.Fatal(err)
	}
	if files, err := os.ReadDir(dir.path); err != nil || len(files) > 0 {
		t.Errorf("got files %v, error %v", files, err)
	}
}
