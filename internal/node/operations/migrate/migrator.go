package migrate

import (
	"context"
	"fmt"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// minBackoff and maxBackoff bound the delay after an error.
	minBackoff = 200 * time.Millisecond
	maxBackoff = 5 * time.Second
	// cutOverWait is how long a cut-over waits for messages before it checks whether any remain.
	cutOverWait = 50 * time.Millisecond
)

// Deps are the dependencies of a Migrator.
type Deps struct {
	*service.Shared
	Node Node
}

// Node is the part of a node that a Migrator uses.
type Node interface {
	// Writable returns the queues of a log that the region's producers write.
	Writable(geo.LogName) []*logs.Log
	// BeginDeletion excludes other deletions from a log until end is called.
	BeginDeletion(context.Context, *logs.Log) (end func(), err error)
	// ResetGroup moves a consumer group to an offset of a log.
	ResetGroup(ctx context.Context, group string, log geo.CommitLog, at geo.Offset) error
}

// Migrator migrates streams of other servers into the logs that its node leads.
type Migrator struct {
	Deps

	mu         sync.Mutex // guards migrations
	migrations map[geo.CommitLog]*migration
}

// New returns a Migrator.
func New(deps Deps) *Migrator {
	return &Migrator{Deps: deps, migrations: map[geo.CommitLog]*migration{}}
}

// migration is the runtime state for one log.
type migration struct {
	migrator *Migrator
	log      *logs.Log
	// signal wakes Work after an operation has changed the state.
	signal sys.Signal
	// changing serialises state changes.
	changing sync.Mutex
	// consumer is the name of the last consumer that read the stream. Only Work uses it.
	consumer string

	mu       sync.Mutex // guards the fields below
	access   *api.Access
	caughtUp bool            // the log had caught up at the last check
	moved    []movedConsumer // consumers moved when the log was opened
	stuck    error           // permanent error since the last operation
}

func (m *Migrator) of(log *logs.Log) *migration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.migrations[log.ID] == nil {
		m.migrations[log.ID] = &migration{migrator: m, log: log, signal: sys.NewSignal()}
	}
	return m.migrations[log.ID]
}

// Work runs the migration of a log that the node leads, until ctx is cancelled.
func (m *Migrator) Work(ctx context.Context, log *logs.Log) {
	t := m.of(log)
	defer t.show(nil)
	backoff := sys.Backoff{Min: minBackoff, Max: maxBackoff}
	for ctx.Err() == nil {
		s, err := t.state(ctx)
		if err == nil && !s.active() {
			t.show(nil)
			select {
			case <-t.signal:
			case <-ctx.Done():
			}
			continue
		}
		if err == nil {
			began := time.Now()
			err = t.runPhase(ctx, s)
			if time.Since(began) > maxBackoff {
				backoff.Reset()
			}
		}
		if err == nil || ctx.Err() != nil {
			backoff.Reset()
			continue
		}
		t.fail(s, err)
		select {
		case <-t.signal:
			backoff.Reset()
		case <-time.After(backoff.Next()):
		case <-ctx.Done():
		}
	}
}

// runPhase acts on s until the state changes or an error occurs.
func (mig *migration) runPhase(ctx context.Context, s state) error {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	renewed := false
	watching.Go(func() {
		select {
		case <-mig.signal:
			renewed = true
			cancel()
		case <-ctx.Done():
		}
	})
	err := mig.do(ctx, s)
	cancel()
	watching.Wait()
	if renewed {
		return nil
	}
	return err
}

func (mig *migration) do(ctx context.Context, s state) error {
	switch {
	case s.Phase == begun:
		return mig.shut(ctx)
	case s.Phase == returning:
		return mig.restoreSubjects(ctx, s)
	case s.Phase == cutting && s.Lost:
		return mig.openLost(ctx)
	}
	from, err := dial(s.From, s.Stream, mig.accessNow())
	if err != nil {
		return err
	}
	defer from.close()
	info, err := from.info(ctx)
	if err == nil && !info.Created.Equal(s.Created) {
		err = errRecreated
	}
	if err != nil {
		return err
	}
	return mig.follow(ctx, s, from)
}

// restoreSubjects returns the stream's subjects to it. A log that is still empty reopens.
func (mig *migration) restoreSubjects(ctx context.Context, s state) error {
	if len(s.Subjects) > 0 {
		from, err := dial(s.From, s.Stream, mig.accessNow())
		if err != nil {
			return err
		}
		defer from.close()
		if err := from.setSubjects(ctx, s.Subjects); err != nil {
			return err
		}
	}
	own, err := mig.log.Stored().Extent(ctx)
	if err != nil {
		return err
	}
	return mig.change(ctx, func(s *state) error {
		s.Phase = aborted
		s.Subjects = nil
		if own.Last == 0 {
			*s = state{}
		}
		return nil
	})
}

// follow copies the stream into the log until an error occurs or the log opens.
func (mig *migration) follow(ctx context.Context, s state, from *source) (err error) {
	wait, through := time.Second, geo.Offset(0)
	if s.Phase == cutting {
		if through, err = from.release(ctx); err != nil {
			return err
		}
		wait = cutOverWait
	}
	c := mig.copier()
	defer c.close()
	if err := c.begin(ctx); err != nil {
		return err
	}
	if err := from.verifyTail(ctx, c.held, c.last); err != nil {
		return err
	}
	r, err := from.read(ctx, c.last+1, &mig.consumer)
	if err != nil {
		return err
	}
	defer r.close()
	for s.Phase != cutting || c.last < through {
		if hasSpace, _ := mig.migrator.Disk.CanReplicate(); !hasSpace {
			return errFull
		}
		entries, pending, err := r.next(ctx, wait)
		if err == nil {
			err = c.write(ctx, entries)
		}
		if err == nil && len(entries) == 0 && through > 0 {
			err = mig.end(ctx, c, from, through)
		}
		if err != nil {
			return err
		}
		mig.progress(s, pending)
	}
	return mig.open(ctx, c, from)
}

