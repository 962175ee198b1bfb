package delayed

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/geo/states"
	"geomq/internal/node/messaging/delayed/machine"
	"geomq/mirror"
)

// write is like store, but also waits for a double write. A slave that takes over then reports no loss, so it must have every drop
// and intent that has taken effect. If only that wait fails, the offset is valid.
func (w *logWorker) write(ctx context.Context, r machine.Record) (geo.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	offset, err := w.store(ctx, r)
	if err != nil {
		return 0, err
	}
	return offset, w.scheduler.Confirmations.AwaitSlave(ctx, w.ID, offset)
}

// store appends a record to the region's log, and returns its offset.
func (w *logWorker) store(ctx context.Context, r machine.Record) (geo.Offset, error) {
	js, err := jetstream.New(w.scheduler.Broker.Conn())
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	ack, err := js.Publish(ctx, schedule.Records(w.name), r.Encode(), jetstream.WithRetryAttempts(0))
	if err != nil {
		return 0, fmt.Errorf("write to %s: %w", w.ID, err)
	}
	return geo.Offset(ack.Sequence), nil
}

// apply writes a record, and blocks until the machine has read it and therefore everything before it.
func (w *logWorker) apply(ctx context.Context, r machine.Record) (geo.Offset, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*sendTimeout)
	defer cancel()
	offset, err := w.write(ctx, r)
	if err == nil && !w.awaitOffset(ctx, w.Region, offset) {
		err = fmt.Errorf("read %s: %w", w.ID, ctx.Err())
	}
	return offset, err
}

// await blocks until the machine satisfies a condition. It returns false if ctx ends first.
func (w *logWorker) await(ctx context.Context, condition func(*machine.Machine) bool) bool {
	for {
		w.mu.Lock()
		met, progress := condition(&w.machine), w.progress.Receive()
		w.mu.Unlock()
		if met {
			return true
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return false
		}
	}
}

// awaitOffset blocks until a region's log is read up to an offset, which may have been deleted.
func (w *logWorker) awaitOffset(ctx context.Context, region geo.Region, end geo.Offset) bool {
	for {
		attempt, cancel := context.WithTimeout(ctx, retryDelay)
		read := w.await(attempt, func(m *machine.Machine) bool { return m.Read(region) >= end })
		cancel()
		if read || ctx.Err() != nil {
			return read
		}
		if w.empty(ctx, region, geo.Range{First: w.known(region) + 1, Last: end}) {
			return true
		}
	}
}

// empty reports whether a region's log extends past r, and has no entries there, nor any that a repair may restore.
func (w *logWorker) empty(ctx context.Context, region geo.Region, r geo.Range) bool {
	held, err := w.Store.Lookup(ctx, w.of(region))
	if err != nil {
		return false
	}
	extent, err := held.Extent(ctx)
	if err != nil || extent.Last < r.Last {
		return false
	}
	left, err := held.Present(ctx, r)
	if err != nil || len(left) > 0 {
		return false
	}
	missing, err := held.Unexplained(ctx)
	return err == nil && len(missing.Intersect(r)) == 0
}

func (w *logWorker) awaitLoaded(ctx context.Context) bool {
	select {
	case <-w.loaded:
		return true
	case <-ctx.Done():
		return false
	}
}

// localEnds returns the last offset of each log in this region.
func (w *logWorker) localEnds(ctx context.Context) (map[geo.Region]geo.Offset, error) {
	ends := map[geo.Region]geo.Offset{}
	for _, region := range w.sources() {
		var extent geo.Extent
		held, err := w.Store.Lookup(ctx, w.of(region))
		if err == nil {
			extent, err = held.Extent(ctx)
		}
		if err != nil && (region == w.Region || !errors.Is(err, mirror.ErrNoLog)) {
			return nil, err
		}
		ends[region] = extent.Last
	}
	return ends, nil
}

// readLocal blocks until the machine has read everything that this region stores now.
func (w *logWorker) readLocal(ctx context.Context) error {
	ends, err := w.localEnds(ctx)
	for region, end := range ends {
		if !w.awaitOffset(ctx, region, end) {
			return fmt.Errorf("%s is still reading %s", w.Region, w.ID.Log)
		}
	}
	return err
}

// known returns the last offset that was read from a region's log.
func (w *logWorker) known(region geo.Region) geo.Offset {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.machine.Read(region)
}

func (w *logWorker) waits(p machine.Position) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, waits := w.machine.Find(p)
	return waits
}

func (w *logWorker) report(p machine.Position) machine.Report {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.machine.Report(p)
}

func (w *logWorker) openClaim(region geo.Region) geo.Offset {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.machine.Claim(region)
}

// worker returns the region that publishes an origin's messages.
func (w *logWorker) worker(table states.Table, origin geo.Region) geo.Region {
	return table.ServingRegion(origin, w.Regions())
}

// reportError records why due work failed, and logs new errors.
func (w *logWorker) reportError(err error) {
	w.mu.Lock()
	isNew := w.failure.observe(err, time.Now())
	w.mu.Unlock()
	if isNew {
		w.Logger.Warn("delayed messages are late, retrying", "error", err)
	}
}
