package taking

import (
	"context"
	"fmt"
	"sync"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/node/lead"
	"geomq/node/logs"
	"geomq/node/space"
)

const (
	// minBackoff and maxBackoff bound the delay after an error.
	firstPause = 200 * time.Millisecond
	lastPause  = 5 * time.Second
	// cutOverWait is how long a cut-over waits for messages before it checks whether any remain.
	cutPause = 50 * time.Millisecond
)

// Deps are the dependencies of a Migrator.
type Deps struct {
	Config *configs.Config
	Broker *broker.Broker
	Lead   lead.Lead
	Disk   *space.Space
	Node   Node
	// MaxEntry is the maximum size of an entry.
	MaxEntry int64
}

// Node is the part of a node that a Migrator uses.
type Node interface {
	// Written returns the queues of a log that the region's producers write.
	Written(geo.LogName) []*logs.Log
	// BeginDeletion excludes other deletions from a log until end is called.
	BeginDeletion(context.Context, *logs.Log) (end func(), err error)
	// ResetGroup moves a consumer group to an offset of a log.
	ResetGroup(ctx context.Context, group string, log geo.CommitLog, at geo.Offset) error
}

// Migrator migrates streams of other servers into the logs that its node leads.
type Keeper struct {
	Deps

	mu    sync.Mutex // guards migrations
	takes map[geo.CommitLog]*take
}

// New returns a Migrator.
func New(deps Deps) *Keeper { return &Keeper{Deps: deps, takes: map[geo.CommitLog]*take{}} }

// migration is the runtime state for one log.
type take struct {
	keeper *Keeper
	log    *logs.Log
	// signal wakes Work after an operation has changed the state.
	ordered chan struct{}
	// changing serialises state changes.
	changing sync.Mutex
	// consumer is the name of the last consumer that read the stream. Only Work uses it.
	consumer string

	mu     sync.Mutex // guards the fields below
	access *admin.Access
	level  bool    // the log had caught up at the last check
	moved  []moved // consumers moved when the log was opened
	stuck  error   // permanent error since the last operation
}

func (k *Keeper) of(log *logs.Log) *take {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.takes[log.ID] == nil {
		k.takes[log.ID] = &take{keeper: k, log: log, ordered: make(chan struct{}, 1)}
	}
	return k.takes[log.ID]
}

// Work runs the migration of a log that the node leads, until ctx is cancelled.
func (k *Keeper) Work(ctx context.Context, log *logs.Log) {
	t := k.of(log)
	defer t.show(nil)
	for pause := firstPause; ctx.Err() == nil; {
		s, err := t.state(ctx)
		if err == nil && !s.works() {
			t.show(nil)
			select {
			case <-t.ordered:
			case <-ctx.Done():
			}
			continue
		}
		if err == nil {
			began := time.Now()
			err = t.goOn(ctx, s)
			if time.Since(began) > lastPause {
				pause = firstPause
			}
		}
		if err == nil || ctx.Err() != nil {
			pause = firstPause
			continue
		}
		t.fail(s, err)
		select {
		case <-t.ordered:
			pause = firstPause
		case <-time.After(pause):
			pause = min(2*pause, lastPause)
		case <-ctx.Done():
		}
	}
}

// runPhase acts on s until the state changes or an error occurs.
func (t *take) goOn(ctx context.Context, s state) error {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	renewed := false
	watching.Go(func() {
		select {
		case <-t.ordered:
			renewed = true
			cancel()
		case <-ctx.Done():
		}
	})
	err := t.do(ctx, s)
	cancel()
	watching.Wait()
	if renewed {
		return nil
	}
	return err
}

func (t *take) do(ctx context.Context, s state) error {
	switch {
	case s.Phase == begun:
		return t.shut(ctx)
	case s.Phase == returning:
		return t.giveBack(ctx, s)
	case s.Phase == cutting && s.Lost:
		return t.openLost(ctx)
	}
	from, err := dial(s.From, s.Stream, t.accessNow())
	if err != nil {
		return err
	}
	defer from.close()
	info, err := from.info(ctx)
	if err == nil && !info.Created.Equal(s.Created) {
		err = errOther
	}
	if err != nil {
		return err
	}
	return t.follow(ctx, s, from)
}

// giveBack returns the stream's subjects to it. A log that is still empty reopens.
func (t *take) giveBack(ctx context.Context, s state) error {
	if len(s.Subjects) > 0 {
		from, err := dial(s.From, s.Stream, t.accessNow())
		if err != nil {
			return err
		}
		defer from.close()
		if err := from.setSubjects(ctx, s.Subjects); err != nil {
			return err
		}
	}
	own, err := t.log.Stored().Extent(ctx)
	if err != nil {
		return err
	}
	return t.change(ctx, func(s *state) error {
		if s.Phase, s.Subjects = gaveUp, nil; own.Last == 0 {
			*s = state{}
		}
		return nil
	})
}

