package cursors

import (
	"bytes"
	"context"
	"encoding/binary"
	"sync"
	"time"

	"geomq/broker/consume/cursors/machine"
	"geomq/broker/consume/cursors/statelog"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// A batch that nothing waits for is written at most this often: for a replicated part, and for a part with one copy.
	replicatedInterval = 10 * time.Millisecond
	singleInterval     = 100 * time.Millisecond
	// maxHeldBytes limits the deliveries that wait for one batch.
	maxHeldBytes = 4 << 20
	// stallTimeout is the duration of a write after which no more messages are leased, because their requests may end first.
	stallTimeout = 100 * time.Millisecond
)

// output is a message for a member.
type output struct {
	inbox, subject, reply string
	header, body          []byte

	// These are set for a delivery.
	consumer   *consumer
	offset     geo.Offset
	deliveries uint64
}

// batch collects what depends on one write.
type batch struct {
	outputs  []output
	buffer   []byte // backs the headers and bodies of outputs
	acks     []input
	leasedAt time.Time // of the first delivery in outputs, or zero
	// urgent is set if a member or an operation waits for the write.
	urgent bool
	// done is closed once the batch is committed. It is nil unless an operation waits.
	done chan struct{}
}

var batchPool = sync.Pool{New: func() any { return new(batch) }}

// committer stores the changes of a part's cursors. On a replicated part, it holds deliveries and confirmations back until
// they are stored. Except for run, its methods require the part's lock.
type committer struct {
	part    *part
	log     *statelog.Log // used by run only
	records *records
	// identity begins each snapshot. It distinguishes the stream from an earlier one of the same name.
	identity []byte
	wake     sys.Signal

	sender     *embedded.Sender
	replicated bool

	changed   []*consumer
	removals  []byte
	next      *batch
	writing   *batch    // nil unless a write is in flight, or has failed
	began     time.Time // of the last write
	timed     bool      // run has set its timer for the next batch
	throttled []*consumer
	finishing bool
}

// openCommitter takes over the state log of a part, and returns the cursors in it.
func openCommitter(p *part) (*committer, map[string]*machine.Cursor, error) {
	s := p.service
	ctx, cancel := context.WithTimeout(p.ctx, jsapi.Timeout)
	defer cancel()
	info, err := s.api.StoredInfo(ctx, p.name)
	if err != nil {
		return nil, nil, err
	}
	c := &committer{part: p, records: s.state.of(p.id), wake: sys.NewSignal(), next: new(batch)}
	c.identity = binary.BigEndian.AppendUint64(nil, uint64(info.Created.UnixNano()))
	if c.sender, err = p.sender(); err != nil {
		return nil, nil, err
	}
	c.refresh()
	task := p.task("store the cursors of consumer groups")
	var batches [][]byte
	c.log, batches, err = statelog.Open(ctx, statelog.Config{
		Stream: c.records, MaxRecord: min(s.cfg.MaxPayload-headerReserve, maxRecord), Exclusive: !s.clustered(),
		Report: func(err error) { task.Report(p.ctx, err) },
	})
	if err != nil {
		return nil, nil, err
	}
	return c, c.decode(batches), nil
}

func (c *committer) decode(batches [][]byte) map[string]*machine.Cursor {
	if len(batches) == 0 || !bytes.HasPrefix(batches[0], c.identity) {
		return nil
	}
	batches[0] = batches[0][len(c.identity):]
	cursors := map[string]*machine.Cursor{}
	for _, data := range batches {
		if err := machine.Apply(cursors, data); err != nil {
			c.part.service.cfg.Log.Error("consumer groups continue at their last known positions, and their delivery counts restart",
				"log", c.part.name, "error", err)
			return nil
		}
	}
	return cursors
}

// refresh follows changes of the stream's copies, and of the broker's Sender.
func (c *committer) refresh() {
	raft, _ := c.part.stream.Raft() // newPart has checked the server's layout
	c.replicated = raft != nil
	if sender, err := c.part.sender(); err == nil {
		c.sender = sender
	}
}

