package consumers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers/driver"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
)

// A conversion passes through a state in which a group has both a cursor and a JetStream consumer. So does a downgrade without
// a conversion. The JetStream consumer is then authoritative, and the cursor is suspended: it only queues its members' requests.

const (
	conversionInterval = time.Second
	// conversionBatch is the number of a part's consumers that are converted at once.
	conversionBatch = 16
)

// runConversions converts the consumers of the parts that this broker leads, until ctx is cancelled.
func (m *Manager) runConversions(ctx context.Context) {
	for ok := true; ok; ok = sys.Tick(ctx, conversionInterval) {
		var failed error
		if m.support() == unanimous && !m.api.Standalone {
			failed = m.service.Prepare(ctx) // its stream cannot be created later, while a broker is down
		}
		for _, id := range m.service.Parts() {
			part := m.driversOf(id)
			failed = cmp.Or(part.convertAll(ctx), failed)
		}
		sys.Task{Name: "convert the consumers of groups"}.Report(ctx, failed)
	}
}

// convertAll converts the part's consumers to the driver that the cluster supports.
func (d *drivers) convertAll(ctx context.Context) error {
	support := d.manager.support()
	all, names := d.cursors.LocalNames(ctx)
	for _, name := range d.legacy.LocalNames() {
		if (support == unanimous || slices.Contains(all, name)) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	step := d.toCursor
	if support == refused {
		names = all
		step = d.toJetStream
	}
	if len(names) == 0 {
		return nil
	}
	if support == unanimous { // no consumer is paused unless its cursor can be stored
		if err := d.prepareCursors(ctx); err != nil {
			return err
		}
	}
	var failed error
	for batch := range slices.Chunk(names, conversionBatch) {
		if d.manager.support() != support || ctx.Err() != nil {
			break
		}
		failed = cmp.Or(d.convert(ctx, batch, step), failed)
	}
	if failed == nil {
		d.manager.cfg.Log.Info("converted the consumers of groups", "log", d.id.String(), "groups", len(names), "cursors", support == unanimous)
	}
	return failed
}

func (d *drivers) prepareCursors(ctx context.Context) error {
	if err := d.manager.service.Prepare(ctx); err != nil {
		return err
	}
	return d.cursors.Commit(ctx)
}

// limitOf returns the limit that a group's worker has last set, or 0.
func (d *drivers) limitOf(name string) geo.Offset {
	value, _ := d.converting.limits.Load(name)
	limit, _ := value.(geo.Offset)
	return limit
}

func (d *drivers) convert(ctx context.Context, names []string, step func(context.Context, string) error) error {
	d.converting.Lock()
	defer d.converting.Unlock()
	ctx, cancel := context.WithTimeout(ctx, 2*jsapi.Timeout)
	defer cancel()
	errs := make([]error, len(names))
	var steps sync.WaitGroup
	for i, name := range names {
		steps.Go(func() {
			if err := step(ctx, name); err != nil {
				errs[i] = fmt.Errorf("group %s on %s: %w", name, d.id, err)
			}
		})
	}
	steps.Wait()
	return cmp.Or(errs...)
}

// toCursor replaces a JetStream consumer with a cursor. Without unanimous support, it only ends a suspension.
func (d *drivers) toCursor(ctx context.Context, name string) error {
	info, err := d.legacy.Info(ctx, name)
	switch {
	case errors.Is(err, ErrNoConsumer): // an earlier attempt has removed it
		return d.cursors.Activate(ctx, name)
	case err != nil:
		return err
	case d.manager.support() != unanimous || !OfGroup(info.Config):
		return d.cursors.Discard(ctx, name)
	}
	if _, _, err := d.cursors.Suspend(ctx, name, false); err != nil {
		return err
	}
	if err := d.replaceConsumer(ctx, info); err != nil {
		return err
	}
	return d.cursors.Activate(ctx, name)
}

// replaceConsumer copies a JetStream consumer to a suspended cursor, and removes it. If that is interrupted, the consumer may
// stay paused until its group's worker resumes it.
func (d *drivers) replaceConsumer(ctx context.Context, info *server.ConsumerInfo) error {
	if !info.Paused {
		if err := d.legacy.SetPaused(ctx, info.Name, true); err != nil {
			return err
		}
		sys.Sleep(ctx, commitDelay)
	}
	state, err := d.legacy.Snapshot(ctx, info.Name)
	if err != nil {
		return err
	}
	if err := d.cursors.Import(ctx, info, state, d.limitOf(info.Name)); err != nil {
		return err
	}
	return d.legacy.RemoveReplaced(ctx, info.Name)
}

// commitDelay lets a consumer's leader apply a pause, and send the deliveries that await their quorum. If that takes longer,
// those messages are delivered again.
const commitDelay = 50 * time.Millisecond

// toJetStream replaces a cursor with a JetStream consumer. The consumer gets its marks last.
func (d *drivers) toJetStream(ctx context.Context, name string) error {
	existing, err := d.legacy.Info(ctx, name)
	if err == nil && (!OfGroup(existing.Config) || driver.LifeOf(existing.Config) > 0) {
		return d.cursors.Discard(ctx, name)
	}
	if err != nil && !errors.Is(err, ErrNoConsumer) {
		return err
	}
	info, state, err := d.cursors.Suspend(ctx, name, true)
	if err != nil {
		return err
	}
	if info == nil { // it has been removed
		return d.cursors.Discard(ctx, name)
	}
	if existing == nil {
		if _, err := d.legacy.Create(ctx, driver.ConfigOf(info.Config)); err != nil {
			return errors.Join(err, d.cursors.Activate(ctx, name)) // if the consumer was created after all, it is paused
		}
	}
	if err := d.restoreConsumer(ctx, info, state); err != nil {
		return err
	}
	if err := d.cursors.Discard(ctx, name); err != nil || info.Paused {
		return err
	}
	return d.legacy.SetPaused(ctx, name, false)
}

func (d *drivers) restoreConsumer(ctx context.Context, info *server.ConsumerInfo, state group.Snapshot) error {
	stream, err := d.manager.api.Current(ctx, d.id.Stream())
	if err != nil {
		return err
	}
	end := geo.Offset(stream.State.LastSeq)
	target := driver.Target{Done: geo.Ranges(state.Done().Within(end)), Previous: state, End: end}
	if state.Last > 0 {
		if _, err := d.legacy.Position(ctx, info.Name, target); err != nil {
			return err
		}
	}
	if limit := d.limitOf(info.Name); limit > 0 {
		if err := d.legacy.Limit(ctx, info.Name, limit); err != nil {
			return err
		}
	}
	return d.legacy.Mark(ctx, info.Name, driver.MarksOf(info.Config))
}
