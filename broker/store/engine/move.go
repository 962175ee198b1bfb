package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/sys"
)

// A move copies a part from a source shard to a target. The broker that has begun it is its mover:
//
//  1. Record the move, with a random ID.
//  2. Mark the source's part with that ID, and create a closed copy with it in the target.
//  3. Copy the part while it is in use, until little remains.
//  4. Close the source's part. It now refuses all changes and reads, and its producers get "no responders".
//  5. Copy the rest.
//  6. Decide for the target: name it as the part's shard, and clear the record's mover.
//
// If the mover stops earlier, the control shard's leader decides for the source, by clearing only the mover. Both decisions are
// compare-and-sets of the record, so only one is made. That leader then settles the move, and so does each of its successors:
//
//  7. Open the copy that the directory names, which clears its mark.
//  8. Remove the other copy, if it is closed.
//  9. Delete the record.
//
// The target is opened only after step 6, which follows step 4, and the source is opened again only if step 6 can no longer happen. So
// at most one copy is open, and the target has every change. Steps 3 to 5 require the marks, so they fail once the move is settled.
// Steps 2, 7 and 8 read the shard's fence, confirm the record, and then require that fence, which steps 7 and 8 change. So they
// cannot hit a later move, or a directory that has been rebuilt meanwhile.
//
// A rebuild prefers the source to a target that has not been opened, and records the move as decided. Step 7 precedes step 8, so one
// of the two is always there to choose. A shard that loses data clears its marks, and step 7 refuses a target without one. The source
// is then named again. It becomes unclean, because the target may have been open, and have used further offsets. If lost data closes a
// copy again after step 9, its leader records a move that is decided.

const (
	// stepTimeout limits the retries of one step of a move.
	stepTimeout = 10 * time.Second
	// responseTimeout is how long a part may stay closed because its mover is down, or because a message was lost.
	responseTimeout = 3 * time.Second
	// moverInterval is how often a mover is asked whether it is still running.
	moverInterval = 200 * time.Millisecond
)

var (
	errMoving    = fmt.Errorf("%w: the log is moving to other brokers", ErrUnavailable)
	errMoveEnded = fmt.Errorf("%w: the move was interrupted", ErrConflict)
)

// moveRecord is the directory's record of a move.
type moveRecord struct {
	ID uint64
	// Mover is "" once the move has been decided.
	Mover string `json:",omitzero"`
	// Shards has the shards that may have a copy, with the source first.
	Shards []string
	// Unclean is set if data has been lost, so that the chosen copy has to become unclean when it is opened.
	Unclean bool `json:",omitzero"`
}

func (r moveRecord) encode() string {
	text, _ := json.Marshal(r) // it is plain data
	return string(text)
}

// moveOf returns the record of a part's move, whose ID is 0 if there is none.
func (d *directory) moveOf(id geo.CommitLog) (r moveRecord) {
	_ = json.Unmarshal([]byte(d.info.Metadata[moveKey(id)]), &r) // only encode writes it
	return r
}

// Move moves a part to a shard that has a placement, unless it is in one. Without a Broker, any single copy will do. Producers and
// requests continue, except for a moment at the end. Readers of the old copy see it closed, and the part gets another Number.
//
// After an error, the part is in one of the two shards, or soon will be, and Move can be called again. A replicated part does not move
// while its leader's copy is damaged, because another member may have the intact entries.
func (e *Engine) Move(ctx context.Context, id geo.CommitLog, p Placement) error {
	m := &mover{engine: e, part: id, id: shard.NewID()}
	err := new(Request{Part: id}).validate()
	if err == nil {
		err = m.run(ctx, p)
	}
	if errors.Is(err, ErrConflict) {
		err = fmt.Errorf("%w: %v", ErrUnavailable, err)
	}
	if err != nil {
		return fmt.Errorf("move %s: %w", id, err)
	}
	return nil
}

// IsPlaced reports whether Move has nothing to move, according to this broker's copy of the directory.
func (e *Engine) IsPlaced(id geo.CommitLog, p Placement) bool {
	d := e.directory.Load()
	name := d.shardOf(id)
	return name == "" || d.satisfies(name, p)
}

// satisfies reports whether a shard has a placement.
func (d *directory) satisfies(name string, p Placement) bool {
	switch {
	case copiesOf(name) != p.Copies:
		return false
	case p.Copies == 1:
		return p.Broker == "" || name == soloShard(p.Broker)
	}
	return p.Brokers == nil || isSameSet(d.placements[name], p.Brokers)
}

func isSameSet(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
}