// holds reports whether outputs must wait. If the part has just lost its other copies, they must not overtake earlier ones.
func (c *committer) holds() bool {
	return c.replicated || len(c.next.outputs) > 0 || (c.writing != nil && len(c.writing.outputs) > 0)
}

// send sends a message once the changes before it are stored. It copies the message.
func (c *committer) send(o output) {
	if !c.holds() {
		c.sender.Send(o.inbox, o.subject, o.reply, o.header, o.body)
		return
	}
	b := c.next
	o.header = b.keep(o.header)
	o.body = b.keep(o.body)
	b.outputs = append(b.outputs, o)
	b.urgent = true
}

// deliver is send for a message that was leased at that time.
func (c *committer) deliver(now time.Time, o output) {
	if c.holds() && c.next.leasedAt.IsZero() {
		c.next.leasedAt = now
	}
	c.send(o)
}

// leaseClock returns the time by which leases expire. It does not advance while a delivery is held back, because a message could
// otherwise use up its deliveries during an election, without ever being sent.
func (c *committer) leaseClock(now time.Time) time.Time {
	if c.writing != nil {
		now = earlier(now, c.writing.leasedAt)
	}
	return earlier(now, c.next.leasedAt)
}

func (b *batch) keep(data []byte) []byte {
	if len(data) == 0 {
		return nil
	}
	b.buffer = append(b.buffer, data...)
	return b.buffer[len(b.buffer)-len(data):]
}

// sendStatus sends a status, which needs no write. If ordered is set, it follows the messages that are held back.
func (c *committer) sendStatus(inbox, status string, ordered bool) {
	o := output{inbox: inbox, header: statusHeader(status)}
	switch {
	case ordered && len(c.next.outputs) > 0:
		c.next.outputs = append(c.next.outputs, o)
	case ordered && c.writing != nil && len(c.writing.outputs) > 0:
		c.writing.outputs = append(c.writing.outputs, o)
	default:
		c.sender.Send(o.inbox, "", "", o.header, nil)
	}
}

// admits reports whether a consumer may lease another message. If not, it is scheduled after the next write.
func (c *committer) admits(consumer *consumer, now time.Time) bool {
	stalled := c.replicated && c.writing != nil && now.Sub(c.began) > stallTimeout
	if !stalled && len(c.next.buffer) < maxHeldBytes {
		return true
	}
	if !consumer.throttled {
		consumer.throttled = true
		c.throttled = append(c.throttled, consumer)
	}
	return false
}

// noteAck keeps an acknowledgement until it is stored, for the case that another broker takes over first.
func (c *committer) noteAck(in *input) {
	if c.replicated && len(c.next.acks) < maxQueued {
		c.next.acks = append(c.next.acks, *in)
	}
}

func (c *committer) noteChange(consumer *consumer) {
	if !consumer.unsaved {
		consumer.unsaved = true
		c.changed = append(c.changed, consumer)
	}
}

func (c *committer) noteRemoval(name string) { c.removals = machine.AppendRemoval(c.removals, name) }

// committed returns a channel that is closed once all changes so far are stored.
func (c *committer) committed() <-chan struct{} {
	c.next.urgent = true
	if c.next.done == nil {
		c.next.done = make(chan struct{})
	}
	return c.next.done
}

func (c *committer) pending() bool {
	return c.next.urgent || len(c.changed) > 0 || len(c.removals) > 0 || len(c.next.acks) > 0
}

// notify wakes run if it has to write or to set its timer.
func (c *committer) notify() {
	if c.writing == nil && c.pending() && (c.next.urgent || !c.timed) {
		c.wake.Notify()
	}
}

// finish makes run return after it has written the remaining changes.
func (c *committer) finish() {
	c.finishing = true
	c.wake.Notify()
}

