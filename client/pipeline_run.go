package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/geo"
	"geomq/geo/jserr"
	"geomq/internal/logbatch"
	"geomq/internal/sys"
)

const (
	// maxBytesInFlight limits unacknowledged bytes. A stream rejects messages once 128 MB are queued for it.
	maxBytesInFlight = 32 << 20
	// expiryInterval is how often messages are checked for timeouts.
	expiryInterval = 100 * time.Millisecond
)

// run owns the messages until they are finished.
func (pl *pipeline) run() {
	defer close(pl.finished)
	ticker := time.NewTicker(expiryInterval)
	defer ticker.Stop()
	closed, ending := pl.p.endpoints[0].closing.Done(), pl.ending.Done()
	for pl.ending.Err() == nil || len(pl.slots) > 0 {
		tick := ticker.C
		if len(pl.slots) == 0 {
			tick = nil
		}
		pl.lingered = false
		select {
		case x := <-pl.submitted:
			pl.take(x)
		case m := <-pl.replies:
			pl.handleReply(m)
		case x := <-pl.retried:
			pl.finish(x, x.err)
		case w := <-pl.opened:
			pl.resend() // the route being replaced may have been lost unnoticed
			pl.opening, pl.routes[w.at] = false, w
		case <-pl.wakeup:
		case <-pl.linger:
			pl.linger = nil
			pl.lingered = true
		case <-tick:
			pl.expire(time.Now())
		case <-ending:
			ending = nil
		case <-closed:
			closed = nil
		}
		// Drain the busy channels here: a select over many channels costs more than handling a message.
		for range len(pl.replies) {
			pl.handleReply(<-pl.replies)
		}
		for range len(pl.submitted) {
			pl.take(<-pl.submitted)
		}
		if pl.p.endpoints[0].closing.Err() == nil {
			pl.send()
			continue
		}
		pl.requeue(func(*asyncMessage) bool { return true })
		for pl.failWaiting(func(*asyncMessage) error { return ErrClosed }) {
		}
	}
}

func (pl *pipeline) take(x *asyncMessage) {
	pl.lastNumber++
	x.number = pl.lastNumber
	pl.waiting = append(pl.waiting, x)
}

// send sends waiting messages while a connection is available.
func (pl *pipeline) send() {
	pl.resend()
	for len(pl.waiting) > 0 && pl.bytes < maxBytesInFlight {
		w := pl.route()
		if w == nil {
			return
		}
		x := pl.first()
		if x == nil {
			return
		}
		if w.batchable(x) {
			if pl.lingers() {
				return
			}
			worthwhile := w.unanswered > 0 || len(pl.waiting) >= logbatch.MinMessages
			if worthwhile && pl.sendBatch(w) {
				continue
			}
		}
		if w.unanswered > 0 { // a single publish could overtake those batches
			return
		}
		pl.publish(x, w)
	}
}

// first returns the first waiting message that need not wait for another with its subject, or nil. It leaves it in the send queue.
func (pl *pipeline) first() *asyncMessage {
	for len(pl.waiting) > 0 {
		x := pl.waiting[0]
		queued, busy := pl.queues[x.ack.Subject]
		if !busy || x.exclusive {
			return x
		}
		pl.waiting = pl.waiting[1:]
		pl.queues[x.ack.Subject] = insert(queued, x)
	}
	return nil
}

// route returns the route to the active address, or nil while it is connecting.
func (pl *pipeline) route() *route {
	at := int(pl.p.active.Load())
	pl.resend() // after loading at: if a failure changed the address, messages sent to the old one must go first
	if w := pl.routes[at]; w != nil {
		return w
	}
	if !pl.opening {
		pl.opening = true
		go pl.open(at)
	}
	return nil
}

// open connects to the given address, or to the next one that responds.
func (pl *pipeline) open(at int) {
	endpoints := pl.p.endpoints
	for tries := 1; ; at, tries = (at+1)%len(endpoints), tries+1 {
		conn, err := endpoints[at].open(endpoints[at].closing, fallbackDelay)
		if err == nil {
			w := &route{connection: conn, at: at, inbox: conn.nc.NewInbox() + ".", lastReply: time.Now()}
			if _, err = conn.nc.ChanSubscribe(w.inbox+"*", pl.replies); err == nil {
				w.batches = logbatch.NewSender(conn.nc, pl.p.cfg.AckTimeout)
				pl.p.active.Store(int64(at))
				pl.opened <- w
				context.AfterFunc(conn.gone, pl.wakeup.Notify)
				return
			}
		}
		if errors.Is(err, ErrClosed) {
			return
		}
		triedAll := tries%len(endpoints) == 0
		if triedAll && !sys.Sleep(endpoints[at].closing, reconnectDelay) {
			return
		}
	}
}

