package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/logstream"
	"geomq/internal/sys"
)

// member processes the batches of one CommitLog sequentially.
type member struct {
	*workSession
	consumer jetstream.ConsumerConfig
	from     source
	slots    chan struct{} // see worker.slots
	prefetch int           // messages to fetch in addition to the next one
}

func (m *member) run(ctx context.Context) {
	f, err := newFetcher(m.js.Conn(), m.from.stream, m.cfg.Group)
	if err != nil {
		return // the connection is closed, which ends the session
	}
	for ctx.Err() == nil && !m.draining.Load() {
		batch, err := m.fetch(f)
		if ctx.Err() != nil { // these were already in flight
			err = errors.Join(err, m.returnUnstarted(batch))
		} else if len(batch) > 0 && m.limit == 1 {
			err = m.workEach(ctx, batch)
		} else if len(batch) > 0 {
			err = m.work(batch)
		}
		if err != nil && ctx.Err() == nil {
			m.cfg.Logger.Debug("could not process a message", "group", m.cfg.Group, "log", m.from.stream, "error", err)
			sys.Sleep(ctx, reconnectDelay)
		}
	}
}

// work processes a batch and reports the outcome of each message to the broker. It returns the errors of messages that
// failed without RetryAfter or DeadLetter.
func (m *member) work(batch []*delivery) error {
	release := m.keepAlive(batch)
	done, failed := m.process(batch)
	release()
	for _, d := range done[:max(len(done)-1, 0)] {
		_ = d.reply("+ACK") // on a lost connection the confirmation fails too
	}
	err := m.confirm(done)
	for _, d := range failed {
		err = errors.Join(err, m.nak(d))
	}
	return err
}

// process runs the handler on a batch, and dead-letters the messages for which it requests that.
func (m *member) process(batch []*delivery) (done, failed []*delivery) {
	var owned []*delivery
	for _, d := range batch {
		if m.begin(d) {
			owned = append(owned, d)
		}
	}
	if len(owned) > 0 {
		m.slots <- struct{}{}
		m.runHandler(owned)
		<-m.slots
	}
	for _, d := range owned {
		close(d.task.done)
	}
	for _, d := range batch {
		<-d.task.done
		switch {
		case d.task.rejected:
			d.markRejected()
			done = append(done, d)
		case d.task.err == nil:
			done = append(done, d)
		case isDeadLetter(d.task.err) && m.deadLetter(d):
			done = append(done, d) // it was stored as a dead letter, so it needs no redelivery
		default:
			failed = append(failed, d)
		}
	}
	return done, failed
}

// runHandler passes messages to the handler and records the results in their tasks.
func (m *member) runHandler(all []*delivery) {
	var batch []Received
	var tasks []*task
	for _, d := range all {
		r, err := receive(m.handlerCtx, m.from, logstream.Message{Content: d, Offset: d.at.offset, Stored: d.meta.Timestamp}, time.Now())
		d.task.err = err
		if err != nil {
			continue
		}
		r.Deliveries = int(d.meta.NumDelivered)
		if original := r.Header.Get(group.SubjectHeader); original != "" && group.IsRetrySubject(m.cfg.Group, r.Subject) {
			_, rest, _ := strings.Cut(r.Subject, ".") // dead-letters.LOG.…
			log, _, _ := strings.Cut(rest, ".")
			r.Subject = original
			r.Key = m.keyRules.keyOf(geo.LogName(log), &r)
		}
		if !m.matches(r.Header) {
			d.task.rejected = true
			continue // acknowledged with the rest of the batch
		}
		done := m.cfg.Hooks.receive(m.handlerCtx, &r)
		defer func() { done(d.task.err) }()
		batch = append(batch, r)
		tasks = append(tasks, d.task)
	}
	if len(batch) == 0 {
		return
	}
	err := m.do(m.handlerCtx, slices.Clone(batch)) // the handler may sort or retain it
	_, delayed := delayOf(err)
	for i, t := range tasks {
		switch {
		case err == nil || delayed || len(batch) == 1:
			t.err = err
		case m.handlerCtx.Err() != nil:
			t.err = m.handlerCtx.Err()
		default:
			t.err = m.do(m.handlerCtx, batch[i:i+1:i+1])
		}
	}
}

// matches reports whether a message with this header passes WorkConfig.Filter.
func (w *worker) matches(header nats.Header) bool {
	return w.filter == nil || w.filter.Matches(func(name string) (string, bool) {
		return header.Get(name), len(header[name]) > 0
	})
}

