package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/refusals"
	"geomq/geo/sleep"
)

const (
	// maxBytesInFlight limits unacknowledged bytes. A stream rejects messages once 128 MB are queued for it.
	mostBytes = 32 << 20
	// expiryInterval is how often messages are checked for timeouts.
	flowCheck = 100 * time.Millisecond
)

// run owns the messages until they are finished.
func (f *flow) run() {
	defer close(f.finished)
	ticker := time.NewTicker(flowCheck)
	defer ticker.Stop()
	closed, ending := f.p.doors[0].closing.Done(), f.ending.Done()
	for f.ending.Err() == nil || len(f.room) > 0 {
		tick := ticker.C
		if len(f.room) == 0 {
			tick = nil
		}
		select {
		case x := <-f.taken:
			f.take(x)
		case m := <-f.answers:
			f.answered(m)
		case x := <-f.tried:
			f.finish(x, x.err)
		case w := <-f.opened:
			f.resend() // the route being replaced may have been lost unnoticed
			f.opening, f.outlets[w.at] = false, w
		case <-f.stir:
		case <-tick:
			f.expire(time.Now())
		case <-ending:
			ending = nil
		case <-closed:
			closed = nil
		}
		// Drain the busy channels here: a select over many channels costs more than handling a message.
		for range len(f.answers) {
			f.answered(<-f.answers)
		}
		for range len(f.taken) {
			f.take(<-f.taken)
		}
		if f.p.doors[0].closing.Err() == nil {
			f.send()
			continue
		}
		f.again(func(*parcel) bool { return true })
		for f.giveUp(func(*parcel) error { return ErrClosed }) {
		}
	}
}

func (f *flow) take(x *parcel) {
	f.newest++
	x.number = f.newest
	f.waiting = append(f.waiting, x)
}

// send sends waiting messages while a connection is available.
func (f *flow) send() {
	f.resend()
	for len(f.waiting) > 0 && f.bytes < mostBytes {
		w := f.outlet()
		if w == nil {
			return
		}
		x := f.waiting[0]
		f.waiting = f.waiting[1:]
		behind, busy := f.queues[x.ack.Subject]
		switch {
		case busy && !x.alone:
			f.queues[x.ack.Subject] = insert(behind, x)
			continue
		case x.cfg.Key != nil && !busy:
			f.queues[x.ack.Subject], x.alone = nil, true
		}
		f.publish(x, w)
	}
}

// route returns the route to the active address, or nil while it is connecting.
func (f *flow) outlet() *outlet {
	at := int(f.p.first.Load())
	f.resend() // after loading at: if a failure changed the address, messages sent to the old one must go first
	if w := f.outlets[at]; w != nil {
		return w
	}
	if !f.opening {
		f.opening = true
		go f.open(at)
	}
	return nil
}

// open connects to the given address, or to the next one that responds.
func (f *flow) open(at int) {
	doors := f.p.doors
	for tries := 1; ; at, tries = (at+1)%len(doors), tries+1 {
		l, err := doors[at].open(doors[at].closing, addressPatience)
		if err == nil {
			w := &outlet{line: l, at: at, inbox: l.nc.NewInbox() + ".", heard: time.Now()}
			if _, err = l.nc.ChanSubscribe(w.inbox+"*", f.answers); err == nil {
				f.p.first.Store(int64(at))
				f.opened <- w
				context.AfterFunc(l.gone, f.look)
				return
			}
		}
		if errors.Is(err, ErrClosed) || tries%len(doors) == 0 && !sleep.For(doors[at].closing, sessionPause) {
			return
		}
	}
}

// resend requeues the messages that were in flight on lost connections, ahead of newer ones.
func (f *flow) resend() {
	for at, w := range f.outlets {
		if w == nil || w.gone.Err() == nil {
			continue
		}
		f.outlets[at] = nil
		for range len(f.answers) { // replies that arrived before the connection was lost
			f.answered(<-f.answers)
		}
		f.again(func(x *parcel) bool { return x.outlet.gone.Err() != nil })
	}
}

// requeue moves matching messages from sent back to waiting, in order.
func (f *flow) again(meant func(*parcel) bool) {
	for _, x := range f.sent {
		if meant(x) {
			f.back(x)
			x.doubt = true
			f.waiting = insert(f.waiting, x)
		}
	}
}

// insert adds x to a slice that is sorted by number.
func insert(all []*parcel, x *parcel) []*parcel {
	at, _ := slices.BinarySearchFunc(all, x, byNumber)
	return slices.Insert(all, at, x)
}

func inOrder(all []*parcel) []*parcel {
	slices.SortFunc(all, byNumber)
	return all
}

func byNumber(a, b *parcel) int { return cmp.Compare(a.number, b.number) }

func (f *flow) publish(x *parcel, w *outlet) {
	x.outlet, x.sent = w, time.Now()
	f.sent[x.number] = x
	f.bytes += len(x.cfg.Body)
	if len(x.cfg.Body) > large {
		w.pulse.allow(x.cfg.AckTimeout)
	}
	x.cfg.markRetry(x.doubt)
	err := w.nc.PublishMsg(&nats.Msg{
		Subject: x.ack.Subject, Reply: w.inbox + strconv.FormatUint(x.number, 36), Header: x.cfg.Header, Data: x.cfg.Body,
	})
	if err != nil && refusalOf(err) == refusals.Final { // other errors mean a lost connection, which resend handles
		f.back(x)
		f.finish(x, doubtful(explainPublish(x.ctx, w.nc, err, x.ack), x.ack, x.doubt))
	}
}