// resend requeues the messages that were in flight on lost connections, ahead of newer ones.
func (pl *pipeline) resend() {
	for at, w := range pl.routes {
		if w == nil || w.gone.Err() == nil {
			continue
		}
		pl.routes[at] = nil
		for range len(pl.replies) { // replies that arrived before the connection was lost
			pl.handleReply(<-pl.replies)
		}
		pl.requeue(func(x *asyncMessage) bool { return x.route.gone.Err() != nil })
	}
}

// requeue moves matching messages from sent back to waiting, in order.
func (pl *pipeline) requeue(match func(*asyncMessage) bool) {
	for _, x := range pl.sent {
		if match(x) {
			pl.removeSent(x)
			x.indeterminate = true
			pl.waiting = insert(pl.waiting, x)
		}
	}
}

// insert adds x to a slice that is sorted by number.
func insert(all []*asyncMessage, x *asyncMessage) []*asyncMessage {
	at, _ := slices.BinarySearchFunc(all, x, byNumber)
	return slices.Insert(all, at, x)
}

func inOrder(all []*asyncMessage) []*asyncMessage {
	slices.SortFunc(all, byNumber)
	return all
}

func byNumber(a, b *asyncMessage) int { return cmp.Compare(a.number, b.number) }

// addSent moves the message that first has returned from the send queue to those in flight.
func (pl *pipeline) addSent(w *route, now time.Time) {
	x := pl.waiting[0]
	pl.waiting[0] = nil
	pl.waiting = pl.waiting[1:]
	if x.cfg.Key != nil && !x.exclusive {
		pl.queues[x.ack.Subject] = nil
		x.exclusive = true
	}
	x.route = w
	x.sent = now
	pl.sent[x.number] = x
	pl.bytes += len(x.cfg.Body)
	if len(x.cfg.Body) > largeMessageSize {
		w.liveness.extend(x.cfg.AckTimeout)
	}
}

// publish sends the message that first has returned by itself.
func (pl *pipeline) publish(x *asyncMessage, w *route) {
	pl.addSent(w, time.Now())
	x.cfg.markRetry(x.indeterminate)
	err := w.nc.PublishMsg(&nats.Msg{
		Subject: x.ack.Subject, Reply: w.inbox + strconv.FormatUint(x.number, 36), Header: x.cfg.Header, Data: x.cfg.Body,
	})
	if err != nil && refusalOf(err) == jserr.Final { // other errors mean a lost connection, which resend handles
		pl.removeSent(x)
		pl.finish(x, withNoAck(explainPublish(x.ctx, w.nc, err, x.ack), x.ack, x.indeterminate))
	}
}

func (pl *pipeline) removeSent(x *asyncMessage) {
	delete(pl.sent, x.number)
	pl.bytes -= len(x.cfg.Body)
	if x.batch != nil {
		pl.leaveBatch(x)
	}
}

func (pl *pipeline) handleReply(m *nats.Msg) {
	number, _ := strconv.ParseUint(m.Subject[strings.LastIndexByte(m.Subject, '.')+1:], 36, 64)
	if b := pl.batches[number]; b != nil {
		pl.handleResults(b, m)
		return
	}
	x := pl.sent[number]
	if x == nil {
		return // abandoned or already resent
	}
	pl.answered(x, time.Now())
	answer, err := pl.acks.decode(m)
	if err != nil {
		pl.handleFailure(x, err)
		return
	}
	pl.acknowledge(x, answer.Stream, geo.Offset(answer.Sequence), answer.Duplicate)
}

// answered records that a message in flight has a reply.
func (pl *pipeline) answered(x *asyncMessage, now time.Time) {
	pl.removeSent(x)
	w := x.route
	w.lastReply = now
	if x.sent.After(w.newestAcked) {
		w.newestAcked = x.sent
	}
}

