package cursors

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/consume/cursors/machine"
	"geomq/broker/consume/demand"
	"geomq/broker/log/part"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/internal/sys"

	"github.com/nats-io/nats-server/v2/server"
)

const (
	// tickInterval is the period at which a part with cursors checks its leadership, and looks for removed or restored entries.
	tickInterval = time.Second
	// flushTimeout limits the last write of a part that stops.
	flushTimeout      = time.Second
	loadRetryInterval = 20 * time.Millisecond
	// turnWork is the work of the source after which a turn serves no further consumer, so that operations get the lock.
	turnWork = 256
)

var (
	errDeposed  = errors.New("this broker no longer leads the log")
	errNoQuorum = errors.New("the log has no quorum")
)

// leader serves the cursors of one part for one period of this broker's leadership.
type leader struct {
	service *Service
	cfg     *Config
	id      geo.CommitLog
	name    string // of the part
	store   part.Store
	intake  intake
	ctx     context.Context
	stop    context.CancelCauseFunc
	loaded  chan struct{} // closed once the fields below are valid
	count   atomic.Int64  // of consumers, without placeholders

	lock      sys.Signal // full while the fields below are in use; unlike a mutex, waiting for it can time out
	source    *source
	out       *committer
	gate      confirmationGate
	consumers map[string]*consumer
	cycle     []*consumer // those that have yet to be served in this cycle
	runnable  []*consumer // the others that may have work
	hungry    int         // the number of consumers whose members wait for a new message
	spare     []input
	scratch   []byte
	// mustCommit is set by an operation that returns only when its change is stored.
	mustCommit bool
	// callbacks run when the lock is released. They enter the relay, which has locks of its own.
	callbacks []func()
}

func newLeader(s *Service, id geo.CommitLog) (*leader, error) {
	store, err := s.cfg.Stores.Open(id)
	if err != nil {
		return nil, err
	}
	p := &leader{
		service: s, cfg: &s.cfg, id: id, name: id.Stream(), store: store,
		loaded: make(chan struct{}), lock: sys.NewSignal(), consumers: map[string]*consumer{},
	}
	p.ctx, p.stop = context.WithCancelCause(s.ctx)
	p.intake.init(s.cfg.Host, p.name, p.answer, p.stop)
	return p, nil
}

func (p *leader) elected() bool { return p.cfg.Host.Elected(p.id) }

func (p *leader) stopped() bool { return p.ctx.Err() != nil || sys.IsClosed(p.store.Closed()) }

func (p *leader) serving() bool { return sys.IsClosed(p.loaded) && !p.stopped() }

func (p *leader) task(name string) sys.Task { return sys.Task{Name: name, Log: p.name} }

// locked calls f with the lock.
func (p *leader) locked(f func()) {
	p.lock <- struct{}{}
	defer p.unlock()
	f()
}

func (p *leader) unlock() {
	callbacks := p.callbacks
	p.callbacks = nil
	<-p.lock
	for _, callback := range callbacks {
		callback()
	}
}

// run serves the part until it stops.
func (p *leader) run() {
	defer p.intake.close()
	select {
	case <-p.service.started:
	case <-p.ctx.Done():
		return
	}
	if sender, err := p.cfg.Host.Sender(); err == nil {
		sender.Send(LeaderPrefix+p.name, "", "", nil, []byte(p.intake.id))
	}
	if !p.task("load the cursors of consumers").Retry(p.ctx, loadRetryInterval, p.load) {
		p.handOver(remainder{})
		return
	}
	close(p.loaded)

	writeCtx, stopWriting := context.WithCancel(context.WithoutCancel(p.ctx))
	defer stopWriting()
	var writing sync.WaitGroup
	writing.Go(func() { p.stop(p.out.run(writeCtx)) })
	p.serve()

	var left remainder
	p.locked(func() { left = p.retire() })
	if sys.IsClosed(p.store.Closed()) {
		stopWriting()
	}
	defer time.AfterFunc(flushTimeout, stopWriting).Stop()
	writing.Wait()
	left.inputs = append(p.out.uncommitted(), left.inputs...)
	p.handOver(left)
}

// load fences the previous leader, and reads the cursors.
func (p *leader) load() error {
	if p.stopped() || !p.elected() {
		p.stop(errDeposed)
		return errDeposed
	}
	if !p.cfg.Stores.Leads(p.id) { // it may have been deposed without knowing, and would fence its successor
		return errNoQuorum
	}
	out, stored, err := openCommitter(p)
	if err != nil {
		return err
	}
	p.out = out
	p.source = newSource(part.NewChecked(p.id, p.store, p.cfg.Reasons))
	for name, cursor := range stored {
		for _, inbox := range cursor.Waiters() {
			p.out.sendStatus(inbox, demand.Header(demand.LeadershipChange), false)
		}
		c := p.install(name, cursor)
		c.stored = true
		c.truncate()
	}
	p.listen()
	return nil
}

// install adds a consumer with that cursor. It takes over the requests of a placeholder, and replaces any other consumer.
func (p *leader) install(name string, cursor *machine.Cursor) *consumer {
	c := p.consumers[name]
	if c != nil && !c.placeholder {
		c.delete()
	}
	if c = p.consumers[name]; c == nil {
		c = p.add(name)
	}
	c.placeholder = false
	c.setCursor(cursor)
	p.count.Add(1)
	return c
}