// follow copies the stream into the log until an error occurs or the log opens.
func (t *take) follow(ctx context.Context, s state, from *source) (err error) {
	patience, through := time.Second, geo.Offset(0)
	if s.Phase == cutting {
		if through, err = from.release(ctx); err != nil {
			return err
		}
		patience = cutPause
	}
	c := t.copier()
	defer c.close()
	if err := c.begin(ctx); err != nil {
		return err
	}
	if err := from.agrees(ctx, c.held, c.last); err != nil {
		return err
	}
	r, err := from.read(ctx, c.last+1, &t.consumer)
	if err != nil {
		return err
	}
	defer r.close()
	for s.Phase != cutting || c.last < through {
		if roomy, _ := t.keeper.Disk.Pulls(); !roomy {
			return errFull
		}
		entries, pending, err := r.take(ctx, patience)
		if err == nil {
			err = c.write(ctx, entries)
		}
		if err == nil && len(entries) == 0 && through > 0 {
			err = t.end(ctx, c, from, through)
		}
		if err != nil {
			return err
		}
		t.progress(s, pending)
	}
	return t.open(ctx, c, from)
}

// end advances the log to through if the stream has no more messages.
func (t *take) end(ctx context.Context, c *copier, from *source, through geo.Offset) error {
	more, err := from.holds(ctx, c.last+1)
	if err != nil || more {
		return err
	}
	return c.leave(ctx, through)
}

func (t *take) copier() *copier {
	k, log := t.keeper, t.log
	return &copier{
		log: log, held: log.Stored(), most: k.MaxEntry,
		recording: func(ctx context.Context) (func(), error) { return k.Node.BeginDeletion(ctx, log) },
		cover: func(ctx context.Context, epochs geo.Epochs, last geo.Offset) error {
			return k.Lead.Cover(ctx, log.ID, epochs, last)
		},
	}
}

func (t *take) progress(s state, pending uint64) {
	t.mu.Lock()
	t.level, t.stuck = pending == 0, nil
	t.mu.Unlock()
	t.show(&admin.Taking{From: s.of(), Behind: pending})
}

// openLost opens the log with the messages copied so far.
func (t *take) openLost(ctx context.Context) error {
	c := t.copier()
	defer c.close()
	if err := c.begin(ctx); err != nil {
		return err
	}
	return t.open(ctx, c, nil)
}

// open completes the migration and opens the log to producers.
func (t *take) open(ctx context.Context, c *copier, from *source) error {
	if err := c.settle(ctx); err != nil {
		return err
	}
	c.close()
	var moved []moved
	if from != nil {
		var err error
		if moved, err = t.carry(ctx, from, c.last); err != nil {
			return err
		}
	}
	t.mu.Lock()
	t.moved = moved
	t.mu.Unlock()
	if err := c.held.RecallIDs(ctx); err != nil { // producers now retry here
		return err
	}
	if err := t.log.Folder.Settle(t.log.ID, c.last); err != nil {
		return err
	}
	var of string
	err := t.change(ctx, func(s *state) error {
		if s.Phase != cutting {
			return errChanged
		}
		s.Phase, s.Last, of = over, c.last, s.of()
		return nil
	})
	if err == nil {
		t.event(fmt.Sprintf("%s has taken over %s, and continues at offset %d%s", t.log.ID, of, c.last+1, positions(moved)))
	}
	return err
}

// state reads the state stored with the log's stream.
func (t *take) state(ctx context.Context) (state, error) {
	text, _, err := t.log.Stored().Taken(ctx)
	if err != nil {
		return state{}, err
	}
	return parse(text)
}

// change updates the stored state, unless to returns an error.
func (t *take) change(ctx context.Context, to func(*state) error) error {
	t.changing.Lock()
	defer t.changing.Unlock()
	s, err := t.state(ctx)
	if err == nil {
		err = to(&s)
	}
	if err != nil {
		return err
	}
	why := s.why(t.log.ID.Log)
	if err := t.log.Stored().SetTaken(ctx, s.String(), why); err != nil {
		return err
	}
	if why != "" {
		t.log.Change(func(l *logs.State) { l.Fenced = why })
	}
	t.log.Gate.Look()
	return nil
}

// wake makes Work reread the state.
func (t *take) wake() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stuck = nil
	select {
	case t.ordered <- struct{}{}:
	default:
	}
}

func (t *take) accessNow() *admin.Access {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.access
}

// fail publishes the error in the log's status.
func (t *take) fail(s state, err error) {
	t.mu.Lock()
	if lasts(err) && len(t.ordered) == 0 { // a newer operation has not been tried yet
		t.stuck = err
	}
	t.mu.Unlock()
	text := err.Error()
	if denied(err) {
		text += ". Credentials are kept only in memory: repeat the command with the user or the certificate: geomq log take " + string(t.log.ID.Log) + " --from " + s.From + " --stream " + s.Stream + " --help"
	}
	if now := t.log.Now().Taking; now == nil || now.Problem != text {
		t.log.Logger.Warn("could not continue the migration of a stream, retrying", "stream", s.Stream, "server", s.From, "error", err)
	}
	t.show(&admin.Taking{From: s.of(), Problem: text, Behind: t.behind()})
}

func (t *take) behind() uint64 {
	if now := t.log.Now().Taking; now != nil {
		return now.Behind
	}
	return 0
}

func (t *take) show(taking *admin.Taking) {
	t.log.Change(func(s *logs.State) { s.Taking = taking })
}

// shut closes the log to producers, and starts the migration only if the log is empty.
func (t *take) shut(ctx context.Context) error {
	end, err := t.log.Stored().Fence(ctx)
	if err != nil {
		return err
	}
	return t.change(ctx, func(s *state) error {
		if s.Phase = follows; end > 0 {
			*s = state{} // the log reopens
		}
		return nil
	})
}

// event records an event about the migration.
func (t *take) event(text string) { t.log.Event(control.LogTaken, text) }
