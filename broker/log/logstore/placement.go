package logstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/sys"
)

// A log's definition says how many copies it should have, and may pin a single copy to a broker. Its leader moves it to a shard that
// fits, and its seals after it. So a change is durable at once, and is completed after any crash.

// placementInterval is the time between two checks that the logs are where their definitions want them.
const placementInterval = 500 * time.Millisecond

// ErrCopies is returned by Move for a replicated log.
var ErrCopies = errors.New("not possible for a log with several copies")

// Placement changes which brokers store a log. Producers and readers continue meanwhile, and each call can be repeated.
type Placement struct {
	store *Store
	id    geo.CommitLog
	home  string
}

// Placement returns the Placement of a log with a definition.
func (s *Store) Placement(id geo.CommitLog, definition *server.StreamConfig) Placement {
	return Placement{store: s, id: id, home: logdef.HomeOf(definition.Placement)}
}

// Home returns the broker to which that definition pins the log's only copy, or "".
func (p Placement) Home() string { return p.home }

// KeepCopies sets the number of copies, which are then made in the background. A control log stays on every broker.
func (p Placement) KeepCopies(ctx context.Context, copies int) error {
	err := p.store.Change(ctx, p.id, func(info *server.StreamInfo) (server.StreamConfig, error) {
		if brokers := max(len(p.store.brokers()), 1); copies > brokers {
			return info.Config, fmt.Errorf("the region has only %d brokers", brokers)
		}
		info.Config.Replicas = copies
		return info.Config, nil
	})
	if err != nil {
		return fmt.Errorf("keep %d copies of %s: %w", copies, p.id, err)
	}
	return nil
}

// Move pins a single-copy log to a broker, and waits until it is there.
func (p Placement) Move(ctx context.Context, to string) error {
	pin := func(info *server.StreamInfo) (server.StreamConfig, error) {
		switch {
		case info.Config.Replicas > 1 || p.id.Control():
			return info.Config, ErrCopies
		case !slices.Contains(p.store.brokers(), to):
			return info.Config, fmt.Errorf("the cluster has only the brokers %q", p.store.brokers())
		}
		info.Config.Placement = logdef.PlacementAt(to)
		return info.Config, nil
	}
	err := jsapi.Retry(ctx, func() error { return p.store.Change(ctx, p.id, pin) })
	if err == nil {
		err = jsapi.Retry(ctx, func() error { return p.store.move(ctx, p.id, engine.Placement{Copies: 1, Broker: to}) })
	}
	if err != nil {
		return fmt.Errorf("move %s to %s: %w", p.id, to, err)
	}
	return nil
}

// MoveCopy replaces a broker's copy with one on another broker, if it has one, and waits until that is done.
func (p Placement) MoveCopy(ctx context.Context, from, to string) error {
	if err := jsapi.Retry(ctx, func() error { return p.tryMoveCopy(ctx, from, to) }); err != nil {
		return fmt.Errorf("move a copy of %s from %s to %s: %w", p.id, from, to, err)
	}
	return nil
}

func (p Placement) tryMoveCopy(ctx context.Context, from, to string) error {
	s := p.store
	have, err := s.read(ctx, engine.Query{Part: p.id})
	if err != nil {
		return err
	}
	definition, _ := s.definitions.of(&have.Info) // it is nil unless the part is a log
	isPinned := definition != nil && definition.Replicas == 1 && logdef.HomeOf(definition.Placement) != ""
	isSingle := have.Term == 0
	brokers := slices.Clone(s.brokersOf(have.Shard))
	switch i := slices.Index(brokers, from); {
	case isSingle && have.Leader == from && isPinned:
		return p.Move(ctx, to)
	case isSingle && have.Leader == from:
		return s.move(ctx, p.id, engine.Placement{Copies: 1, Broker: to})
	case i >= 0:
		brokers[i] = to
		return s.move(ctx, p.id, engine.Placement{Copies: len(brokers), Brokers: brokers})
	}
	return nil
}

// brokers lists the brokers of the cluster, and is empty for a standalone broker.
func (s *Store) brokers() []string {
	if !s.Clustered() {
		return nil
	}
	return s.cfg.Roster.Brokers()
}

func (s *Store) brokersOf(name string) []string {
	if e := s.engine.Load(); e != nil {
		return e.Placements()[name]
	}
	return nil
}