// mover executes steps 1 to 6 of a move.
type mover struct {
	engine *Engine
	part   geo.CommitLog
	id     uint64
	// source and target are set by step 1, unless the part need not move.
	source, target string
	progress
}

func (m *mover) run(ctx context.Context, p Placement) error {
	e := m.engine
	e.moves.Store(m.id, true)
	defer e.moves.Delete(m.id)
	if err := m.repeat(ctx, func(ctx context.Context, d *directory) error { return m.record(ctx, d, p) }); err != nil || m.target == "" {
		return err
	}
	for _, step := range m.steps() {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return m.repeat(ctx, func(_ context.Context, d *directory) error {
		switch {
		case d.moveOf(m.part).ID == m.id:
			return errMoving
		case d.shardOf(m.part) == m.source:
			return errMoveEnded
		}
		return nil
	})
}

// steps returns steps 2 to 6.
func (m *mover) steps() []func(context.Context) error {
	return []func(context.Context) error{m.mark, m.createCopy, m.copyMost, m.closeAndCopyRest, m.decide}
}

// repeat retries an idempotent step with the current directory, for up to stepTimeout.
func (m *mover) repeat(ctx context.Context, attempt func(context.Context, *directory) error) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	e := m.engine
	var cause error
	return e.retry(ctx, func() error {
		err := attempt(ctx, e.directory.Load())
		// An attempt that the deadline has cut short does not say why the earlier ones failed.
		if err == nil || cause == nil || ctx.Err() == nil {
			cause = err
		}
		return cause
	}, ErrUnavailable, ErrUnknown, ErrDamaged)
}

// record is step 1. It succeeds once this broker's copy of the directory has the record.
func (m *mover) record(ctx context.Context, d *directory, p Placement) error {
	e := m.engine
	source := d.shardOf(m.part)
	switch recorded := d.moveOf(m.part); {
	case d.isStandalone():
		_, err := e.chooseShard(ctx, d, m.part, p)
		return err
	case recorded.ID == m.id:
		m.source = recorded.Shards[0]
		m.target = recorded.Shards[1]
		return nil
	case recorded.ID != 0:
		return errMoving
	case source == "" || d.info.Metadata[removalKey(m.part)] != "":
		return cmp.Or(e.changeDirectory(ctx, d, keysOf(m.part), nil), ErrNoPart)
	case d.satisfies(source, p):
		return e.changeDirectory(ctx, d, keysOf(m.part), nil)
	}
	target, err := e.chooseShard(ctx, d, m.part, p)
	if err != nil {
		return err
	}
	// Settling the move needs the target, so none begins while that is down.
	if _, _, err := e.locate(ctx, target); err != nil {
		return err
	}
	return e.setMove(ctx, d, m.part, source, moveRecord{ID: m.id, Mover: e.cfg.Broker, Shards: []string{source, target}})
}

// setMove replaces a part's shard and the record of its move, provided that they are as in d. It then returns errOutdated.
func (e *Engine) setMove(ctx context.Context, d *directory, id geo.CommitLog, name string, r moveRecord) error {
	changes := map[string]string{partKey(id): name, moveKey(id): r.encode()}
	return cmp.Or(e.changeDirectory(ctx, d, keysOf(id), changes), errOutdated)
}

// isUndecided reports whether the mover may continue.
func (m *mover) isUndecided(d *directory) bool {
	r := d.moveOf(m.part)
	return r.ID == m.id && r.Mover != ""
}

func (m *mover) mark(ctx context.Context) error {
	return m.prepare(ctx, m.source, moveCall{Step: stepMark, ID: m.id})
}

func (m *mover) createCopy(ctx context.Context) error {
	source, err := m.inspect(ctx, m.source, moveQuery{})
	if err != nil {
		return err
	}
	return m.prepare(ctx, m.target, moveCall{Step: stepCreate, ID: m.id, Source: &source.Info})
}

// prepare executes one half of step 2.
func (m *mover) prepare(ctx context.Context, name string, c moveCall) error {
	return m.repeat(ctx, func(ctx context.Context, d *directory) error {
		if !m.isUndecided(d) {
			return errMoveEnded
		}
		return m.engine.fencedStep(ctx, d, m.part, name, c)
	})
}

// decide is step 6. It succeeds once this broker's copy of the directory has a decision.
func (m *mover) decide(ctx context.Context) error {
	return m.repeat(ctx, func(ctx context.Context, d *directory) error {
		if !m.isUndecided(d) {
			return nil
		}
		return m.engine.setMove(ctx, d, m.part, m.target, moveRecord{ID: m.id, Shards: []string{m.source, m.target}})
	})
}

