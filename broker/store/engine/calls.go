package engine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// calls_codec.go has the format of calls and replies. Each shard's own messages use its name as their lane.
	laneCalls   = "calls"
	laneReplies = "replies"

	// surveyTimeout is the time after which a broker that has not reported counts as down.
	surveyTimeout = time.Second
	// callTimeout is the time after which the outcome of a call is unknown.
	callTimeout = 10 * time.Second
	// retryDelayPerRequest limits the combined rate of retries. Thousands of them would otherwise prevent the election that they wait for.
	retryDelayPerRequest = 500 * time.Microsecond
)

// operation is the type of a call. Those before opHandOver concern a broker, and the others the leader of call.Shard.
type operation string

const (
	opReport    operation = "report" // on call.Shard, or on all shards if that is ""
	opInventory operation = "inventory"
	opBlock     operation = "block"  // see blockProducers
	opRuns      operation = "runs"   // fails unless the broker is running a move
	opDamage    operation = "damage" // see confirmDamage
	opHandOver  operation = "hand over"
	opRead      operation = "read"
	opReadIndex operation = "read index"
	opChange    operation = "change"
	opCreate    operation = "create"
	opRemove    operation = "remove"
	opList      operation = "list"
	opInspect   operation = "inspect"
	opMove      operation = "move"
)

// call is a request to a broker, which may be this one.
type call struct {
	ID    uint64
	Op    operation
	Shard string
	// Fence, if not 0, must be the leader's.
	Fence   uint64   `json:",omitzero"`
	Request Request  `json:",omitzero"`
	Query   Query    `json:",omitzero"`
	Move    moveCall `json:",omitzero"`

	// Successor is the broker to hand over to, or "" for any. Topics and Subject are the arguments of blockProducers.
	Successor string     `json:",omitzero"`
	Topics    geo.Topics `json:",omitzero"`
	Subject   string     `json:",omitzero"`
}

type reply struct {
	ID        uint64
	Error     *remoteError  `json:",omitzero"`
	Result    Result        `json:",omitzero"`
	Reports   []shardReport `json:",omitzero"`
	Inventory inventory     `json:",omitzero"`
	Closing   bool          `json:",omitzero"`
	Move      *moveReply    `json:",omitzero"`
	ReadIndex *readIndex    `json:",omitzero"`
	// Parts have only their IDs, creation times and moves.
	Parts []shard.Info `json:",omitzero"`
}

type shardReport struct {
	Status
	// Fence is 0 unless the broker leads the shard.
	Fence uint64
}

