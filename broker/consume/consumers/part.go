package consumers

import (
	"context"
	"errors"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// electionTimeout limits the wait for a part's leader. Clients wait 5 s for a response.
const electionTimeout = 3 * time.Second

// partClient operates on the cursors of one part, and waits for elections.
type partClient struct {
	id      geo.CommitLog
	manager *Manager
	cursors cursors.Client
}

func (m *Manager) partOf(id geo.CommitLog) partClient {
	return partClient{id: id, manager: m, cursors: m.service.Client(id)}
}

// retry repeats an attempt while the part has no leader. If the part does not exist, it returns JetStream's error.
func (p *partClient) retry(ctx context.Context, attempt func() error) error {
	backoff := sys.Backoff{Min: 10 * time.Millisecond, Max: 100 * time.Millisecond}
	for began := time.Now(); ; {
		err := attempt()
		if !errors.Is(err, cursors.ErrNoLeader) {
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
	if _, err := p.manager.cfg.Store.Info(ctx, p.id); jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return err
	}
	return nil
}

// onCursor is like retry for an operation on one cursor. If there is none, the error wraps both cursors.ErrNoConsumer and JetStream's.
func (p *partClient) onCursor(ctx context.Context, name string, operation func() error) error {
	err := p.retry(ctx, operation)
	if errors.Is(err, cursors.ErrNoConsumer) {
		return absentError{server.NewJSConsumerNotFoundError()}
	}
	return err
}

// absentError is cursors.ErrNoConsumer with JetStream's error code.
type absentError struct{ *server.ApiError }

func (e absentError) Unwrap() []error { return []error{e.ApiError, cursors.ErrNoConsumer} }

func (p *partClient) remove(ctx context.Context, name string) error {
	return p.onCursor(ctx, name, func() error { return p.cursors.Remove(ctx, name) })
}