// addPlaceholder adds a consumer that holds the requests for a group until its cursor is created. With "no responders", nats.go
// would wait 30 s before it pulls again.
func (p *leader) addPlaceholder(name string) *consumer {
	c := p.add(name)
	c.placeholder = true
	c.setCursor(machine.New(machine.Settings{Paused: true, MaxWaiting: server.JSWaitQueueDefaultMax}))
	return c
}

func (p *leader) add(name string) *consumer {
	c := &consumer{part: p, name: name, ackPrefix: p.intake.ackPrefix + name}
	p.consumers[name] = c
	p.listen()
	p.intake.wake.Notify()
	return c
}

func (p *leader) remove(c *consumer) {
	c.close()
	delete(p.consumers, c.name)
	if !c.placeholder {
		p.count.Add(-1)
	}
	if c.stored {
		p.out.noteRemoval(c.name)
	}
	p.listen()
}

// listen subscribes to the subjects of clients, unless the part has no cursors and the other brokers would have to be notified.
func (p *leader) listen() { p.intake.listen(len(p.consumers) > 0 || !p.service.clustered()) }

// serve takes turns until the part stops.
func (p *leader) serve() {
	var tick <-chan time.Time
	for ticks := 0; !p.stopped(); {
		appended := p.store.Appended()
		var confirmed <-chan struct{}
		p.locked(func() {
			p.turn()
			confirmed = p.gate.opened()
			if p.hungry == 0 {
				appended = nil
			}
		})
		if tick == nil && p.count.Load() > 0 {
			tick = time.After(sys.UntilTick(tickInterval))
		}
		select {
		case <-p.intake.wake:
		case <-appended:
		case <-confirmed:
		case <-tick:
			tick = nil
			ticks++
			p.locked(func() { p.maintain(ticks) })
		case <-p.intake.superseded:
			if !p.elected() {
				p.stop(errDeposed)
				p.intake.superseded.Notify()
			}
		case <-p.store.Closed():
		case <-p.ctx.Done():
		}
	}
	p.stop(part.ErrClosed)
}

// turn applies the queued inputs, and serves the next consumers of the cycle.
//
// A cycle serves each runnable consumer once, in the order of their positions, and none advances by more than the source's window.
// It is thus one pass over the log. If each of many filtered consumers read its whole backlog instead, the store would decompress a
// chunk for almost every message.
func (p *leader) turn() {
	now := time.Now()
	p.receive(now)
	p.source.refresh() // after the requests, so that they see the messages that were stored before them
	p.gate.refresh(p.cfg.Groups, p.id)
	if len(p.cycle) == 0 {
		p.cycle = p.runnable
		p.runnable = nil
		slices.SortStableFunc(p.cycle, func(a, b *consumer) int { return cmp.Compare(a.cursor.Last(), b.cursor.Last()) })
	}
	for limit := p.source.work + turnWork; len(p.cycle) > 0 && p.source.work < limit; {
		c := p.cycle[0]
		p.cycle[0] = nil
		p.cycle = p.cycle[1:]
		c.scheduled = false
		c.serve(now)
	}
	p.out.notify()
	if len(p.cycle)+len(p.runnable) > 0 {
		p.intake.wake.Notify()
	}
}

// receive passes the queued inputs to their consumers.
func (p *leader) receive(now time.Time) {
	inputs, timers := p.intake.take(p.spare)
	for _, c := range timers {
		c.alarm = time.Time{}
		c.schedule()
	}
	for i := range inputs {
		in := &inputs[i]
		if !p.mayReply(in.reply) {
			in.reply = ""
		}
		c := p.consumers[in.consumer]
		switch {
		case in.kind == fetchInput:
			p.receiveFetch(c, in.fetch, now)
		case c != nil && (in.kind == pullInput || !c.placeholder):
			c.receive(in, now)
		case in.reply == "":
		case in.kind == pullInput && p.cfg.Clients.Expected(p.id, in.consumer):
			p.addPlaceholder(in.consumer).receive(in, now)
		case !p.intake.hasOtherSubscriber(in): // the wildcard has hidden that from the server
			p.out.sendStatus(in.reply, demand.Header(demand.NoResponders), false)
		}
	}
	clear(inputs)
	p.spare = inputs
}

func (p *leader) mayReply(inbox string) bool {
	return inbox != "" && (rpc.FromBroker(inbox) || p.cfg.Clients.CheckInbox(inbox) == nil)
}

// passEvery is the number of ticks after which cursors with waiting members pass the messages of other topics.
const passEvery = 10

// maintain notices the changes that the server does not announce.
func (p *leader) maintain(ticks int) {
	if !p.elected() {
		p.stop(errDeposed)
		return
	}
	p.spare = nil
	p.out.refresh()
	p.source.recountDamage()
	p.source.refresh()
	if ticks%passEvery == 0 {
		for _, c := range p.consumers {
			c.passOtherTopics(time.Now())
		}
	}
}
