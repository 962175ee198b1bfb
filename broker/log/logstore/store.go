package logstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/broker/store/engine"
	"geomq/broker/store/publish"
	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/sys/membudget"
)

// errStopped is temporary, because a broker restarts its Store with its server.
var errStopped = fmt.Errorf("%w: the broker's storage is stopped", engine.ErrUnavailable)

// Dir returns the engine's directory in a data directory.
func Dir(data string) string { return filepath.Join(data, "store") }

// Config configures a Store. See broker.Config for the undocumented fields.
type Config struct {
	Name, Cluster, Data string
	// Roster is nil for a standalone broker. Otherwise it must know the brokers before Start.
	Roster Roster
	// Elected, if set, is called when this broker has begun to lead a log of a cluster, and perhaps again. It must not block.
	Elected func(geo.CommitLog)
	// These are as in engine.Config. Copied applies until a Start has succeeded.
	HasInterest func(subject string) bool
	Stalled     func() bool
	Copied      bool
	Offline     bool
	System      func() wire.Config
	App         publish.Broker
	Publish     publish.Config

	Producers Producers
	// Memory is the node's budget, or nil.
	Memory *membudget.Budget
	// Lazy, if not nil, reports whether a log may acknowledge entries before they are synced.
	Lazy       func(geo.CommitLog) bool
	Compressed func(geo.CommitLog) bool
	MaxAge     func(id geo.CommitLog, stored time.Duration) time.Duration
	PermitTrim func(id geo.CommitLog, due geo.Offset) geo.Offset
	TailLost   func(geo.CommitLog) error
	Log        *slog.Logger
}

// Store is the storage of a broker's logs. It implements part.Stores.
type Store struct {
	cfg         Config
	engine      atomic.Pointer[engine.Engine] // nil while the Store is stopped
	failure     atomic.Pointer[error]         // what TakeFailure returns next
	definitions definitionCache
	findings    findings
	// replacing is held by Replace, whose entries are a hole for a moment, and to find the holes that are trimmed.
	replacing sync.RWMutex
	// running is cancelled when the engine stops.
	running atomic.Pointer[context.Context]

	// admitting is false while a start must keep producers out, and admitted signals its end.
	admitting atomic.Bool
	admitted  sys.Notifier

	lifecycle sync.Mutex // held by Start and Stop
	stopTasks func()
}

// New returns a Store that is stopped.
func New(cfg Config) *Store { return &Store{cfg: cfg} }

// Clustered reports whether the region has other brokers.
func (s *Store) Clustered() bool { return s.cfg.Roster != nil }

// Start opens the engine unless it is open. The caller must hold the lock on the data directory. Start reports lasting failures
// through ctx.
func (s *Store) Start(ctx context.Context) error {
	s.lifecycle.Lock()
	defer s.lifecycle.Unlock()
	if s.engine.Load() != nil {
		return nil
	}
	dir := Dir(s.cfg.Data)
	if err := sys.MkdirDurably(dir); err != nil {
		return err
	}
	cfg := engine.Config{
		Broker: s.cfg.Name, FS: vfs.OS(dir), Copied: s.cfg.Copied, Offline: s.cfg.Offline, HasInterest: s.cfg.HasInterest, Stalled: s.cfg.Stalled,
		System: s.cfg.System, App: s.cfg.App, Producers: producers{s}, Publish: s.cfg.Publish, Log: s.cfg.Log,
		Repaired: s.findings.addRepaired, Failed: func(err error) { s.failure.Store(&err) },
	}
	if s.Clustered() {
		cfg.Region = s.cfg.Roster.Brokers()
		cfg.Removed = s.cfg.Roster.Removed
	}
	s.admitting.Store(!s.Clustered())
	cfg, err := withinDisk(dir, withinBudget(s.cfg.Memory, cfg))
	if err != nil {
		return err
	}
	e, err := engine.Open(ctx, cfg)
	if err != nil {
		return err
	}
	if err := s.prepareMember(ctx, e); err != nil {
		return errors.Join(err, e.Close())
	}
	if err := s.reportLostTails(ctx, e); err != nil {
		return errors.Join(err, e.Close())
	}
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	s.running.Store(&ctx)
	s.engine.Store(e)

	var tasks sync.WaitGroup
	if !s.cfg.Offline { // the stored limits may be outdated, and no other node can say so
		tasks.Go(func() { s.enforceRetention(ctx, e) })
	}
	if s.Clustered() {
		tasks.Go(func() { s.followRoster(ctx, e) })
		tasks.Go(func() { s.enforcePlacements(ctx, e) })
	}
	s.stopTasks = func() {
		cancel(classified{errStopped, jsapi.ErrRefused})
		tasks.Wait()
	}
	return nil
}