// confirm acknowledges the last of the messages and waits for the reply, even if Work's context has ended. The consumer
// processes acknowledgements in order, so the reply covers the earlier ones. If one is lost anyway, its message is
// redelivered.
func (m *member) confirm(done []*delivery) error {
	if len(done) == 0 {
		return nil
	}
	if err := done[len(done)-1].msg.AckSync(nats.AckWait(ackRetryTimeout)); err != nil {
		return fmt.Errorf("processed, but not acknowledged: %w", err)
	}
	for _, d := range done {
		if m.draining.Load() {
			time.AfterFunc(failbackMemory, func() { m.forget(d) })
		} else {
			m.forget(d)
		}
	}
	return nil
}

// nak schedules the redelivery of a failed message, unless that is left to the group's backoff.
func (m *member) nak(d *delivery) error {
	d.settle()
	m.forget(d)
	if delay, ok := delayOf(d.task.err); ok {
		// The broker counts a delay from the end of the ack wait, and then waits for the step of the back-off instead.
		if cfg := m.consumer; len(cfg.BackOff) > 0 {
			delay += cfg.AckWait - cfg.BackOff[min(int(d.meta.NumDelivered), len(cfg.BackOff))-1]
		}
		return d.msg.Respond(fmt.Appendf(nil, `-NAK {"delay": %d}`, delay))
	}
	if m.handlerCtx.Err() == nil {
		return d.task.err
	}
	return errors.Join(d.task.err, m.release(d))
}

// returnUnstarted returns messages that the handler has not received, so that their deliveries are not counted.
func (m *member) returnUnstarted(all []*delivery) (err error) {
	for batch := range slices.Chunk(all, group.MaxReturned) {
		var replies []byte
		for _, d := range batch {
			d.settle()
			replies = fmt.Appendln(replies, d.msg.Reply)
		}
		answer, failed := m.js.Conn().Request(group.ReturnSubject(m.from.stream, m.cfg.Group), replies, ackRetryTimeout)
		if failed == nil && len(answer.Data) == 0 {
			continue
		}
		for _, d := range batch { // the region could not take them back
			err = errors.Join(err, m.release(d))
		}
	}
	return err
}

// release returns a message for immediate redelivery. The delivery is counted, but the region exempts it from MaxDeliver.
func (m *member) release(d *delivery) error {
	if m.consumer.MaxDeliver > 0 {
		_, _ = m.js.Conn().Request(group.CancelSubject(d.at.stream, m.cfg.Group), fmt.Append(nil, d.at.offset), ackRetryTimeout)
	}
	return d.reply("-NAK")
}

// deadLetter asks the region to dead-letter a message, and reports whether it was stored.
func (m *member) deadLetter(d *delivery) bool {
	letter := group.DeadLetterRequest{Offset: d.at.offset, Deliveries: int(d.meta.NumDelivered), Reason: d.task.err.Error()}
	letter.Reason = letter.Why()
	request, _ := json.Marshal(letter) // strings and numbers cannot fail
	answer, err := m.js.Conn().Request(group.DeadLetterSubject(d.at.stream, m.cfg.Group), request, ackRetryTimeout)
	if err == nil && len(answer.Data) > 0 {
		err = errors.New(string(answer.Data))
	}
	if err != nil {
		m.cfg.Logger.Warn("the region did not confirm a dead letter; the message will be redelivered", "group", m.cfg.Group, "log", d.at.stream, "offset", d.at.offset, "error", err)
	}
	return err == nil
}

// keepAlive sends progress acknowledgements for a batch until release is called.
func (m *member) keepAlive(batch []*delivery) (release func()) {
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker := time.NewTicker(m.minAckWait() / 3)
		defer ticker.Stop()
		for {
			select {
			case <-stop:
				return
			case <-ticker.C:
			}
			for _, d := range batch {
				d.inProgress()
			}
		}
	})
	return func() { close(stop); wg.Wait() }
}

// minAckWait returns the shortest time after which the broker redelivers a message.
func (m *member) minAckWait() time.Duration {
	wait := m.consumer.AckWait
	for _, step := range m.consumer.BackOff {
		wait = min(wait, step)
	}
	return max(wait, 30*time.Millisecond)
}

// begin attaches d to the task for its message, and reports whether the caller created the task and must run it.
func (w *worker) begin(d *delivery) (owned bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if d.task = w.tasks[d.at]; d.task != nil {
		return false
	}
	d.task = &task{done: make(chan struct{})}
	w.tasks[d.at] = d.task
	return true
}

// forget removes the task of d, so that a redelivery is processed again.
func (w *worker) forget(d *delivery) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tasks[d.at] == d.task {
		delete(w.tasks, d.at)
	}
}
