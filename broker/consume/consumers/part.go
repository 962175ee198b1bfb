package consumers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// ErrImporting means that a JetStream consumer has yet to be replaced with a cursor.
var ErrImporting = fmt.Errorf("a stored consumer has not been imported yet (if this lasts, geomq status shows why): %w", jsapi.ErrNotYet)

// electionTimeout limits the wait for a part's leader, or for an import. Clients wait 5 s for a response.
const electionTimeout = 3 * time.Second

// partClient operates on the cursors of one part, and waits for elections and imports.
type partClient struct {
	id      geo.CommitLog
	manager *Manager
	cursors cursors.Client
}

func (m *Manager) partOf(id geo.CommitLog) partClient {
	return partClient{id: id, manager: m, cursors: m.service.Client(id)}
}

// retry repeats an attempt while the part has no leader, or an import is pending. If the part does not exist, it returns JetStream's error.
func (p *partClient) retry(ctx context.Context, attempt func() error) error {
	backoff := sys.Backoff{Min: 10 * time.Millisecond, Max: 100 * time.Millisecond}
	for began := time.Now(); ; {
		err := attempt()
		if !errors.Is(err, cursors.ErrNoLeader) && !errors.Is(err, ErrImporting) {
			return err
		}
		if missing := p.checkExists(ctx); missing != nil {
			return missing
		}
		if time.Since(began) > electionTimeout || !sys.Sleep(ctx, backoff.Next()) {
			return err
		}
	}
}

// checkExists returns JetStream's error if the region is known not to have the part.
func (p *partClient) checkExists(ctx context.Context) error {
	if _, err := p.manager.cfg.Stores.Open(p.id); err == nil {
		return nil
	}
	if _, err := p.manager.api.Seen(ctx, p.id.Stream()); jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return err
	}
	return nil
}

// onCursor is like retry for an operation on one cursor. If there is none, the error wraps both cursors.ErrNoConsumer and JetStream's.
func (p *partClient) onCursor(ctx context.Context, name string, operation func() error) error {
	return p.retry(ctx, func() error {
		if p.manager.imports.PendingHere(p.id, name) { // a cursor of that name is stale, or may be missing acknowledgements
			return ErrImporting
		}
		err := operation()
		if !errors.Is(err, cursors.ErrNoConsumer) {
			return err
		}
		if err := p.checkImported(ctx, name); err != nil {
			return err
		}
		if err = operation(); errors.Is(err, cursors.ErrNoConsumer) { // an import may have ended since the first attempt
			return absentError{server.NewJSConsumerNotFoundError()}
		}
		return err
	})
}

// absentError is cursors.ErrNoConsumer with JetStream's error code.
type absentError struct{ *server.ApiError }

func (e absentError) Unwrap() []error { return []error{e.ApiError, cursors.ErrNoConsumer} }

// anyName stands for all consumers of a part.
const anyName = "*"

// checkImported returns ErrImporting if a JetStream consumer may have a name.
func (p *partClient) checkImported(ctx context.Context, name string) error {
	pending, err := p.manager.imports.Pending(ctx, p.id)
	switch {
	case jsapi.HasCode(err, jsapi.CodeStreamNotFound):
		return err
	case err != nil:
		return fmt.Errorf("%w: %v", ErrImporting, err)
	case slices.Contains(pending, name), name == anyName && len(pending) > 0:
		return ErrImporting
	}
	return nil
}

// prepare returns nil if a stored cursor of that name may be created.
func (p *partClient) prepare(ctx context.Context, name string) error {
	if err := p.checkImported(ctx, name); err != nil {
		return err
	}
	return p.manager.EnsureStateStream(ctx)
}

// remove removes a cursor. It waits for an import, which would otherwise bring the consumer back.
func (p *partClient) remove(ctx context.Context, name string) error {
	return p.onCursor(ctx, name, func() error {
		if err := p.checkImported(ctx, name); err != nil {
			return err
		}
		return p.cursors.Remove(ctx, name)
	})
}
