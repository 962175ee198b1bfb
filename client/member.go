package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client/internal/ordered"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/sleep"
)

// member works on one batch of a CommitLog after the other.
type member struct {
	*shift
	consumer jetstream.Consumer
	from     source
}

// delivery is an entry that a member was given.
type delivery struct {
	jetstream.Msg
	meta *jetstream.MsgMetadata
	at   spot
	deed *deed
}

func (m *member) run(ctx context.Context) {
	for ctx.Err() == nil {
		batch, err := m.fetch(ctx)
		if len(batch) > 0 {
			err = m.work(batch)
		}
		if err != nil && !errors.Is(err, nats.ErrTimeout) && !errors.Is(err, context.DeadlineExceeded) { // else there was none
			m.cfg.Logger.Debug("an entry is not done", "group", m.cfg.Group, "log", m.from.stream, "error", err)
			sleep.For(ctx, sessionPause)
		}
	}
}

// fetch waits for an entry, and takes those along that wait behind it.
func (m *member) fetch(ctx context.Context) (batch []*delivery, err error) {
	add := func(msg jetstream.Msg) error {
		meta, err := msg.Metadata()
		if err == nil {
			batch = append(batch, &delivery{Msg: msg, meta: meta, at: spot{m.from.stream, geo.Offset(meta.Sequence.Stream)}})
		}
		return err
	}
	asking, cancel := context.WithTimeout(ctx, waitForWork)
	defer cancel()
	first, err := m.consumer.Next(jetstream.FetchContext(asking))
	if err == nil {
		err = add(first)
	}
	if err != nil || m.most <= 1 {
		return batch, err
	}
	more, err := m.consumer.FetchNoWait(min(m.most, group.MostAckPending) - 1)
	if err != nil {
		return batch, err
	}
	for msg := range more.Messages() {
		err = errors.Join(err, add(msg))
	}
	return batch, err
}

// work has a batch worked on, and tells the broker what has become of each entry. The error is that of one for which the
// program had no verdict.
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

// once hands entries to the program, and notes in their deeds how that ended.
func (m *member) once(all []*delivery) {
	var batch []Received
	var deeds []*deed
	for _, d := range all {
		r, err := receive(m.working, m.from, ordered.Message{Msg: d.Msg, Offset: d.at.offset, Stored: d.meta.Timestamp}, time.Now())
		if d.deed.err = err; err != nil {
			continue
		}
		r.Deliveries = int(d.meta.NumDelivered)
		done := m.cfg.Hooks.receive(m.working, &r)
		defer func() { done(d.deed.err) }()
		batch, deeds = append(batch, r), append(deeds, d.deed)
	}
	if len(batch) == 0 {
		return
	}
	err := m.do(m.working, slices.Clone(batch)) // which the program may sort, or keep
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

// acknowledge does so even if Work has ended meanwhile. The consumer hears acknowledgements in their order, so that its answer
// to the last one is for all.
func (m *member) acknowledge(done []*delivery) error {
	acking, cancel := context.WithTimeout(context.WithoutCancel(m.working), ackPatience)
	defer cancel()
	for i, d := range done {
		ack := d.Ack
		if i == len(done)-1 {
			ack = func() error { return d.DoubleAck(acking) }
		}
		if err := ack(); err != nil {
			return fmt.Errorf("done, but not acknowledged: %w", err)
		}
	}
	for _, d := range done {
		m.forget(d)
	}
	return nil
}

// handBack says when an entry that has failed is to come again, unless that is left to the group.
func (m *member) handBack(d *delivery) error {
	if delay, ok := delayOf(d.deed.err); ok {
		// JetStream counts a delay from the end of the ack wait, and then waits for the step of the back-off instead.
		if cfg := m.consumer.CachedInfo().Config; len(cfg.BackOff) > 0 {
			delay += cfg.AckWait - cfg.BackOff[min(int(d.meta.NumDelivered), len(cfg.BackOff))-1]
		}
		return m.js.Conn().Publish(d.Reply(), fmt.Appendf(nil, `-NAK {"delay": %d}`, delay))
	}
	if m.working.Err() == nil {
		return d.deed.err
	}
	if m.consumer.CachedInfo().Config.MaxDeliver > 0 { // plain NATS counts the delivery that is broken off
		_, _ = m.js.Conn().Request(group.BrokenOff(d.at.stream, m.cfg.Group), fmt.Append(nil, d.at.offset), ackPatience)
	}
	return errors.Join(d.deed.err, d.Nak()) // somebody else may have it at once
}

// giveUp has the region make a dead letter of an entry, and tells whether that is stored.
func (m *member) giveUp(d *delivery) bool {
	told := group.GivenUp{Offset: d.at.offset, Deliveries: int(d.meta.NumDelivered), Reason: d.deed.err.Error()}
	told.Reason = told.Why()
	request, _ := json.Marshal(told) // text and numbers: can't fail
	answer, err := m.js.Conn().Request(group.GiveUp(d.at.stream, m.cfg.Group), request, ackPatience)
	if err == nil && len(answer.Data) > 0 {
		err = errors.New(string(answer.Data))
	}
	if err != nil {
		m.cfg.Logger.Warn("an entry did not become a dead letter, and comes again", "group", m.cfg.Group, "log", d.at.stream, "offset", d.at.offset, "error", err)
	}
	return err == nil
}

// keep tells the broker that entries are being worked on, until release is called.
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
				_ = d.InProgress() // fails on a connection that is gone, and so does the acknowledgement
			}
		}
	})
	return func() { close(stop); telling.Wait() }
}

// patience is how long the broker waits for a word on an entry.
func (m *member) patience() time.Duration {
	cfg := m.consumer.CachedInfo().Config
	wait := cfg.AckWait
	for _, step := range cfg.BackOff {
		wait = min(wait, step)
	}
	return max(wait, 30*time.Millisecond)
}

// begin gives d the work on its entry, which is the caller's if nobody has begun it.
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

// forget has the entry worked on again if it comes again.
func (w *worker) forget(d *delivery) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.deeds[d.at] == d.deed {
		delete(w.deeds, d.at)
	}
}
