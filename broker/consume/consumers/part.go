package consumers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/broker/consume/cursors"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// part has both kinds of consumers on one part: the cursors of groups, and the JetStream consumers of clients.
type part struct {
	id        geo.CommitLog
	manager   *Manager
	cursors   cursors.Client
	jetStream JetStream
}

func (m *Manager) partOf(id geo.CommitLog) part {
	return part{id: id, manager: m, cursors: m.service.Client(id), jetStream: m.JetStream(id)}
}

// onCursor runs an operation on a cursor. It waits for an election or an import.
func (p *part) onCursor(ctx context.Context, name string, operation func() error) error {
	return cursorOr(ctx, operation, func() error { return p.explainAbsence(ctx, name) })
}

// cursorOr runs onCursor, and then fallback if there is no usable cursor. The result of fallback counts unless it is ErrNoConsumer.
func cursorOr(ctx context.Context, onCursor, fallback func() error) error {
	return whileUndecided(ctx, func() error {
		err := onCursor()
		if !errors.Is(err, ErrNoConsumer) && !isUndecided(err) {
			return err
		}
		fallbackErr := fallback()
		if !errors.Is(fallbackErr, ErrNoConsumer) {
			return fallbackErr
		}
		// An import may have replaced a JetStream consumer with the cursor between the two calls.
		err = onCursor()
		if errors.Is(err, ErrNoConsumer) {
			return fallbackErr // it has JetStream's error code
		}
		return err
	})
}

// explainAbsence returns ErrImporting if a group still has a JetStream consumer, and JetStream's error if the stream is missing.
// Otherwise it returns ErrNoConsumer.
func (p *part) explainAbsence(ctx context.Context, name string) error {
	if unimported, isLocal := p.jetStream.Groups(); isLocal {
		if slices.Contains(unimported, name) {
			return p.manager.requestImport()
		}
		return ErrNoConsumer
	}
	info, err := p.jetStream.Info(ctx, name)
	switch {
	case err != nil:
		return err
	case OfGroup(info.Config):
		return cursors.ErrImporting
	}
	return ErrNoConsumer
}

// isUndecided reports whether the cursors could not determine whether they have a consumer.
func isUndecided(err error) bool {
	return errors.Is(err, cursors.ErrNoLeader) || errors.Is(err, cursors.ErrImporting)
}

// electionTimeout limits the wait for a part's leader, or for an import. Clients wait 5 s for a response.
const electionTimeout = 3 * time.Second

func whileUndecided(ctx context.Context, attempt func() error) error {
	backoff := sys.Backoff{Min: 10 * time.Millisecond, Max: 100 * time.Millisecond}
	for began := time.Now(); ; {
		err := attempt()
		if !isUndecided(err) || time.Since(began) > electionTimeout || !sys.Sleep(ctx, backoff.Next()) {
			return err
		}
	}
}

// update applies cfg to a cursor. It returns ErrNoConsumer only if no JetStream consumer has the name either.
func (p *part) update(ctx context.Context, cfg Config) (c Consumer, err error) {
	onCursor := func() (err error) {
		c, err = p.cursors.Update(ctx, cfg)
		return err
	}
	err = cursorOr(ctx, onCursor, func() error {
		info, err := p.jetStream.Info(ctx, cfg.Name)
		switch {
		case err != nil:
			return err
		case OfGroup(info.Config):
			return p.manager.requestImport()
		}
		return fmt.Errorf("%w: %s has a consumer %s that a client has created; convert it with: geomq group adopt %[3]s --log %s",
			jsapi.ErrConflict, p.id, cfg.Name, p.id.Log)
	})
	return c, err
}

// create creates a cursor. It fails while the stream that stores cursors cannot be created.
func (p *part) create(ctx context.Context, cfg Config) (c Consumer, err error) {
	if err := p.manager.service.EnsureStateStream(ctx); err != nil {
		return Consumer{}, err
	}
	err = whileUndecided(ctx, func() error {
		c, err = p.cursors.Create(ctx, cfg)
		return err
	})
	return c, err
}

// remove removes a cursor or a client's consumer. It waits for an import, which would otherwise bring the consumer back as a cursor.
func (p *part) remove(ctx context.Context, name string) error {
	onCursor := func() error { return p.cursors.Remove(ctx, name) }
	return cursorOr(ctx, onCursor, func() error {
		if unimported, _ := p.jetStream.Groups(); slices.Contains(unimported, name) {
			return p.manager.requestImport()
		}
		return p.jetStream.Remove(ctx, name)
	})
}

// list returns all cursors. It returns ErrImporting at once if that list would be incomplete.
func (p *part) list(ctx context.Context) (all []Consumer, err error) {
	if p.id.Log.Internal() {
		return nil, nil
	}
	if unimported, _ := p.jetStream.Groups(); len(unimported) > 0 {
		return nil, p.manager.requestImport()
	}
	err = whileUndecided(ctx, func() error {
		all, err = p.cursors.Consumers(ctx)
		return err
	})
	return all, err
}