// end advances the log to through if the stream has no more messages.
func (mig *migration) end(ctx context.Context, c *copier, from *source, through geo.Offset) error {
	more, err := from.holds(ctx, c.last+1)
	if err != nil || more {
		return err
	}
	return c.skipTo(ctx, through)
}

func (mig *migration) copier() *copier {
	migrator, log := mig.migrator, mig.log
	return &copier{
		log: log, held: log.Stored(), maxSize: migrator.MaxEntry(),
		recording: func(ctx context.Context) (func(), error) { return migrator.Node.BeginDeletion(ctx, log) },
		cover: func(ctx context.Context, epochs geo.Epochs, last geo.Offset) error {
			return migrator.Role.Reserve(ctx, log.ID, epochs, last)
		},
	}
}

func (mig *migration) progress(s state, pending uint64) {
	mig.mu.Lock()
	mig.caughtUp, mig.stuck = pending == 0, nil
	mig.mu.Unlock()
	mig.show(&api.Migration{From: s.of(), Behind: pending})
}

// openLost opens the log with the messages copied so far.
func (mig *migration) openLost(ctx context.Context) error {
	c := mig.copier()
	defer c.close()
	if err := c.begin(ctx); err != nil {
		return err
	}
	return mig.open(ctx, c, nil)
}

// open completes the migration and opens the log to producers.
func (mig *migration) open(ctx context.Context, c *copier, from *source) error {
	if err := c.settle(ctx); err != nil {
		return err
	}
	c.close()
	var moved []movedConsumer
	if from != nil {
		var err error
		if moved, err = mig.moveConsumers(ctx, from, c.last); err != nil {
			return err
		}
	}
	mig.mu.Lock()
	mig.moved = moved
	mig.mu.Unlock()
	if err := mig.log.DataDir.Settle(mig.log.ID, c.last); err != nil {
		return err
	}
	var sourceName string
	err := mig.change(ctx, func(s *state) error {
		if s.Phase != cutting {
			return errChanged
		}
		s.Phase = over
		s.Last = c.last
		sourceName = s.of()
		return nil
	})
	if err == nil {
		mig.event(fmt.Sprintf("%s has taken over %s, and continues at offset %d%s", mig.log.ID, sourceName, c.last+1, positions(moved)))
	}
	return err
}

// state reads the state stored with the log's stream.
func (mig *migration) state(ctx context.Context) (state, error) {
	text, _, err := mig.log.Stored().Taken(ctx)
	if err != nil {
		return state{}, err
	}
	return parse(text)
}

// change updates the stored state, unless to returns an error.
func (mig *migration) change(ctx context.Context, to func(*state) error) error {
	mig.changing.Lock()
	defer mig.changing.Unlock()
	s, err := mig.state(ctx)
	if err == nil {
		err = to(&s)
	}
	if err != nil {
		return err
	}
	why := s.why(mig.log.ID.Log)
	if err := mig.log.Stored().SetTaken(ctx, s.String(), why); err != nil {
		return err
	}
	if why != "" {
		mig.log.Update(func(l *logs.State) { l.Fenced = why })
	}
	mig.log.Gate.Notify()
	return nil
}

// wake makes Work reread the state.
func (mig *migration) wake() {
	mig.mu.Lock()
	defer mig.mu.Unlock()
	mig.stuck = nil
	mig.signal.Notify()
}

func (mig *migration) accessNow() *api.Access {
	mig.mu.Lock()
	defer mig.mu.Unlock()
	return mig.access
}

// fail publishes the error in the log's status.
func (mig *migration) fail(s state, err error) {
	mig.mu.Lock()
	if permanent(err) && len(mig.signal) == 0 { // a newer operation has not been tried yet
		mig.stuck = err
	}
	mig.mu.Unlock()
	text := err.Error()
	if denied(err) {
		text += ". Credentials are kept only in memory: repeat the command with the user or the certificate: geomq log take " + string(mig.log.ID.Log) + " --from " + s.From + " --stream " + s.Stream + " --help"
	}
	if now := mig.log.State().Migration; now == nil || now.Problem != text {
		mig.log.Logger.Warn("could not continue the migration of a stream, retrying", "stream", s.Stream, "server", s.From, "error", err)
	}
	mig.show(&api.Migration{From: s.of(), Problem: text, Behind: mig.behind()})
}

func (mig *migration) behind() uint64 {
	if now := mig.log.State().Migration; now != nil {
		return now.Behind
	}
	return 0
}

func (mig *migration) show(taking *api.Migration) {
	mig.log.Update(func(s *logs.State) { s.Migration = taking })
}

// shut closes the log to producers, and starts the migration only if the log is empty.
func (mig *migration) shut(ctx context.Context) error {
	end, err := mig.log.Stored().Fence(ctx)
	if err != nil {
		return err
	}
	return mig.change(ctx, func(s *state) error {
		s.Phase = follows
		if end > 0 {
			*s = state{} // the log reopens
		}
		return nil
	})
}

// event records an event about the migration.
func (mig *migration) event(text string) { mig.log.Event(control.LogMigrated, text) }
