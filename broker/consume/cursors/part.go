package cursors

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/broker/server/rpc"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// tickInterval is the period at which a part with cursors checks its leadership, and looks for removed or restored entries.
	tickInterval = time.Second
	// flushTimeout limits the last write of a part that stops.
	flushTimeout = time.Second
	// successorTimeout is how long a deposed leader collects requests for the next one.
	successorTimeout  = 3 * time.Second
	loadRetryInterval = 20 * time.Millisecond
)

var (
	errDeposed  = errors.New("this broker no longer leads the log")
	errNoQuorum = errors.New("the log has no quorum")
	errStopped  = errors.New("the log's stream has stopped")
)

// part serves the cursors of one stream for one period of this broker's leadership.
type part struct {
	service *Service
	id      geo.CommitLog
	name    string // of the stream
	stream  private.Stream
	copy    private.Copy
	intake  intake
	ctx     context.Context
	stop    context.CancelCauseFunc
	loaded  chan struct{} // closed once the fields below are valid
	count   atomic.Int64  // of consumers

	lock      sys.Signal // full while the fields below are in use; unlike a mutex, waiting for it can time out
	source    *source
	out       *committer
	gate      confirmationGate
	consumers map[string]*consumer
	runnable  []*consumer // those that may have work
	hungry    int         // the number of consumers whose members wait for a new message
	spare     []input
	// mustCommit is set by an operation that returns only when its change is stored.
	mustCommit bool
}

func newPart(s *Service, id geo.CommitLog) (*part, error) {
	p := &part{service: s, id: id, name: id.Stream(), loaded: make(chan struct{}), lock: sys.NewSignal(), consumers: map[string]*consumer{}}
	running := s.cfg.Server()
	app, err := running.LookupAccount(datadir.AppAccount)
	if err != nil {
		return nil, err
	}
	if p.stream, err = private.StreamOf(running, datadir.AppAccount, p.name); err != nil {
		return nil, err
	}
	if p.copy, err = p.stream.Copy(); err != nil {
		return nil, err
	}
	subscribers, err := embedded.SubscribersOf(running)
	if err != nil {
		return nil, err
	}
	p.ctx, p.stop = context.WithCancelCause(s.ctx)
	p.intake = intake{
		app: app, subscribers: subscribers, stream: p.name, id: rand.Text(), wake: sys.NewSignal(), superseded: sys.NewSignal(),
		pullPrefix: jsapi.Prefix + jsapi.NextEndpoint + p.name + ".", ackPrefix: "$JS.ACK." + p.name + ".",
		onRequest: p.answer, onError: p.stop, loaded: p.loaded,
	}
	return p, nil
}

func (p *part) leads() bool { return p.service.leads(p.name) }

func (p *part) stopped() bool { return p.ctx.Err() != nil || sys.IsClosed(p.copy.Stopped) }

func (p *part) serving() bool { return sys.IsClosed(p.loaded) && !p.stopped() }

func (p *part) task(name string) sys.Task { return sys.Task{Name: name, Log: p.name} }

func (p *part) sender() (*embedded.Sender, error) {
	return p.service.senders.Get(p.service.cfg.Server(), nil)
}

// locked calls f with the part's lock.
func (p *part) locked(f func()) {
	p.lock <- struct{}{}
	defer func() { <-p.lock }()
	f()
}

// run serves the part until it stops.
func (p *part) run() {
	defer p.intake.close()
	select {
	case <-p.service.started:
	case <-p.ctx.Done():
		return
	}
	if sender, err := p.sender(); err == nil {
		sender.Send(LeaderPrefix+p.name, "", "", nil, []byte(p.intake.id))
	}
	if !p.task("load the cursors of consumer groups").Retry(p.ctx, loadRetryInterval, p.load) {
		p.handOver(nil)
		return
	}
	close(p.loaded)

	writeCtx, stopWriting := context.WithCancel(context.WithoutCancel(p.ctx))
	defer stopWriting()
	var writing sync.WaitGroup
	writing.Go(func() { p.stop(p.out.run(writeCtx)) })
	p.serve()

	var unfinished []input
	p.locked(func() { unfinished = p.retire() })
	if sys.IsClosed(p.copy.Stopped) {
		stopWriting()
	}
	defer time.AfterFunc(flushTimeout, stopWriting).Stop()
	writing.Wait()
	p.handOver(append(p.out.uncommitted(), unfinished...))
}

// load fences the previous leader, and reads the cursors.
func (p *part) load() error {
	if p.stopped() || !p.leads() {
		p.stop(errDeposed)
		return errDeposed
	}
	if !p.service.api.Leads(p.name) { // it may have been deposed without knowing, and would fence its successor
		return errNoQuorum
	}
	out, stored, err := openCommitter(p)
	if err != nil {
		return err
	}
	p.out = out
	p.source = newSource(p.id, p.copy.Store, &p.service.cfg)
	var running []*reader
	oldest := p.source.end
	for name, cursor := range stored {
		for _, inbox := range cursor.Waiters() {
			p.out.sendStatus(inbox, statusLeadershipChange, false)
		}
		if !out.replicated { // the only copy has lost its newest entries, and may reuse their offsets
			cursor.Truncate(p.source.end)
		}
		c := p.add(name)
		c.setCursor(cursor)
		if !cursor.Settings().Paused {
			running = append(running, &c.reader)
			oldest = min(oldest, cursor.Last())
		}
	}
	p.source.scanSince(oldest, running)
	for _, name := range JetStreamGroups(p.copy.Store) {
		if c := p.consumers[name]; c != nil {
			c.suspended = true
		}
	}
	p.intake.listen(len(stored) > 0)
	return nil
}