// fencedStep has a shard execute a step, provided that the part's records are as in d. A shard that is lost has no part.
func (e *Engine) fencedStep(ctx context.Context, d *directory, id geo.CommitLog, name string, c moveCall) error {
	if name == "" || d.isLostShard(name) {
		return ErrNoPart
	}
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	leader, fence, err := e.locate(ctx, name)
	if err != nil {
		return err
	}
	if err := e.changeDirectory(ctx, d, keysOf(id), nil); err != nil {
		return err
	}
	_, err = e.ask(ctx, leader, &call{Op: opMove, Shard: name, Fence: fence, Request: Request{Part: id}, Move: c})
	if errors.Is(err, ErrConflict) { // the fence has changed
		return fmt.Errorf("%w: %v", ErrUnavailable, err)
	}
	return err
}

// superviseMoves settles the moves that the directory records, until ctx is cancelled. The control shard's leader calls it.
func (e *Engine) superviseMoves(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	var supervised sync.Map
	for ctx.Err() == nil {
		changed := e.changed.Receive()
		for key := range e.directory.Load().info.Metadata {
			stream, isMove := strings.CutPrefix(key, movePrefix)
			if !isMove {
				continue
			}
			id, _ := parseID(stream) // Move has validated it
			if _, found := supervised.LoadOrStore(id, true); found {
				continue
			}
			tasks.Go(func() {
				e.superviseMove(ctx, id)
				supervised.Delete(id)
				e.changed.Notify() // the next move may have been recorded meanwhile
			})
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// superviseMove returns once a part has no record of a move.
func (e *Engine) superviseMove(ctx context.Context, id geo.CommitLog) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // it ends the report
	task := sys.Task{Name: "finish the move of a log", Log: id.Stream()}
	for ctx.Err() == nil {
		changed := e.changed.Receive()
		d := e.directory.Load()
		switch r := d.moveOf(id); {
		case r.ID == 0:
			return
		case r.Mover == "":
			task.Report(ctx, e.settle(ctx, d, id, r))
		case !e.isRunning(ctx, r):
			task.Report(ctx, e.abortMove(ctx, d, id))
		}
		select {
		case <-changed:
		case <-time.After(moverInterval):
		case <-ctx.Done():
		}
	}
}

// recordLostMoves has the closed parts settled whose moves the directory does not record, until ctx is cancelled. If a part only seems
// to be closed, because this leader has been deposed, settling it changes nothing.
func (t *term) recordLostMoves(ctx context.Context) {
	e := t.replica.engine
	for sys.Tick(ctx, time.Second) {
		for _, info := range t.replica.Parts() {
			d := e.directory.Load()
			if !info.Move.Closed || d.moveOf(info.ID).ID != 0 {
				continue
			}
			named := d.info.Metadata[partKey(info.ID)]
			r := moveRecord{ID: shard.NewID(), Shards: distinct([]string{named, t.replica.name}), Unclean: true}
			_ = e.setMove(ctx, d, info.ID, named, r) // the next round tries again
		}
	}
}

func (e *Engine) isRunning(ctx context.Context, r moveRecord) bool {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	_, err := e.ask(ctx, r.Mover, &call{Op: opRuns, Move: moveCall{ID: r.ID}})
	return err == nil
}

// abortMove decides a part's move for the source, unless it has been decided. It always returns an error.
func (e *Engine) abortMove(ctx context.Context, d *directory, id geo.CommitLog) error {
	r := d.moveOf(id)
	if r.Mover == "" {
		return errMoving
	}
	r.Mover = ""
	return e.setMove(ctx, d, id, d.info.Metadata[partKey(id)], r)
}

// settle executes steps 7 to 9.
func (e *Engine) settle(ctx context.Context, d *directory, id geo.CommitLog, r moveRecord) error {
	chosen := d.info.Metadata[partKey(id)]
	err := e.fencedStep(ctx, d, id, chosen, moveCall{Step: stepOpen, Unclean: r.Unclean})
	isOpen := err == nil
	switch {
	case errors.Is(err, ErrNoPart) && chosen != r.Shards[0]:
		r.Unclean = true
		return e.setMove(ctx, d, id, r.Shards[0], r)
	case err != nil && !errors.Is(err, ErrNoPart):
		return err
	}
	for _, name := range r.Shards {
		if name == chosen && isOpen {
			continue
		}
		if err := e.fencedStep(ctx, d, id, name, moveCall{Step: stepDiscard}); err != nil && !errors.Is(err, ErrNoPart) {
			return err
		}
	}
	return e.changeDirectory(ctx, d, keysOf(id), map[string]string{moveKey(id): ""})
}
