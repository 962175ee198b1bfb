package diskstall

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"geomq/internal/sys"
)

const (
	// tickInterval is the unit in which the Detector measures time.
	tickInterval = time.Second
	// probeTicks is the interval between two probes.
	probeTicks = 2
	// stallTicks is how long a probe may be blocked while the device completes no write.
	stallTicks = 5
	// busyTicks is how long a probe may be blocked while the device completes other writes.
	busyTicks = 60
	// recoveryProbes is the number of consecutive probes that end a stall.
	recoveryProbes = 3
)

// disk is the storage that a Detector observes.
type disk interface {
	// probe writes to the disk, and blocks until the write is durable or has failed.
	probe() error
	// writtenSectors returns a counter of the sectors that the device has written, or 0 if it is unknown. It does
	// not touch the disk, and may be called during a probe.
	writtenSectors() uint64
	close()
}

// Config configures a Detector.
type Config struct {
	Node string
	Dir  string // the node's data directory
	Log  *slog.Logger
	// Changed is called with a description of each stall and recovery. It must not block.
	Changed func(text string)
}

// Detector observes the disk of a data directory.
type Detector struct {
	cfg  Config
	disk disk

	mu      sync.Mutex    // guards the fields below
	since   time.Time     // when the blocked probe started; zero unless the disk is stalled
	stalled chan struct{} // closed while the disk is stalled
}

// New returns a Detector that reports no stall until it runs.
func New(cfg Config) *Detector {
	return &Detector{cfg: cfg, disk: &directory{path: cfg.Dir}, stalled: make(chan struct{})}
}

// Since returns when the current stall began, or zero if the disk works.
func (d *Detector) Since() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.since
}

// Reason describes the current stall, or returns "" if the disk works. The text is the same for every stall.
func (d *Detector) Reason() string {
	if d.Since().IsZero() {
		return ""
	}
	return d.name() + " does not complete writes"
}

// Stalled returns a channel that is closed when the disk stalls. It is already closed during a stall.
func (d *Detector) Stalled() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stalled
}

// WhileWorking runs serve, which must block until its context is cancelled or it fails. When the disk stalls it cancels
// serve, and calls it again once the disk has recovered. It returns when ctx is cancelled or serve fails.
func (d *Detector) WhileWorking(ctx context.Context, serve func(context.Context) error) error {
	for {
		for d.Reason() != "" {
			if !sys.Tick(ctx, tickInterval) {
				return nil
			}
		}
		err := d.untilStalled(ctx, serve)
		if err != nil || ctx.Err() != nil {
			return err
		}
	}
}

func (d *Detector) untilStalled(ctx context.Context, serve func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := d.Stalled()
	go func() {
		select {
		case <-stalled:
			cancel()
		case <-ctx.Done():
		}
	}()
	return serve(ctx)
}

func (d *Detector) name() string {
	return fmt.Sprintf("the disk of %s (%s)", d.cfg.Node, d.cfg.Dir)
}

// Run probes the disk until ctx is cancelled, and then waits for the probe in flight.
func (d *Detector) Run(ctx context.Context) {
	defer d.disk.close()
	completed := 0 // consecutive probes without a stall
	for sys.Tick(ctx, probeTicks*tickInterval) {
		if d.probe(ctx) {
			completed = 0
			continue
		}
		completed++
		if completed == recoveryProbes {
			d.endStall()
		}
	}
}

// probe blocks until one write has returned, and reports whether it stalled.
func (d *Detector) probe(ctx context.Context) (stalled bool) {
	began := time.Now()
	writes := d.disk.writtenSectors()
	done := make(chan error, 1)
	go func() { done <- d.disk.probe() }()

	// A ticker drops the ticks that a paused process misses, so a pause counts as one tick.
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	blocked := 0 // ticks since the probe started
	idle := 0    // ticks since the device last completed a write
	for {
		select {
		case err := <-done:
			sys.Task{Name: "write to its data directory"}.Report(ctx, err)
			return stalled
		case <-ticker.C:
		}
		blocked++
		idle++
		if now := d.disk.writtenSectors(); now != writes {
			writes = now
			idle = 0
		}
		if !stalled && (idle >= stallTicks || blocked >= busyTicks) {
			stalled = true
			d.beginStall(began)
		}
	}
}

// beginStall records a stall, unless the disk has not recovered from the previous one.
func (d *Detector) beginStall(began time.Time) {
	if !d.Since().IsZero() {
		return
	}
	d.mu.Lock()
	d.since = began
	close(d.stalled)
	d.mu.Unlock()
	d.cfg.Changed(d.Reason())
	d.cfg.Log.Error("the disk does not complete writes: clients and work move elsewhere until it does; check the volume and its storage system", "directory", d.cfg.Dir)
}

// endStall records the recovery from a stall, if there is one.
func (d *Detector) endStall() {
	since := d.Since()
	if since.IsZero() {
		return
	}
	d.mu.Lock()
	d.since = time.Time{}
	d.stalled = make(chan struct{})
	d.mu.Unlock()
	lasted := time.Since(since).Round(time.Second)
	d.cfg.Changed(fmt.Sprintf("%s completes writes again after %s", d.name(), lasted))
	d.cfg.Log.Info("the disk completes writes again", "directory", d.cfg.Dir, "after", lasted)
}