func (pl *pipeline) acknowledge(x *asyncMessage, stream string, offset geo.Offset, duplicate bool) {
	w := x.route
	x.ack.Stream = stream
	x.ack.Offset = offset
	x.ack.Duplicate = duplicate
	x.ack.RTT = w.lastReply.Sub(x.sent)
	pl.p.recordAck(w.at, w.connection, x.ack)
	pl.finish(x, nil)
}

// handleFailure retries or fails a message that was rejected or whose outcome is unknown.
func (pl *pipeline) handleFailure(x *asyncMessage, err error) {
	err = explainPublish(x.ctx, x.route.nc, err, x.ack)
	x.indeterminate = x.indeterminate || errors.Is(err, ErrNoAck)
	if refusalOf(err) == jserr.Final || x.ctx.Err() != nil {
		pl.finish(x, withNoAck(err, x.ack, x.indeterminate))
		return
	}
	x.err = err
	subject := x.ack.Subject
	queued, busy := pl.queues[subject]
	if busy && !x.exclusive {
		pl.queues[subject] = insert(queued, x)
		return
	}
	pl.queues[subject], x.exclusive = queued, true
	go func() {
		x.ack, x.err = pl.p.deliver(x.ctx, &x.cfg, x.ack, x.indeterminate)
		pl.retried <- x
	}()
}

// finish queues the callback of x and releases the messages that waited for it, one at a time if they have a key.
func (pl *pipeline) finish(x *asyncMessage, err error) {
	x.err = err
	pl.finished <- x
	if !x.exclusive {
		return
	}
	subject := x.ack.Subject
	next := pl.queues[subject]
	delete(pl.queues, subject)
	if len(next) > 0 && next[0].cfg.Key != nil {
		next[0].exclusive = true
		pl.queues[subject], next = next[1:], next[:1]
	}
	for _, y := range next {
		pl.waiting = insert(pl.waiting, y)
	}
}

// expire fails messages whose context has ended, and retries those whose acknowledgement is overdue.
func (pl *pipeline) expire(now time.Time) {
	var late []*asyncMessage
	for _, x := range pl.sent {
		if x.ctx.Err() != nil || x.overdue(now) {
			late = append(late, x)
		}
	}
	for _, x := range inOrder(late) {
		if x.batch != nil && x.overdue(now) { // after a move to 0.5.0, a team's subscriber may receive the batches instead
			x.route.batches.Disable()
		}
		pl.removeSent(x)
		pl.handleFailure(x, nats.ErrTimeout)
	}
	pl.failWaiting(pl.expiryError)
}

// expiryError returns the error for a waiting message whose context has ended, and nil otherwise.
func (pl *pipeline) expiryError(x *asyncMessage) error {
	switch {
	case x.ctx.Err() == nil:
		return nil
	case x.err != nil: // it was sent before
		return x.err
	case pl.opening:
		return connectTimeoutError(x.ctx, pl.p.cfg.URL)
	}
	return fmt.Errorf("a message to %s was still queued: %w", x.ack.Subject, x.ctx.Err())
}

// failWaiting fails each waiting message for which why returns an error, and reports whether there were any.
func (pl *pipeline) failWaiting(why func(*asyncMessage) error) bool {
	var all []*asyncMessage
	match := func(x *asyncMessage) bool {
		err := why(x)
		if err != nil {
			x.err = withNoAck(err, x.ack, x.indeterminate)
			all = append(all, x)
		}
		return err != nil
	}
	pl.waiting = slices.DeleteFunc(pl.waiting, match)
	for subject, queued := range pl.queues {
		pl.queues[subject] = slices.DeleteFunc(queued, match)
	}
	for _, x := range inOrder(all) {
		pl.finish(x, x.err)
	}
	return len(all) > 0
}

// overdue reports whether the acknowledgement of m has timed out: either a much later message was acknowledged, or no
// reply has arrived at all. Age alone is not enough, because on a slow network a message queues after many others.
func (m *asyncMessage) overdue(now time.Time) bool {
	timeout := m.cfg.AckTimeout
	return now.Sub(m.sent) > timeout && (m.route.newestAcked.Sub(m.sent) > timeout || now.Sub(m.route.lastReply) > timeout)
}
