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

	"geomq/client/internal/ordered"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/sleep"
)

// member processes the batches of one CommitLog sequentially.
type member struct {
	*shift
	consumer jetstream.ConsumerConfig
	from     source
}

func (m *member) run(ctx context.Context) {
	f, err := newFetcher(m.js.Conn(), m.from.stream, m.cfg.Group)
	if err != nil {
		return // the connection is closed, which ends the session
	}
	for ctx.Err() == nil && !m.draining.Load() {
		batch, err := f.fetch(m.most)
		if ctx.Err() != nil { // these were already in flight
			for _, d := range batch {
				err = errors.Join(err, m.breakOff(d))
			}
		} else if len(batch) > 0 {
			err = m.work(batch)
		}
		if err != nil && ctx.Err() == nil {
			m.cfg.Logger.Debug("could not process a message", "group", m.cfg.Group, "log", m.from.stream, "error", err)
			sleep.For(ctx, sessionPause)
		}
	}
}

// work processes a batch and reports the outcome of each message to the broker. It returns the errors of messages that
// failed without RetryAfter or DeadLetter.
func (m *member) work(batch []*delivery) error {
	release := m.keep(batch)
	var mine []*delivery
	for _, d := range batch {
		if m.begin(d) {
			mine = append(mine, d)
		}
	}
	m.once(mine)
	for _, d := range mine {
		close(d.deed.over)
	}
	var done, failed []*delivery
	for _, d := range batch {
		if <-d.deed.over; d.deed.err == nil || isDead(d.deed.err) && m.giveUp(d) {
			done = append(done, d)
		} else {
			failed = append(failed, d)
		}
	}
	release()
	err := m.acknowledge(done)
	for _, d := range failed {
		m.forget(d)
		err = errors.Join(err, m.handBack(d))
	}
	return err
}

// runHandler passes messages to the handler and records the results in their tasks.
func (m *member) once(all []*delivery) {
	var batch []Received
	var deeds []*deed
	for _, d := range all {
		r, err := receive(m.working, m.from, ordered.Message{Content: d, Offset: d.at.offset, Stored: d.meta.Timestamp}, time.Now())
		if d.deed.err = err; err != nil {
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
			continue // acknowledged with the rest of the batch
		}
		done := m.cfg.Hooks.receive(m.working, &r)
		defer func() { done(d.deed.err) }()
		batch, deeds = append(batch, r), append(deeds, d.deed)
	}
	if len(batch) == 0 {
		return
	}
	err := m.do(m.working, slices.Clone(batch)) // the handler may sort or retain it
	_, putOff := delayOf(err)
	for i, d := range deeds {
		switch {
		case err == nil || putOff || len(batch) == 1:
			d.err = err
		case m.working.Err() != nil:
			d.err = m.working.Err()
		default:
			d.err = m.do(m.working, batch[i:i+1:i+1])
		}
	}
}

// matches reports whether a message with this header passes WorkConfig.Filter.
func (w *worker) matches(header nats.Header) bool {
	return w.filter == nil || w.filter.Matches(func(name string) (string, bool) {
		return header.Get(name), len(header[name]) > 0
	})
}

// acknowledge acknowledges messages, even if Work's context has ended. The consumer processes acknowledgements in
// order, so its reply to the last one covers all. If one is lost anyway, its message is redelivered.
func (m *member) acknowledge(done []*delivery) error {
	acking, cancel := context.WithTimeout(context.Background(), ackPatience)
	defer cancel()
	for i, d := range done {
		var answered []nats.AckOpt
		if i == len(done)-1 {
			answered = append(answered, nats.Context(acking))
		}
		if err := d.msg.Ack(answered...); err != nil {
			return fmt.Errorf("processed, but not acknowledged: %w", err)
		}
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
func (m *member) handBack(d *delivery) error {
	if delay, ok := delayOf(d.deed.err); ok {
		// JetStream counts a delay from the end of the ack wait, and then waits for the step of the back-off instead.
		if cfg := m.consumer; len(cfg.BackOff) > 0 {
			delay += cfg.AckWait - cfg.BackOff[min(int(d.meta.NumDelivered), len(cfg.BackOff))-1]
		}
		return d.msg.Respond(fmt.Appendf(nil, `-NAK {"delay": %d}`, delay))
	}
	if m.working.Err() == nil {
		return d.deed.err
	}
	return errors.Join(d.deed.err, m.breakOff(d))
}

// release returns a message for immediate redelivery, and asks the region not to count this delivery, which plain NATS
// would.
func (m *member) breakOff(d *delivery) error {
	if m.consumer.MaxDeliver > 0 {
		_, _ = m.js.Conn().Request(group.BrokenOff(d.at.stream, m.cfg.Group), fmt.Append(nil, d.at.offset), ackPatience)
	}
	return d.msg.Nak()
}

// deadLetter asks the region to dead-letter a message, and reports whether it was stored.
func (m *member) giveUp(d *delivery) bool {
	told := group.GivenUp{Offset: d.at.offset, Deliveries: int(d.meta.NumDelivered), Reason: d.deed.err.Error()}
	told.Reason = told.Why()
	request, _ := json.Marshal(told) // strings and numbers cannot fail
	answer, err := m.js.Conn().Request(group.GiveUp(d.at.stream, m.cfg.Group), request, ackPatience)
	if err == nil && len(answer.Data) > 0 {
		err = errors.New(string(answer.Data))
	}
	if err != nil {
		m.cfg.Logger.Warn("the region did not confirm a dead letter; the message will be redelivered", "group", m.cfg.Group, "log", d.at.stream, "offset", d.at.offset, "error", err)
	}
	return err == nil
}

// keepAlive sends progress acknowledgements for a batch until release is called.
func (m *member) keep(batch []*delivery) (release func()) {
	stop := make(chan struct{})
	var telling sync.WaitGroup
	telling.Go(func() {
		ticker := time.NewTicker(m.patience() / 3)
		defer ticker.Stop()
		for {
			select {
			case <-stop:
				return
			case <-ticker.C:
			}
			for _, d := range batch {
				_ = d.msg.InProgress() // on a lost connection the final acknowledgement fails too
			}
		}
	})
	return func() { close(stop); telling.Wait() }
}

// minAckWait returns the shortest time after which the broker redelivers a message.
func (m *member) patience() time.Duration {
	wait := m.consumer.AckWait
	for _, step := range m.consumer.BackOff {
		wait = min(wait, step)
	}
	return max(wait, 30*time.Millisecond)
}

// begin attaches d to the task for its message, and reports whether the caller created the task and must run it.
func (w *worker) begin(d *delivery) (mine bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if d.deed = w.deeds[d.at]; d.deed != nil {
		return false
	}
	d.deed = &deed{over: make(chan struct{})}
	w.deeds[d.at] = d.deed
	return true
}

// forget removes the task of d, so that a redelivery is processed again.
func (w *worker) forget(d *delivery) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.deeds[d.at] == d.deed {
		delete(w.deeds, d.at)
	}
}