func (f *flow) back(x *parcel) {
	delete(f.sent, x.number)
	f.bytes -= len(x.cfg.Body)
}

func (f *flow) answered(m *nats.Msg) {
	number, _ := strconv.ParseUint(m.Subject[strings.LastIndexByte(m.Subject, '.')+1:], 36, 64)
	x := f.sent[number]
	if x == nil {
		return // abandoned or already resent
	}
	f.back(x)
	w := x.outlet
	w.heard = time.Now()
	if x.sent.After(w.reached) {
		w.reached = x.sent
	}
	var answer struct {
		jetstream.PubAck
		Error *jetstream.APIError `json:"error"`
	}
	var err error
	switch {
	case len(m.Data) == 0 && m.Header.Get("Status") == "503":
		err = nats.ErrNoResponders
	case json.Unmarshal(m.Data, &answer) != nil || answer.Error == nil && answer.Stream == "":
		err = jetstream.ErrInvalidJSAck
	case answer.Error != nil:
		err = answer.Error
	}
	if err != nil {
		f.refused(x, err)
		return
	}
	x.ack.Stream, x.ack.Offset, x.ack.Duplicate = answer.Stream, geo.Offset(answer.Sequence), answer.Duplicate
	x.ack.RTT = w.heard.Sub(x.sent)
	f.p.taken(w.at, w.line, x.ack)
	f.finish(x, nil)
}

// handleFailure retries or fails a message that was rejected or whose outcome is unknown.
func (f *flow) refused(x *parcel, err error) {
	err = explainPublish(x.ctx, x.outlet.nc, err, x.ack)
	x.doubt = x.doubt || errors.Is(err, ErrNoAck)
	if refusalOf(err) == refusals.Final || x.ctx.Err() != nil {
		f.finish(x, doubtful(err, x.ack, x.doubt))
		return
	}
	x.err = err
	subject := x.ack.Subject
	behind, busy := f.queues[subject]
	if busy && !x.alone {
		f.queues[subject] = insert(behind, x)
		return
	}
	f.queues[subject], x.alone = behind, true
	go func() {
		x.ack, x.err = f.p.deliver(x.ctx, &x.cfg, x.ack, x.doubt)
		f.tried <- x
	}()
}

// finish queues the callback of x and releases the messages that waited for it, one at a time if they have a key.
func (f *flow) finish(x *parcel, err error) {
	x.err = err
	f.finished <- x
	if !x.alone {
		return
	}
	subject := x.ack.Subject
	next := f.queues[subject]
	delete(f.queues, subject)
	if len(next) > 0 && next[0].cfg.Key != nil {
		next[0].alone = true
		f.queues[subject], next = next[1:], next[:1]
	}
	for _, y := range next {
		f.waiting = insert(f.waiting, y)
	}
}

// expire fails messages whose context has ended, and retries those whose acknowledgement is overdue.
func (f *flow) expire(now time.Time) {
	var late []*parcel
	for _, x := range f.sent {
		if x.ctx.Err() != nil || x.overdue(now) {
			late = append(late, x)
		}
	}
	for _, x := range inOrder(late) {
		f.back(x)
		f.refused(x, nats.ErrTimeout)
	}
	f.giveUp(f.unsent)
}

// expiryError returns the error for a waiting message whose context has ended, and nil otherwise.
func (f *flow) unsent(x *parcel) error {
	switch {
	case x.ctx.Err() == nil:
		return nil
	case x.err != nil: // it was sent before
		return x.err
	case f.opening:
		return notYet(x.ctx, f.p.cfg.URL)
	}
	return fmt.Errorf("a message to %s was still queued: %w", x.ack.Subject, x.ctx.Err())
}

// failWaiting fails each waiting message for which why returns an error, and reports whether there were any.
func (f *flow) giveUp(why func(*parcel) error) bool {
	var all []*parcel
	meant := func(x *parcel) bool {
		err := why(x)
		if err != nil {
			x.err = doubtful(err, x.ack, x.doubt)
			all = append(all, x)
		}
		return err != nil
	}
	f.waiting = slices.DeleteFunc(f.waiting, meant)
	for subject, behind := range f.queues {
		f.queues[subject] = slices.DeleteFunc(behind, meant)
	}
	for _, x := range inOrder(all) {
		f.finish(x, x.err)
	}
	return len(all) > 0
}

// overdue reports whether the acknowledgement of x has timed out: either a much later message was acknowledged, or no
// reply has arrived at all. Age alone is not enough, because on a slow network a message queues after many others.
func (x *parcel) overdue(now time.Time) bool {
	patience := x.cfg.AckTimeout
	return now.Sub(x.sent) > patience && (x.outlet.reached.Sub(x.sent) > patience || now.Sub(x.outlet.heard) > patience)
}
