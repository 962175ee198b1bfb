package virtual

import (
	"context"
	"sync"
	"time"

	"geomq/broker/consume/sequence"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// orderTimeout is how long a consumer waits for an order that cannot be extended.
	orderTimeout = 15 * time.Second
	// upgradeInterval is how often a consumer that reports sums checks whether it can follow the order.
	upgradeInterval = time.Second
)

// cursor is the position of a consumer without acknowledgements, and numbers its messages. If it follows the region's
// order, the numbers are that order's. Otherwise it merges the parts by time, and a number is the sum of its offsets.
type cursor struct {
	order *logOrder
	// filtered is set if the consumer wants only some of the log's messages.
	filtered bool
	family   family
	start    *start // that of the consumer

	// The following fields are guarded by the mutex of the session.
	followsOrder bool
	// last is the number of the last message, or the one before the start. chosen is that of the message to deliver next.
	last, chosen uint64
	busy         bool          // a goroutine is making a plan
	delay        time.Duration // before the next plan; grows while plans lead to no delivery
	failingSince time.Time
	checkedAt    time.Time // when followsOrder was last checked

	mu     sync.Mutex // guards reader; acquired after the mutex of the session
	reader *sequence.Reader
}

// openTimeout is how long a request waits for an order log to be created or recovered. It leaves time for the rest.
const openTimeout = 3 * time.Second

// open sets the position of a new consumer, and decides whether it follows the order. A consumer that starts at one of
// the order's numbers has to, because a sum would be lower.
func (c *cursor) open(ctx context.Context, position sequence.Position, e *ephemeral) error {
	first := e.cfg.OptStartSeq
	c.reader = sequence.NewReader(position, first)
	c.start = e.start
	c.last = position.Sum()
	c.checkedAt = time.Now()

	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	if first < sequence.Base {
		c.followsOrder = c.order.inUse(ctx) && c.order.Prepare(ctx) == nil
		return nil
	}
	c.followsOrder = true
	c.last = first - 1
	return c.order.Prepare(ctx)
}

// position returns a copy of the cursor's position.
func (c *cursor) position() sequence.Position {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reader.Position.Clone()
}

// skip moves the cursor over messages that it will not deliver.
func (c *cursor) skip(part geo.CommitLog, through geo.Offset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reader.Position.Advance(part, through)
}

// delivered moves the cursor to the message that next has chosen.
func (c *cursor) delivered(part geo.CommitLog, offset geo.Offset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reader.Delivered(part, offset, c.chosen)
	c.last = c.chosen
	c.delay = 0
}

// next returns the source whose first buffered message is to be delivered next, and sets c.chosen. If it returns nil,
// the session advances again when that changes.
func (c *cursor) next(s *session) *source {
	c.mu.Lock()
	defer c.mu.Unlock()
	fetching := false
	for _, src := range s.sources {
		for src.queue.len() > 0 && geo.Offset(src.queue.first().Stream) <= c.reader.Position[src.part] {
			src.queue.pop() // it was removed from the log while it was in flight
		}
		fetching = fetching || src.isFetching()
	}
	if !c.followsOrder {
		src := s.oldest()
		if fetching || src == nil {
			return nil
		}
		c.chosen = c.reader.Position.Sum() + src.queue.first().Stream - uint64(c.reader.Position[src.part])
		return src
	}
	step := c.reader.Next(func(part geo.CommitLog) geo.Offset {
		if src := s.sourceOf(part); src != nil && src.queue.len() > 0 {
			return geo.Offset(src.queue.first().Stream)
		}
		return 0
	})
	if step.Number > 0 {
		c.chosen = step.Number
		return s.sourceOf(step.Part)
	}
	if !fetching && !c.busy && s.buffered() > 0 {
		c.busy = true
		go c.newPlanner(s, step).run(c.delay)
		c.delay = min(2*c.delay+time.Millisecond/4, retryInterval)
	}
	return nil
}

// isFetching reports whether the source has no buffered message, but is about to get one.
func (src *source) isFetching() bool { return src.queue.len() == 0 && src.ready }

