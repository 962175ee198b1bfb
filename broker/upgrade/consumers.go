package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/cursors"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// An import replaces a JetStream consumer on a part with a cursor. The order matters:
//
//  1. Pause the consumer. It delivers nothing more, but still records acknowledgements. Because this does not need the cursors'
//     stream, the rest may wait for that. The consumer of a group is paused from the start; see PauseGroup.
//  2. Store its state in a cursor, which serves its clients from then on. Both now receive the acknowledgements.
//  3. Read the state again, and store the acknowledgements that arrived before the cursor existed.
//  4. Delete the consumer.
//
// After a crash, the next leader begins again. If the cursor exists, step 2 then acts like step 3.
// The cursor of a group is paused until its worker has checked the assignment.

const (
	// importInterval is the time between two searches for JetStream consumers, unless an operation waits for one.
	importInterval = time.Second
	// importBatch is the number of a part's consumers that are imported at once.
	importBatch = 16
	// settleDelay is the time between steps 2 and 3. It lets the cursor's subscriptions reach the other brokers, and the consumer
	// process its queued acknowledgements. If that takes longer, those messages are delivered again.
	settleDelay = 50 * time.Millisecond
)

// importPause is the end of the pause of step 1.
var importPause = cursors.ImportPause

// ConsumerImport replaces the JetStream consumers on parts with cursors. It implements consumers.Imports.
type ConsumerImport struct {
	broker  string
	api     *jsapi.Client
	manager *consumers.Manager
	log     *slog.Logger
	senders embedded.Senders

	needed sys.Signal // an operation waits
	// finished has the parts that were seen to have no JetStream consumer. Only a restore creates one, while no node runs.
	finished sync.Map
}

// NewConsumerImport returns the import of the named broker.
func NewConsumerImport(broker string, api *jsapi.Client, manager *consumers.Manager, log *slog.Logger) *ConsumerImport {
	return &ConsumerImport{broker: broker, api: api, manager: manager, log: log, needed: sys.NewSignal()}
}

// Pending implements consumers.Imports.
func (c *ConsumerImport) Pending(ctx context.Context, id geo.CommitLog) ([]string, error) {
	names, err := c.list(ctx, id)
	if len(names) > 0 {
		c.needed.Notify()
	}
	return names, err
}

// GroupsPending implements consumers.Imports.
func (c *ConsumerImport) GroupsPending(id geo.CommitLog) bool {
	pending := slices.ContainsFunc(c.stored(id), cursors.OfGroup)
	if pending {
		c.needed.Notify()
	}
	return pending
}

// PendingHere implements consumers.Imports.
func (c *ConsumerImport) PendingHere(id geo.CommitLog, name string) bool {
	if _, finished := c.finished.Load(id); finished {
		return false
	}
	pending := slices.Contains(namesOf(c.stored(id)), name)
	if pending {
		c.needed.Notify()
	}
	return pending
}

// stored returns the JetStream consumers in this broker's copy of a part.
func (c *ConsumerImport) stored(id geo.CommitLog) []*server.ConsumerConfig {
	store, err := c.api.LocalStore(id.Stream())
	if err != nil {
		return nil
	}
	return configsIn(store)
}

// list returns the names of a part's JetStream consumers. In a cluster, one with a single copy may be at any broker.
func (c *ConsumerImport) list(ctx context.Context, id geo.CommitLog) (names []string, err error) {
	if _, finished := c.finished.Load(id); finished || c.api.Standalone || c.api.Parts != nil {
		return namesOf(c.stored(id)), nil
	}
	for more := true; more; {
		var page server.JSApiConsumerNamesResponse
		if err := c.api.Read(ctx, "CONSUMER.NAMES."+id.Stream(), server.ApiPagedRequest{Offset: len(names)}, &page); err != nil {
			return nil, err
		}
		names = append(names, page.Consumers...)
		more = len(page.Consumers) > 0 && len(names) < page.Total
	}
	if len(names) == 0 {
		c.finished.Store(id, nil)
	}
	return names, nil
}

// Run imports the consumers of the parts that the broker leads, until ctx is cancelled. It reports lasting failures through ctx.
func (c *ConsumerImport) Run(ctx context.Context) {
	task := sys.Task{Name: "import the stored consumers of logs"}
	if !task.Retry(ctx, importInterval, func() error { return c.serveReleases(ctx) }) {
		return
	}
	for ctx.Err() == nil {
		err := c.importAll(ctx)
		task.Report(ctx, err)
		needed := c.needed
		if err != nil {
			needed = nil // the waiting operations would cause retries without a pause
		}
		select {
		case <-needed:
		case <-time.After(sys.UntilTick(importInterval)):
		case <-ctx.Done():
		}
	}
}