// Stop hands over this broker's leaderships, and closes the engine, all readers and all Appenders. It is idempotent.
func (s *Store) Stop() error {
	s.lifecycle.Lock()
	defer s.lifecycle.Unlock()
	e := s.engine.Load()
	if e == nil {
		return nil
	}
	s.stopTasks()
	err := e.Close()
	s.engine.Store(nil)
	return err
}

// Open implements part.Stores.
func (s *Store) Open(id geo.CommitLog) (part.Store, error) {
	if e := s.engine.Load(); e != nil {
		return e.Open(id)
	}
	return nil, part.ErrNoCopy
}

// Leads implements part.Stores.
func (s *Store) Leads(id geo.CommitLog) bool {
	e := s.engine.Load()
	return e != nil && e.Leads(id)
}

// Elected is engine.Engine.Elected.
func (s *Store) Elected(id geo.CommitLog) bool {
	e := s.engine.Load()
	return e != nil && e.Elected(id)
}

// Follows is engine.Engine.Follows.
func (s *Store) Follows(id geo.CommitLog) bool {
	e := s.engine.Load()
	return e != nil && e.Follows(id)
}

// OtherLeader is engine.Engine.OtherLeader.
func (s *Store) OtherLeader(id geo.CommitLog) string {
	if e := s.engine.Load(); e != nil {
		return e.OtherLeader(id)
	}
	return ""
}

// Replicated reports whether other brokers may have copies of a log.
func (s *Store) Replicated(id geo.CommitLog) bool {
	if e := s.engine.Load(); e != nil {
		return e.Replicated(id)
	}
	return s.Clustered()
}

// Term returns the Raft term in which this broker leads a log, which is 0 for a single copy, or false if it does not lead it.
func (s *Store) Term(id geo.CommitLog) (uint64, bool) {
	state, leads := s.ledState(id)
	return state.Term, leads
}

func (s *Store) ledState(id geo.CommitLog) (engine.State, bool) {
	if e := s.engine.Load(); e != nil {
		return e.LedState(id)
	}
	return engine.State{}, false
}

// Parts lists the logs of which this broker has a copy.
func (s *Store) Parts() (ids []geo.CommitLog) {
	e := s.engine.Load()
	if e == nil {
		return nil
	}
	for info := range e.Copies() {
		if isLog(info) {
			ids = append(ids, info.ID)
		}
	}
	return ids
}

// do executes a request.
func (s *Store) do(ctx context.Context, r engine.Request) error {
	return s.call(ctx, func(ctx context.Context, e *engine.Engine) error { return e.Do(ctx, r) })
}

// read executes a query.
func (s *Store) read(ctx context.Context, q engine.Query) (result engine.Result, err error) {
	err = s.call(ctx, func(ctx context.Context, e *engine.Engine) (err error) {
		result, err = e.Read(ctx, q)
		return err
	})
	return result, err
}

// call runs an operation with a timeout. Its error keeps the engine's, and is also one that package jsapi classifies.
func (s *Store) call(ctx context.Context, operation func(context.Context, *engine.Engine) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	err := errStopped
	if e := s.engine.Load(); e != nil {
		err = operation(limited, e)
	}
	return classify(ctx, err)
}

func classify(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, engine.ErrNoPart):
		return classified{err, server.NewJSStreamNotFoundError()}
	case errors.Is(err, engine.ErrFull):
		return classified{err, jsapi.ErrRefused}
	case !errors.Is(err, engine.ErrUnavailable) && !errors.Is(err, engine.ErrUnknown):
		return err
	case ctx.Err() != nil:
		return classified{err, context.Cause(ctx)}
	}
	return classified{err, jsapi.ErrNotYet}
}

// classified is an error that also matches another one.
type classified struct {
	error
	class error
}

func (c classified) Unwrap() []error { return []error{c.error, c.class} }

// isConflict reports whether a request has lost against a concurrent one.
func isConflict(err error) bool { return errors.Is(err, engine.ErrConflict) }
