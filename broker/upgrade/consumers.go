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
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// An import replaces the JetStream consumer of a group with a cursor. The order matters:
//
//  1. Pause the consumer. It delivers nothing more, but still records acknowledgements. Because this does not need the cursors'
//     stream, a consumer that no worker controls stops even if the rest has to wait.
//  2. Suspend the cursor. It now receives the members' acknowledgements too, but answers no request.
//  3. Store the consumer's state in the cursor, with the acknowledgements since step 2. After a crash here, the next leader finds
//     both, suspends the cursor, and begins again.
//  4. Delete the consumer. After a crash here, the next leader finds an ordinary cursor.
//  5. Activate the cursor. It is paused until the group's worker has checked the assignment and resumes it.
//
// A cursor thus never delivers while the consumer exists, and begins with all of its unacknowledged messages.

const (
	// importInterval is the time between two searches for JetStream consumers, unless an operation waits for one.
	importInterval = time.Second
	// importBatch is the number of a part's consumers that are imported at once.
	importBatch = 16
	// settleDelay is the time between steps 2 and 3. It lets the cursor's subscriptions reach the other brokers, and the consumer
	// process its queued acknowledgements. If that takes longer, those messages are delivered again.
	settleDelay = 50 * time.Millisecond
)

// ImportConsumers replaces the JetStream consumers of groups with cursors, on the parts that the broker leads, until ctx is
// cancelled. It reports lasting failures through ctx.
func ImportConsumers(ctx context.Context, manager *consumers.Manager, log *slog.Logger) {
	for ctx.Err() == nil {
		err := importAll(ctx, manager, log)
		sys.Task{Name: "import the consumers of groups"}.Report(ctx, err)
		needed := manager.ImportNeeded()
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
func importAll(ctx context.Context, manager *consumers.Manager, log *slog.Logger) (failed error) {
	service := manager.Cursors()
	var parts []*partImport
	for _, id := range service.Parts() {
		part := &partImport{id: id, cursors: service.Client(id), jetStream: manager.JetStream(id)}
		failed = cmp.Or(failed, part.stopAll(ctx))
		if len(part.stopped) > 0 {
			parts = append(parts, part)
		}
	}
	if len(parts) == 0 {
		return failed
	}
	if err := service.EnsureStateStream(ctx); err != nil {
		return err
	}
	sys.Sleep(ctx, settleDelay)
	for _, part := range parts {
		err := part.replaceAll(ctx)
		if err == nil {
			log.Info("imported the consumers of groups", "log", part.id.String(), "groups", len(part.stopped))
		}
		failed = cmp.Or(failed, err)
	}
	return failed
}

// partImport is one attempt to import the consumers of a part.
type partImport struct {
	id        geo.CommitLog
	cursors   cursors.Client
	jetStream consumers.JetStream

	mu      sync.Mutex // guards stopped during stopAll
	stopped []string   // the groups that have completed step 2
}

// stopAll takes steps 1 and 2 for all groups. It also ends the suspensions that an earlier attempt has left behind.
func (p *partImport) stopAll(ctx context.Context) error {
	names, _ := p.jetStream.Groups()
	names = append(names, p.cursors.Suspended(ctx)...)
	slices.Sort(names)
	return p.forEach(ctx, slices.Compact(names), p.stop)
}

func (p *partImport) stop(ctx context.Context, name string) error {
	info, err := p.lookUp(ctx, name)
	if info == nil {
		return err
	}
	if !info.Paused {
		if err := p.jetStream.Pause(ctx, name); err != nil {
			return err
		}
	}
	if err := p.cursors.Suspend(ctx, name); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopped = append(p.stopped, name)
	return nil
}

// replaceAll takes steps 3 to 5 for the stopped groups.
func (p *partImport) replaceAll(ctx context.Context) error {
	// If nothing can be stored, as on a full disk, this fails once instead of once for each batch.
	if err := p.cursors.Commit(ctx); err != nil {
		return fmt.Errorf("%s: %w", p.id, err)
	}
	return p.forEach(ctx, p.stopped, p.replace)
}

func (p *partImport) replace(ctx context.Context, name string) error {
	info, err := p.lookUp(ctx, name)
	if info == nil {
		return err
	}
	state, err := p.jetStream.Snapshot(ctx, name)
	if err != nil {
		return err
	}
	if err := p.cursors.Import(ctx, info, state); err != nil {
		return err
	}
	if err := p.jetStream.RemoveReplaced(ctx, name); err != nil {
		return err
	}
	return p.cursors.Activate(ctx, name)
}

// lookUp returns the JetStream consumer of a group. If there is none, it ends the cursor's suspension, and returns nil.
func (p *partImport) lookUp(ctx context.Context, name string) (*server.ConsumerInfo, error) {
	info, err := p.jetStream.Info(ctx, name)
	switch {
	case errors.Is(err, consumers.ErrNoConsumer): // an earlier attempt has deleted it
		return nil, p.cursors.Activate(ctx, name)
	case err != nil:
		return nil, err
	case !consumers.OfGroup(info.Config): // a client has since created a consumer of that name
		return nil, p.cursors.Discard(ctx, name)
	}
	return info, nil
}

// forEach runs a step for each group, in concurrent batches. It continues after a failure, and returns the first one.
func (p *partImport) forEach(ctx context.Context, names []string, step func(context.Context, string) error) (failed error) {
	for batch := range slices.Chunk(names, importBatch) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		errs := make([]error, len(batch))
		var steps sync.WaitGroup
		for i, name := range batch {
			steps.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, 2*jsapi.Timeout)
				defer cancel()
				if err := step(ctx, name); err != nil {
					errs[i] = fmt.Errorf("group %s on %s: %w", name, p.id, err)
				}
			})
		}
		steps.Wait()
		failed = cmp.Or(failed, cmp.Or(errs...))
	}
	return failed
}