// move moves a part, and then its seals if it has any. It has no timeout, because that depends on their size.
func (s *Store) move(ctx context.Context, id geo.CommitLog, p engine.Placement) error {
	e := s.engine.Load()
	if e == nil {
		return classify(ctx, errStopped)
	}
	if err := e.Move(ctx, id, p); err != nil || engine.IsAuxiliary(id) {
		return classify(ctx, err)
	}
	return jsapi.IgnoreNoStream(classify(ctx, e.Move(ctx, sealsOf(id), sealsPlacement(p))))
}

// sealsPlacement returns where the seals of a log belong. The Broker of a single copy must be known.
func sealsPlacement(log engine.Placement) engine.Placement {
	if log.Copies == 1 {
		return log
	}
	return engine.Placement{Copies: engine.Everywhere}
}

// enforcePlacements moves the logs that this broker leads to where their definitions want them, until ctx is cancelled.
func (s *Store) enforcePlacements(ctx context.Context, e *engine.Engine) {
	task := sys.Task{Name: "move logs to the brokers that should store them"}
	for visited := 0; sys.Tick(ctx, placementInterval*time.Duration(1+visited/partsPerInterval)); {
		var errs []error
		visited = 0
		for info := range e.Led() {
			visited++
			if _, _, due := s.misplaced(e, info); !due {
				continue
			}
			current, _ := e.LedState(info.ID) // the definition may have changed during the previous move
			if id, p, due := s.misplaced(e, &current.Info); due {
				errs = append(errs, jsapi.IgnoreNoStream(classify(ctx, e.Move(ctx, id, p))))
			}
		}
		task.Report(ctx, errors.Join(errs...))
	}
}

// misplaced returns the part that has to move next for a log that this broker leads, which is the log or its seals, or false.
func (s *Store) misplaced(e *engine.Engine, info *shard.Info) (geo.CommitLog, engine.Placement, bool) {
	definition, err := s.definitions.of(info)
	if err != nil || !e.Leads(info.ID) {
		return geo.CommitLog{}, engine.Placement{}, false
	}
	p := s.placementOf(info.ID, definition)
	if !e.IsPlaced(info.ID, p) {
		return info.ID, p, p.Copies <= len(s.brokers()) // otherwise the status reports that brokers are missing
	}
	p.Broker = s.cfg.Name
	return sealsOf(info.ID), sealsPlacement(p), !e.IsPlaced(sealsOf(info.ID), sealsPlacement(p))
}

// Evacuate moves this broker's single copies to the other brokers, and begins to move its shards. A shard that is on all brokers
// keeps its copy. Call it again until Leaving has no result.
func (s *Store) Evacuate(ctx context.Context) error {
	err := s.call(ctx, func(ctx context.Context, e *engine.Engine) error { return e.Evacuate(ctx, s.cfg.Name) })
	if err != nil {
		return err
	}
	singles := s.singleCopies()
	if logs := slices.DeleteFunc(slices.Clone(singles), engine.IsAuxiliary); len(logs) > 0 { // their seals move with them
		singles = logs
	}
	others := slices.DeleteFunc(s.brokers(), func(other string) bool { return other == s.cfg.Name })
	for i, id := range singles {
		err := Placement{store: s, id: id}.tryMoveCopy(ctx, s.cfg.Name, others[i%len(others)])
		if jsapi.IgnoreNoStream(err) != nil {
			return err
		}
	}
	return nil
}

// singleCopies lists the parts whose only copy is on this broker.
func (s *Store) singleCopies() []geo.CommitLog {
	if e := s.engine.Load(); e != nil {
		return slices.DeleteFunc(e.Parts(), e.Replicated)
	}
	return nil
}

// Leaving names what has yet to leave this broker after Evacuate, or another one after its removal from the Roster.
func (s *Store) Leaving(ctx context.Context, broker string) (names []string, _ error) {
	if broker == s.cfg.Name {
		for _, id := range s.singleCopies() {
			names = append(names, id.Stream())
		}
	}
	err := s.call(ctx, func(ctx context.Context, e *engine.Engine) error {
		for _, name := range e.Leaving(ctx, broker) {
			names = append(names, "shard "+name)
		}
		return nil
	})
	return names, err
}