func (p *part) add(name string) *consumer {
	c := &consumer{part: p, name: name}
	p.consumers[name] = c
	p.count.Add(1)
	p.intake.listen(true)
	p.intake.wake.Notify()
	return c
}

func (p *part) remove(c *consumer) {
	c.close()
	delete(p.consumers, c.name)
	p.count.Add(-1)
	p.out.noteRemoval(c.name)
	p.intake.listen(len(p.consumers) > 0)
}

// serve takes turns until the part stops.
func (p *part) serve() {
	var tick <-chan time.Time
	for ticks := 0; !p.stopped(); {
		written := p.copy.Written()
		var confirmed <-chan struct{}
		p.locked(func() {
			p.turn()
			confirmed = p.gate.opened()
			if p.hungry == 0 {
				written = nil
			}
		})
		if tick == nil && p.count.Load() > 0 {
			tick = time.After(sys.UntilTick(tickInterval))
		}
		select {
		case <-p.intake.wake:
		case <-written:
		case <-confirmed:
		case <-tick:
			tick = nil
			ticks++
			p.locked(func() { p.maintain(ticks) })
		case <-p.intake.superseded:
			if !p.leads() {
				p.stop(errDeposed)
				p.intake.superseded.Notify()
			}
		case <-p.copy.Stopped:
		case <-p.ctx.Done():
		}
	}
	p.stop(errStopped)
}

// turn applies the queued inputs, and gives each runnable consumer a bounded amount of work.
func (p *part) turn() {
	now := time.Now()
	p.receive(now)
	p.source.refresh() // after the requests, so that they see the messages that were stored before them
	p.gate.refresh(p.service.cfg.Groups, p.id)
	runnable := p.runnable
	p.runnable = nil
	for _, c := range runnable {
		c.scheduled = false
		c.serve(now)
	}
	p.out.notify()
	if len(p.runnable) > 0 {
		p.intake.wake.Notify()
	}
}

// receive passes the queued inputs to their consumers.
func (p *part) receive(now time.Time) {
	inputs, timers := p.intake.take(p.spare)
	for _, c := range timers {
		c.alarm = time.Time{}
		c.schedule()
	}
	for i := range inputs {
		in := &inputs[i]
		if in.reply != "" && !rpc.FromBroker(in.reply) && p.service.cfg.CheckInbox(in.reply) != nil {
			in.reply = ""
		}
		if c := p.consumers[in.consumer]; c != nil {
			c.receive(in, now)
		} else if in.reply != "" && !in.shared && !p.intake.hasConsumer(in) { // the wildcard has hidden that from the server
			p.out.sendStatus(in.reply, statusNoResponders, false)
		}
	}
	clear(inputs)
	p.spare = inputs
}

// passEvery is the number of ticks after which cursors with waiting members pass the messages of other topics.
const passEvery = 10

// maintain notices the changes that the server does not announce.
func (p *part) maintain(ticks int) {
	if !p.leads() {
		p.stop(errDeposed)
		return
	}
	p.spare = nil
	p.out.refresh()
	p.source.refresh()
	if ticks%passEvery == 0 {
		for _, c := range p.consumers {
			c.passOtherTopics(time.Now())
		}
	}
}

// retire ends all consumers, starts the last write, and returns the requests that the next leader must answer.
func (p *part) retire() (unfinished []input) {
	closing := p.service.ctx.Err() != nil
	if closing {
		p.receive(time.Now())
	}
	for _, c := range p.consumers {
		if !closing { // otherwise they stay recorded, and the next leader notifies them
			unfinished = append(unfinished, c.takeRequests()...)
		}
		c.record()
		c.close()
	}
	p.out.finish()
	return unfinished
}

// handOver waits for the next leader, and passes requests to it. Without a subscriber, acknowledgements would be dropped
// during the election, and members that pull would get "no responders".
func (p *part) handOver(unfinished []input) {
	if p.service.clustered() && !sys.IsClosed(p.copy.Stopped) && p.service.lead(p.name) == nil {
		select {
		case <-p.intake.superseded:
		case <-time.After(successorTimeout):
		case <-p.service.ctx.Done():
		}
	}
	p.service.lead(p.name)
	p.intake.close()
	queued, _ := p.intake.take(nil)
	p.forward(append(unfinished, queued...))
}

// forward repeats the acknowledgements for cursors, and asks their members to pull again.
func (p *part) forward(inputs []input) {
	sender, err := p.sender()
	if err != nil { // the server has stopped, and its clients reconnect
		return
	}
	for _, in := range inputs {
		switch {
		case sys.IsClosed(p.loaded) && p.consumers[in.consumer] == nil: // it is for a client's own consumer
		case !sys.IsClosed(p.loaded) && in.shared && !in.isIdempotent():
		case !in.isPull():
			sender.Send(in.subject, "", in.reply, nil, []byte(in.body))
		case rpc.FromBroker(in.reply) || p.service.cfg.CheckInbox(in.reply) == nil:
			sender.Send(in.reply, "", "", statusHeader(statusLeadershipChange), nil)
		}
	}
}