// importAll continues after a failure, and returns the first one.
func (c *ConsumerImport) importAll(ctx context.Context) (failed error) {
	pending := map[geo.CommitLog][]string{}
	for _, id := range c.manager.Cursors().Parts() {
		names, err := c.list(ctx, id)
		if len(names) > 0 {
			pending[id] = names
			_, err = c.forEach(ctx, id, names, c.pause)
		} else if err == nil {
			c.finished.Store(id, nil)
		}
		failed = cmp.Or(failed, jsapi.IgnoreNoStream(err))
	}
	if len(pending) == 0 {
		return failed
	}
	if err := c.manager.EnsureStateStream(ctx); err != nil {
		return err
	}
	for id, names := range pending {
		stored, err := c.forEach(ctx, id, names, c.store)
		pending[id] = stored
		failed = cmp.Or(failed, err)
	}
	sys.Sleep(ctx, settleDelay)
	for id, names := range pending {
		replaced, err := c.forEach(ctx, id, names, c.replace)
		if len(replaced) > 0 {
			c.log.Info("imported the stored consumers of a log", "log", id.String(), "consumers", len(replaced))
		}
		failed = cmp.Or(failed, err)
	}
	return failed
}

// pause takes step 1.
func (c *ConsumerImport) pause(ctx context.Context, id geo.CommitLog, info *server.ConsumerInfo) error {
	if info.PauseRemaining > jsapi.Timeout {
		return nil
	}
	request := server.JSApiConsumerPauseRequest{PauseUntil: importPause}
	return c.api.Call(ctx, "CONSUMER.PAUSE."+id.Stream()+"."+info.Name, request, nil)
}

// store takes step 2 or 3. An ephemeral consumer that was only in memory has lost its position with its broker, and gets no cursor.
func (c *ConsumerImport) store(ctx context.Context, id geo.CommitLog, info *server.ConsumerInfo) error {
	if !info.Paused {
		return errors.New("it has not been paused")
	}
	if !cursors.MustStore(info.Config) {
		return nil
	}
	state, err := c.release(ctx, info)
	if err != nil {
		return err
	}
	info.Config = new(cursors.ImportedConfig(*info.Config))
	return c.manager.Cursors().Client(id).Import(ctx, info, state)
}

// replace takes steps 3 and 4.
func (c *ConsumerImport) replace(ctx context.Context, id geo.CommitLog, info *server.ConsumerInfo) error {
	if err := c.store(ctx, id, info); err != nil {
		return err
	}
	return c.api.Call(ctx, "CONSUMER.DELETE."+id.Stream()+"."+info.Name, nil, nil)
}

// importStep is a step for one consumer.
type importStep func(context.Context, geo.CommitLog, *server.ConsumerInfo) error

// forEach runs a step for each consumer that still exists, in concurrent batches. It continues after a failure, and returns the
// other names and the first error.
func (c *ConsumerImport) forEach(ctx context.Context, id geo.CommitLog, names []string, step importStep) (done []string, failed error) {
	for batch := range slices.Chunk(names, importBatch) {
		if ctx.Err() != nil {
			return done, context.Cause(ctx)
		}
		errs := make([]error, len(batch))
		var steps sync.WaitGroup
		for i, name := range batch {
			steps.Go(func() { errs[i] = c.take(ctx, id, name, step) })
		}
		steps.Wait()
		for i, err := range errs {
			if err == nil {
				done = append(done, batch[i])
			}
			failed = cmp.Or(failed, err)
		}
	}
	return done, failed
}

func (c *ConsumerImport) take(ctx context.Context, id geo.CommitLog, name string, step importStep) error {
	ctx, cancel := context.WithTimeout(ctx, 2*jsapi.Timeout)
	defer cancel()
	var response server.JSApiConsumerInfoResponse
	err := c.api.Read(ctx, "CONSUMER.INFO."+id.Stream()+"."+name, nil, &response)
	if err == nil && (response.ConsumerInfo == nil || response.Config == nil) {
		err = errors.New("JetStream returned no info")
	}
	if err == nil {
		err = step(ctx, id, response.ConsumerInfo)
	}
	if err == nil || jsapi.HasCode(err, jsapi.CodeConsumerNotFound) {
		return nil
	}
	return fmt.Errorf("consumer %s on %s: %w", name, id, err)
}