// ask makes one attempt to have a broker execute a call.
func (e *Engine) ask(ctx context.Context, broker string, c *call) (reply, error) {
	if ctx.Err() != nil {
		return reply{}, fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if broker == e.cfg.Broker {
		return e.execute(ctx, c)
	}
	if !e.isConnected(broker) {
		return reply{}, fmt.Errorf("%w: broker %s is not connected; see geomq status", ErrUnavailable, broker)
	}
	sent := *c
	sent.ID = shard.NewID()
	replies := make(chan reply, 1)
	e.pending.Store(sent.ID, replies)
	defer e.pending.Delete(sent.ID)
	if !e.transport.send(broker, laneCalls, sent.encode()) {
		return reply{}, fmt.Errorf("%w: too many requests wait for broker %s", ErrUnavailable, broker)
	}
	ticker := time.NewTicker(shard.TickInterval)
	defer ticker.Stop()
	for waiting := true; waiting; {
		select {
		case r := <-replies:
			if r.Error != nil {
				return reply{}, r.Error
			}
			return r, nil
		case <-ticker.C:
			waiting = e.tasks.ctx.Err() == nil && (e.isConnected(broker) || len(replies) > 0)
		case <-ctx.Done():
			waiting = false
		}
	}
	if slices.Contains([]operation{opReport, opRead, opReadIndex, opInspect, opDamage}, c.Op) {
		return reply{}, fmt.Errorf("%w: broker %s does not respond; see geomq status", ErrUnavailable, broker)
	}
	return reply{}, fmt.Errorf("%w: broker %s has not responded", ErrUnknown, broker)
}

func (e *Engine) receiveCall(from string, data []byte) {
	data = bytes.Clone(data) // decoding it here would delay the messages of Raft
	e.tasks.start(func(ctx context.Context) {
		var c call
		if c.decode(data) != nil {
			return
		}
		r, err := e.ask(ctx, e.cfg.Broker, &c)
		r.ID = c.ID
		r.Error = newRemoteError(err)
		e.transport.send(from, laneReplies, r.encode())
	})
}

func (e *Engine) receiveReply(data []byte) {
	var r reply
	if r.decode(bytes.Clone(data)) != nil {
		return
	}
	if replies, found := e.pending.LoadAndDelete(r.ID); found {
		replies.(chan reply) <- r
	}
}

// execute executes a call at this broker.
func (e *Engine) execute(ctx context.Context, c *call) (reply, error) {
	switch c.Op {
	case opReport:
		result := reply{Closing: e.closing.Load() || e.stalled.Load()}
		for _, s := range e.supervisors() {
			if c.Shard == "" || c.Shard == s.name {
				result.Reports = append(result.Reports, s.report())
			}
		}
		return result, nil
	case opInventory:
		return reply{Inventory: e.ownInventory()}, nil
	case opDamage:
		return e.confirmDamage(c.Request.Part)
	case opBlock:
		return reply{}, e.blockProducers(ctx, c.Topics, c.Subject)
	case opRuns:
		if _, runs := e.moves.Load(c.Move.ID); !runs {
			return reply{}, errMoveEnded
		}
		return reply{}, nil
	}
	r, _ := e.replica(c.Shard)
	if r == nil || r.term.Load() == nil {
		return reply{}, errNoLeader(c.Shard)
	}
	switch t := r.term.Load(); c.Op {
	case opHandOver:
		return reply{}, t.requestHandover(ctx, c.Successor)
	case opRead:
		return t.read(ctx, &c.Query)
	case opReadIndex:
		return t.readIndex(ctx)
	case opInspect:
		return t.inspect(ctx, c.Request.Part, &c.Move)
	case opMove:
		return reply{}, t.move(ctx, c)
	case opChange, opCreate, opRemove, opList:
		return t.write(ctx, c)
	}
	return reply{}, fmt.Errorf("%w: broker %s does not know the operation %q", ErrInvalid, e.cfg.Broker, c.Op)
}

// survey asks brokers to report on a shard, or on all if name is "". It yields the replies that arrive in time.
func (e *Engine) survey(ctx context.Context, brokers []string, name string) iter.Seq2[string, reply] {
	return func(yield func(string, reply) bool) {
		type answer struct {
			broker string
			reply  reply
			err    error
		}
		ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
		defer cancel()
		answers := make(chan answer, len(brokers))
		for _, broker := range brokers {
			go func() {
				r, err := e.ask(ctx, broker, &call{Op: opReport, Shard: name})
				answers <- answer{broker, r, err}
			}()
		}
		for range brokers {
			if a := <-answers; a.err == nil && !yield(a.broker, a.reply) {
				return
			}
		}
	}
}

// surveyAll returns the reports on all shards, and fails unless every broker answers.
func (e *Engine) surveyAll(ctx context.Context, brokers []string) (reports []shardReport, _ error) {
	silent := slices.Clone(brokers)
	for broker, r := range e.survey(ctx, brokers, "") {
		silent = slices.DeleteFunc(silent, func(other string) bool { return other == broker })
		reports = append(reports, r.Reports...)
	}
	if len(silent) > 0 {
		return nil, fmt.Errorf("%w: every broker is needed, and %q do not respond; start them, or remove them from the region", ErrUnavailable, silent)
	}
	return reports, nil
}

// locate finds the leader of a shard. It precedes every change, so that a change is rarely sent to a broker that is down, which would
// leave its outcome unknown.
func (e *Engine) locate(ctx context.Context, name string) (leader string, fence uint64, _ error) {
	brokers := e.directory.Load().region
	if broker, isSolo := brokerOfSolo(name); isSolo {
		if !e.isConnected(broker) {
			return "", 0, fmt.Errorf("%w: start %s", errBrokerDown, broker)
		}
		brokers = []string{broker}
	}
	own, _ := e.execute(ctx, &call{Op: opReport, Shard: name}) // it cannot fail
	for _, r := range own.Reports {
		if r.Fence != 0 {
			return e.cfg.Broker, r.Fence, nil
		}
		if r.Leader != "" { // it may have left the region
			brokers = distinct(brokers, []string{r.Leader})
		}
	}
	for broker, r := range e.survey(ctx, brokers, name) {
		if len(r.Reports) > 0 && r.Reports[0].Fence != 0 {
			e.located.Store(name, broker)
			return broker, r.Reports[0].Fence, nil
		}
	}
	return "", 0, errNoLeader(name)
}

// search is a call of locate. Its fields are valid once done is closed.
type search struct {
	done   chan struct{}
	leader string
	fence  uint64
	err    error
}

// locateOnce is like locate, but concurrent callers share one survey. While a shard has no leader, all of its requests keep retrying.
// With a survey each, they would delay the votes on a busy broker, and thereby prevent the election that they wait for. The fence may
// date from before the call, which can only make it fail.
func (e *Engine) locateOnce(ctx context.Context, name string) (leader string, fence uint64, _ error) {
	own := &search{done: make(chan struct{})}
	stored, isRunning := e.searches.LoadOrStore(name, own)
	if !isRunning {
		own.leader, own.fence, own.err = e.locate(ctx, name)
		e.searches.Delete(name)
		close(own.done)
		return own.leader, own.fence, own.err
	}
	running := stored.(*search)
	select {
	case <-running.done:
		return running.leader, running.fence, running.err
	case <-ctx.Done():
		return "", 0, errNoLeader(name)
	}
}

// forward makes one attempt to have the leader of c.Shard execute c.
func (e *Engine) forward(ctx context.Context, c *call) (reply, error) {
	if c.Op == opRead {
		if result, err := e.readAtKnownLeader(ctx, c); !errors.Is(err, ErrUnavailable) {
			return result, err
		}
	}
	leader, _, err := e.locateOnce(ctx, c.Shard)
	if err != nil {
		return reply{}, err
	}
	return e.ask(ctx, leader, c)
}

// retry repeats an attempt while it fails with one of the temporary errors, until ctx ends or the engine stops.
func (e *Engine) retry(ctx context.Context, attempt func() error, temporary ...error) error {
	isTemporary := func(err error) bool { return isAny(err, temporary) && e.tasks.ctx.Err() == nil }
	err := attempt()
	if !isTemporary(err) {
		return err
	}
	e.retrying.Add(1)
	defer e.retrying.Add(-1)
	backoff := sys.Backoff{Min: 2 * time.Millisecond, Max: shard.TickInterval}
	for isTemporary(err) && sys.Sleep(ctx, max(backoff.Next(), rand.N(time.Duration(e.retrying.Load())*retryDelayPerRequest))) {
		err = attempt()
	}
	return err
}

func isAny(err error, targets []error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}