// upgrade makes a cursor that reports sums follow the order once that is possible: the log has got a second part, or
// the order log has opened. The caller must hold the mutex of the session.
func (c *cursor) upgrade(s *session, now time.Time) {
	if c.followsOrder || c.busy || now.Sub(c.checkedAt) < upgradeInterval {
		return
	}
	c.busy = true
	go func() {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		possible := c.order.inUse(ctx) && c.order.Prepare(ctx) == nil
		s.mu.Lock()
		defer s.mu.Unlock()
		c.busy = false
		c.checkedAt = time.Now()
		c.followsOrder = possible
		s.advance()
	}()
}

// planner makes the next plan of a cursor, without holding a lock.
type planner struct {
	cursor  *cursor
	session *session
	// blocked is the step at which the cursor has stopped.
	blocked sequence.Step
	request sequence.Request
	fetched map[geo.CommitLog][]sequence.Stamp
	isFirst bool // the consumer has delivered nothing yet

	wanted []geo.CommitLog // the parts that were found to have a message for the consumer
}

// newPlanner requires the mutexes of the session and the cursor.
func (c *cursor) newPlanner(s *session, blocked sequence.Step) *planner {
	p := &planner{cursor: c, session: s, blocked: blocked, fetched: map[geo.CommitLog][]sequence.Stamp{}}
	p.isFirst = s.delivered == 0
	ranges := map[geo.CommitLog]geo.Range{}
	for _, src := range s.sources {
		for _, m := range src.queue.messages {
			p.fetched[src.part] = append(p.fetched[src.part], sequence.Stamp{Offset: geo.Offset(m.Stream), Time: m.Time})
		}
		if stamps := p.fetched[src.part]; len(stamps) > 0 {
			ranges[src.part] = geo.Range{First: stamps[0].Offset, Last: stamps[len(stamps)-1].Offset}
		}
	}
	p.request = c.reader.Request(ranges)
	return p
}

// run makes the plan after a delay, and lets the session continue.
func (p *planner) run(delay time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), orderTimeout)
	defer cancel()
	if delay > time.Millisecond {
		sys.Sleep(ctx, delay)
	}
	started := time.Now()
	plan, err := p.plan(ctx)

	c, s := p.cursor, p.session
	s.mu.Lock()
	defer s.mu.Unlock()
	c.busy = false
	if err == nil {
		p.apply(plan)
	} else {
		p.fail(started, err)
	}
	s.advance()
}

func (p *planner) plan(ctx context.Context) (sequence.Plan, error) {
	order, e := p.cursor.order, p.session.ephemeral
	messages := order.parts.messagesOf(order.log, p.fetched)
	if p.isFirst {
		if err := messages.askLeaders(ctx); err != nil {
			return sequence.Plan{}, err
		}
	}
	for part, c := range messages.copies {
		isBlocked := part == p.blocked.Part
		// Without a local copy the check takes requests. A consumer without a filter rarely has anything to skip.
		mustCheck := c.store != nil || isBlocked || p.isFirst || p.cursor.filtered
		if len(p.fetched[part]) > 0 || !mustCheck {
			continue
		}
		if isBlocked {
			e.manager.addMissing(ctx, p.session, part)
		}
		after := max(p.request.Position[part], e.start.floor(part).Offset)
		through, found, err := order.skipUnwanted(ctx, c, e.topics, after, p.blocked)
		if err != nil {
			return sequence.Plan{}, err
		}
		p.request.Position.Advance(part, through)
		if found {
			p.wanted = append(p.wanted, part)
		}
	}
	return order.planFor(ctx, messages, p.request, p.blocked)
}

func (p *planner) apply(plan sequence.Plan) {
	c := p.cursor
	c.failingSince = time.Time{}
	for _, part := range p.wanted {
		if src := p.session.sourceOf(part); src != nil && src.queue.len() == 0 && !src.call.active {
			src.ready = true
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for part, offset := range p.request.Position {
		c.reader.Position.Advance(part, offset)
	}
	c.reader.Follow(plan)
}

// fail gives up on the order if it has been failing for too long. A consumer must not go back to lower numbers, so it
// is then deleted. Its client gets the reason when it creates the next one.
func (p *planner) fail(started time.Time, err error) {
	c, s := p.cursor, p.session
	if c.failingSince.IsZero() {
		c.failingSince = started
	}
	if time.Since(c.failingSince) < orderTimeout || s.closed {
		return
	}
	s.ephemeral.manager.log.Warn("deleting a consumer without acknowledgements, because its messages cannot be numbered",
		"log", s.stream.Log, "consumer", s.name, "error", err)
	s.abort()
}
