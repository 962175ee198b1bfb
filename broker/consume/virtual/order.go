package virtual

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"geomq/broker/consume/partapi"
	"geomq/broker/consume/sequence"
	"geomq/geo"
	"geomq/internal/sys"
)

// orders holds the order of each log that has needed one.
type orders struct {
	mu    sync.Mutex // guards byLog
	byLog map[geo.LogName]*logOrder
}

// logOrder numbers the messages of one log.
type logOrder struct {
	*sequence.Order
	parts *partReader
	log   geo.LogName
}

// orderOf returns the order of a log.
func (r *partReader) orderOf(log geo.LogName) *logOrder {
	r.orders.mu.Lock()
	defer r.orders.mu.Unlock()
	if r.orders.byLog[log] == nil {
		state := r.catalog.Sequences()
		r.orders.byLog[log] = &logOrder{Order: sequence.NewOrder(state.Region(), &orderStore{parts: r, state: state, log: log}), parts: r, log: log}
	}
	return r.orders.byLog[log]
}

func (o *logOrder) state() Sequences { return o.parts.catalog.Sequences() }

// hasOffsets reports whether the log's sequences are the offsets of its only part. Once a region has issued other
// numbers they never are again, because clients have saved those.
func (o *logOrder) hasOffsets() bool {
	if len(o.parts.catalog.Parts(o.log)) != 1 {
		return false
	}
	state := o.state()
	return !slices.ContainsFunc(state.Regions(), func(region geo.Region) bool { return len(state.Segments(o.log, region)) > 0 })
}

// inUse reports whether this broker gives new readers the order's numbers, rather than offsets or their sums.
func (o *logOrder) inUse(ctx context.Context) bool {
	state := o.state()
	return state.Load(ctx) == nil && !o.hasOffsets() && state.CheckWritable(o.log) == nil
}

// catchUpTimeout is how long a start waits for the order of a reachable region to be replicated, and catchUpInterval
// how often it checks.
const catchUpTimeout, catchUpInterval = time.Second, 20 * time.Millisecond

// resolve returns the place of a sequence that is at least sequence.Base.
func (o *logOrder) resolve(ctx context.Context, number uint64) (sequence.Place, error) {
	if err := o.state().Load(ctx); err != nil {
		return sequence.Place{}, err
	}
	deadline := time.Now().Add(catchUpTimeout)
	for {
		messages := o.parts.messagesOf(o.log, nil)
		if err := messages.askLeaders(ctx); err != nil {
			return sequence.Place{}, err
		}
		place, err := o.Resolve(ctx, messages, number)
		mayCatchUp := place.Lagging != "" && !slices.Contains(o.parts.catalog.Silent(), place.Lagging)
		if !mayCatchUp || time.Now().After(deadline) || !sys.Sleep(ctx, catchUpInterval) {
			return place, err
		}
	}
}

// skipTimeout limits a call of skipUnwanted, so that a long search proceeds in steps.
const skipTimeout = partTimeout

// skipUnwanted is like findWanted for a consumer, which waits at a damaged message and continues a long search later.
func (o *logOrder) skipUnwanted(ctx context.Context, c *partCopy, topics geo.Topics, after geo.Offset, blocked sequence.Step) (through geo.Offset, found bool, err error) {
	step, cancel := context.WithTimeout(ctx, skipTimeout)
	defer cancel()
	through, found, err = o.findWanted(step, c, topics, after, blocked)
	_, isDamage := asDamage(err)
	isUnfinished := errors.Is(err, context.DeadlineExceeded) && through > after
	if isDamage || isUnfinished {
		return through, false, nil
	}
	return through, found, err
}

// findWanted returns the offset up to which a part has no message after another offset that matches the topics, and
// whether one follows. A cursor cannot prove that, because its reply may lag behind the one that was ordered.
// blocked is the step at which the reader has stopped. The offset is also valid with an error.
func (o *logOrder) findWanted(ctx context.Context, c *partCopy, topics geo.Topics, after geo.Offset, blocked sequence.Step) (through geo.Offset, found bool, err error) {
	var needed geo.Offset
	if c.id == blocked.Part {
		needed = blocked.Through
	}
	end, err := c.end(ctx, needed)
	if err != nil {
		return after, false, err
	}
	if end < needed && after < needed {
		return after, false, o.abandon(ctx, blocked)
	}
	if end <= after {
		return after, false, nil
	}
	e, through, err := c.first(ctx, partapi.Search{Topics: topics, After: after, Through: end, StampsOnly: true})
	return through, e != nil, err
}

// planFor returns the next plan of a reader that has stopped at a step.
func (o *logOrder) planFor(ctx context.Context, messages *logMessages, request sequence.Request, blocked sequence.Step) (sequence.Plan, error) {
	if blocked.Through > 0 && messages.copies[blocked.Part] == nil {
		// The part has been removed, or another broker has learned of it first.
		if err := o.abandon(ctx, blocked); err != nil {
			return sequence.Plan{}, err
		}
	}
	return o.Plan(ctx, messages, request)
}

// abandon starts a new order, because a step needs offsets that this region does not have.
func (o *logOrder) abandon(ctx context.Context, step sequence.Step) error {
	o.parts.log.Info("ordering a log again, because its order has messages that are no longer stored here",
		"log", step.Part.String(), "offset", step.Through)
	return o.Abandon(ctx, step.Generation)
}
