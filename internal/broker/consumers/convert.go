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

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/base/sys"
	"geomq/internal/broker/consumers/driver"
	"geomq/internal/broker/jsapi"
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
			c := converter{m.driversOf(id)}
			failed = cmp.Or(c.run(ctx), failed)
		}
		sys.Task{Name: "convert the consumers of groups"}.Report(ctx, failed)
	}
}

// converter converts the consumers of one part.
type converter struct{ drivers }

func (c *converter) run(ctx context.Context) error {
	support := c.manager.support()
	all, names := c.cursors.LocalNames(ctx)
	for _, name := range c.legacy.LocalNames() {
		if (support == unanimous || slices.Contains(all, name)) && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	step := c.toCursor
	if support == refused {
		names = all
		step = c.toJetStream
	}
	if len(names) == 0 {
		return nil
	}
	if support == unanimous { // no consumer is paused unless its cursor can be stored
		if err := c.prepare(ctx); err != nil {
			return err
		}
	}
	var failed error
	for batch := range slices.Chunk(names, conversionBatch) {
		if c.manager.support() != support || ctx.Err() != nil {
			break
		}
		failed = cmp.Or(c.convert(ctx, batch, step), failed)
	}
	if failed == nil {
		c.manager.cfg.Log.Info("converted the consumers of groups", "log", c.id.String(), "groups", len(names), "cursors", support == unanimous)
	}
	return failed
}

func (c *converter) prepare(ctx context.Context) error {
	if err := c.manager.service.Prepare(ctx); err != nil {
		return err
	}
	return c.cursors.Commit(ctx)
}

// limitOf returns the limit that a group's worker has last set, or 0.
func (c *converter) limitOf(name string) geo.Offset {
	value, _ := c.converting.limits.Load(name)
	limit, _ := value.(geo.Offset)
	return limit
}

func (c *converter) convert(ctx context.Context, names []string, step func(context.Context, string) error) error {
	c.converting.Lock()
	defer c.converting.Unlock()
	ctx, cancel := context.WithTimeout(ctx, 2*jsapi.Timeout)
	defer cancel()
	errs := make([]error, len(names))
	var steps sync.WaitGroup
	for i, name := range names {
		steps.Go(func() {
			if err := step(ctx, name); err != nil {
				errs[i] = fmt.Errorf("group %s on %s: %w", name, c.id, err)
			}
		})
	}
	steps.Wait()
	return cmp.Or(errs...)
}

// toCursor replaces a JetStream consumer with a cursor. Without unanimous support, it only ends a suspension.
func (c *converter) toCursor(ctx context.Context, name string) error {
	info, err := c.legacy.Info(ctx, name)
	switch {
	case errors.Is(err, ErrNoConsumer): // an earlier attempt has removed it
		return c.cursors.Activate(ctx, name)
	case err != nil:
		return err
	case c.manager.support() != unanimous || !OfGroup(info.Config):
		return c.cursors.Discard(ctx, name)
	}
	if _, _, err := c.cursors.Suspend(ctx, name, false); err != nil {
		return err
	}
	if err := c.replaceConsumer(ctx, info); err != nil {
		return err
	}
	return c.cursors.Activate(ctx, name)
}

// replaceConsumer copies a JetStream consumer to a suspended cursor, and removes it. If that is interrupted, the consumer may
// stay paused until its group's worker resumes it.
func (c *converter) replaceConsumer(ctx context.Context, info *server.ConsumerInfo) error {
	if !info.Paused {
		if err := c.legacy.SetPaused(ctx, info.Name, true); err != nil {
			return err
		}
		sys.Sleep(ctx, commitDelay)
	}
	state, err := c.legacy.Snapshot(ctx, info.Name)
	if err != nil {
		return err
	}
	if err := c.cursors.Import(ctx, info, state, c.limitOf(info.Name)); err != nil {
		return err
	}
	return c.legacy.RemoveReplaced(ctx, info.Name)
}

// commitDelay lets a consumer's leader apply a pause, and send the deliveries that await their quorum. If that takes longer,
// those messages are delivered again.
const commitDelay = 50 * time.Millisecond

// toJetStream replaces a cursor with a JetStream consumer. The consumer gets its marks last.
func (c *converter) toJetStream(ctx context.Context, name string) error {
	existing, err := c.legacy.Info(ctx, name)
	if err == nil && (!OfGroup(existing.Config) || driver.LifeOf(existing.Config) > 0) {
		return c.cursors.Discard(ctx, name)
	}
	if err != nil && !errors.Is(err, ErrNoConsumer) {
		return err
	}
	info, state, err := c.cursors.Suspend(ctx, name, true)
	if err != nil {
		return err
	}
	if info == nil { // it has been removed
		return c.cursors.Discard(ctx, name)
	}
	if existing == nil {
		if _, err := c.legacy.Create(ctx, driver.ConfigOf(info.Config)); err != nil {
			return errors.Join(err, c.cursors.Activate(ctx, name)) // if the consumer was created after all, it is paused
		}
	}
	if err := c.restoreConsumer(ctx, info, state); err != nil {
		return err
	}
	if err := c.cursors.Discard(ctx, name); err != nil || info.Paused {
		return err
	}
	return c.legacy.SetPaused(ctx, name, false)
}

func (c *converter) restoreConsumer(ctx context.Context, info *server.ConsumerInfo, state group.Snapshot) error {
	stream, err := c.manager.api.Current(ctx, c.id.Stream())
	if err != nil {
		return err
	}
	end := geo.Offset(stream.State.LastSeq)
	target := driver.Target{Done: geo.Ranges(state.Done().Within(end)), Previous: state, End: end}
	if state.Last > 0 {
		if _, err := c.legacy.Position(ctx, info.Name, target); err != nil {
			return err
		}
	}
	if limit := c.limitOf(info.Name); limit > 0 {
		if err := c.legacy.Limit(ctx, info.Name, limit); err != nil {
			return err
		}
	}
	return c.legacy.Mark(ctx, info.Name, driver.MarksOf(info.Config))
}