// run writes batches until finish is called, the part is fenced, or ctx is cancelled.
func (c *committer) run(ctx context.Context) error {
	timer := time.NewTimer(0)
	defer timer.Stop()
	var trimming sync.WaitGroup
	defer trimming.Wait()
	for {
		var data []byte
		var due, finished bool
		isSnapshot := c.log.NeedsSnapshot()
		c.part.locked(func() {
			c.release()
			finished = c.finishing && !c.pending()
			due = c.isDue(timer)
			if due {
				data = c.collect(isSnapshot)
			}
		})
		switch {
		case finished:
			return nil
		case !due:
			select {
			case <-c.wake:
			case <-timer.C:
			}
			continue
		}
		if err := c.log.Write(ctx, data, isSnapshot); err != nil {
			return err
		}
		if isSnapshot {
			before := c.log.Obsolete()
			trimming.Go(func() { _ = c.records.Trim(c.part.ctx, before) }) // otherwise the next snapshot trims them
		}
	}
}

// isDue reports whether the next batch must be written now. If it is due later, it sets the timer.
func (c *committer) isDue(timer *time.Timer) bool {
	interval := singleInterval
	if c.replicated {
		interval = replicatedInterval
	}
	wait := interval - time.Since(c.began)
	c.timed = c.pending() && wait > 0 && !c.next.urgent && !c.finishing
	if c.timed {
		timer.Reset(wait)
	}
	return c.pending() && !c.timed
}

// collect encodes the next batch.
func (c *committer) collect(isSnapshot bool) (data []byte) {
	data = c.removals
	if isSnapshot {
		data = bytes.Clone(c.identity)
		for name, consumer := range c.part.consumers {
			if consumer.cursor != nil {
				data = consumer.cursor.AppendState(data, name)
			}
		}
	}
	for _, consumer := range c.changed {
		consumer.unsaved = false
		if c.part.consumers[consumer.name] == consumer {
			data = consumer.cursor.AppendChanges(data, consumer.name)
		}
	}
	c.changed = nil
	c.removals = nil
	c.writing = c.next
	c.next = batchPool.Get().(*batch)
	c.began = time.Now()
	return data
}

// release sends the outputs of the batch that has just been written, if there is one.
func (c *committer) release() {
	b := c.writing
	if b == nil {
		return
	}
	c.writing = nil
	now := time.Now()
	late := now.Sub(b.leasedAt) > stallTimeout
	inbox, subscribed := "", false
	for i := range b.outputs {
		o := &b.outputs[i]
		if o.consumer != nil && o.inbox != inbox {
			inbox = o.inbox
			subscribed = c.sender.HasInterest(inbox)
		}
		if o.consumer != nil && !subscribed { // the member has left during the write
			o.consumer.cursor.Return(o.offset, o.deliveries)
			o.consumer.schedule()
			continue
		}
		if o.consumer != nil && late {
			o.consumer.cursor.Extend(o.offset, now.UnixNano())
			o.consumer.schedule()
		}
		c.sender.Send(o.inbox, o.subject, o.reply, o.header, o.body)
	}
	if b.done != nil {
		close(b.done)
	}
	clear(b.outputs)
	clear(b.acks)
	*b = batch{outputs: b.outputs[:0], buffer: b.buffer[:0], acks: b.acks[:0]}
	batchPool.Put(b)

	for _, consumer := range c.throttled {
		consumer.throttled = false
		consumer.schedule()
	}
	c.throttled = nil
	if len(c.part.runnable) > 0 {
		c.part.intake.wake.Notify()
	}
}

// uncommitted returns the requests whose results were neither stored nor sent. run must have returned.
func (c *committer) uncommitted() (inputs []input) {
	seen := map[string]bool{}
	for _, b := range []*batch{c.writing, c.next} {
		if b == nil {
			continue
		}
		inputs = append(inputs, b.acks...)
		for _, o := range b.outputs {
			if o.consumer != nil && !seen[o.inbox] {
				seen[o.inbox] = true
				inputs = append(inputs, input{consumer: o.consumer.name, reply: o.inbox})
			}
		}
	}
	return inputs
}
