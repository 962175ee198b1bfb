package cursors

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"time"

	"geomq/broker/consume/cursors/machine"
	"geomq/broker/consume/demand"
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
	// A snapshot is due when the batches since the last one are as large, and have at least minChanges bytes. Each counts
	// batchOverhead bytes more.
	minChanges    = 256 << 10
	batchOverhead = 64
)

// output is a message for a client, or a reply to a relay.
type output struct {
	inbox, subject, reply string
	header, body          []byte
	fetched               *fetchReply // replaces the fields above

	// consumer is set if the output has leased messages. offset and deliveries describe the one for a client.
	consumer   *consumer
	offset     geo.Offset
	deliveries uint64
}

// batch collects what depends on one write.
type batch struct {
	outputs  []output
	buffer   []byte // backs the headers and bodies of outputs
	bytes    int    // of outputs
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
	part    *leader
	storage Storage
	task    sys.Task
	// untilSnapshot is the number of bytes that may be written before the next snapshot. Only run uses it.
	untilSnapshot int
	// identity begins each snapshot. It distinguishes the part from an earlier one of the same name.
	identity []byte
	wake     sys.Signal

	sender     Sender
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

// openCommitter takes over the stored cursors of a part, and returns them.
func openCommitter(p *leader) (*committer, map[string]*machine.Cursor, error) {
	ctx, cancel := context.WithTimeout(p.ctx, jsapi.Timeout)
	defer cancel()
	created, err := p.cfg.Host.Created(ctx, p.id)
	if err != nil {
		return nil, nil, err
	}
	c := &committer{part: p, storage: p.cfg.Host.Storage(p.id), wake: sys.NewSignal(), next: new(batch)}
	c.task = p.task("store the cursors of consumers")
	c.identity = identityOf(created)
	if c.sender, err = p.cfg.Host.Sender(); err != nil {
		return nil, nil, err
	}
	c.refresh()
	batches, err := c.storage.Load(ctx)
	if err != nil {
		return nil, nil, err
	}
	stored, err := DecodeStored(created, batches)
	if err != nil {
		p.cfg.Log.Error("consumer groups continue at their last known positions, and clients must create their own consumers on this log again",
			"log", p.name, "error", err)
	}
	return c, stored, nil
}

// refresh follows changes of the part's copies, and of the broker's Sender.
func (c *committer) refresh() {
	c.replicated = c.part.cfg.Host.Replicated(c.part.id)
	if sender, err := c.part.cfg.Host.Sender(); err == nil {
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
		c.emit(&o)
		return
	}
	b := c.next
	o.header = b.keep(o.header)
	o.body = b.keep(o.body)
	b.bytes += len(o.header) + len(o.body)
	if o.fetched != nil {
		b.bytes += len(o.fetched.Data)
	}
	b.outputs = append(b.outputs, o)
	b.urgent = true
}

// emit sends a message now.
func (c *committer) emit(o *output) {
	if o.fetched != nil {
		c.part.reply(o.fetched)
		return
	}
	c.sender.Send(o.inbox, o.subject, o.reply, o.header, o.body)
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
		now = demand.Earlier(now, c.writing.leasedAt)
	}
	return demand.Earlier(now, c.next.leasedAt)
}

func (b *batch) keep(data []byte) []byte {
	if len(data) == 0 {
		return nil
	}
	b.buffer = append(b.buffer, data...)
	return b.buffer[len(b.buffer)-len(data):]
}

// sendStatus sends a status, which needs no write. If ordered is set, it follows the messages that are held back.
func (c *committer) sendStatus(inbox string, header []byte, ordered bool) {
	o := output{inbox: inbox, header: header}
	switch {
	case ordered && len(c.next.outputs) > 0:
		c.next.outputs = append(c.next.outputs, o)
	case ordered && c.writing != nil && len(c.writing.outputs) > 0:
		c.writing.outputs = append(c.writing.outputs, o)
	default:
		c.emit(&o)
	}
}

// admits reports whether a consumer may lease another message. If not, it is scheduled after the next write.
func (c *committer) admits(consumer *consumer, now time.Time) bool {
	stalled := c.replicated && c.writing != nil && now.Sub(c.began) > stallTimeout
	if !consumer.awaitsCommits() || (!stalled && c.next.bytes < maxHeldBytes) {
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
	for {
		var data []byte
		var due, finished bool
		isSnapshot := c.untilSnapshot <= 0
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
		if err := c.write(ctx, data, isSnapshot); err != nil {
			return err
		}
	}
}

// write repeats a batch until it is committed, the part is fenced, or ctx is cancelled.
func (c *committer) write(ctx context.Context, data []byte, isSnapshot bool) error {
	c.untilSnapshot -= len(data) + batchOverhead
	if isSnapshot {
		c.untilSnapshot = max(len(data), minChanges)
	}
	backoff := sys.Backoff{Min: 2 * time.Millisecond, Max: 200 * time.Millisecond}
	for {
		err := c.storage.Write(ctx, data, isSnapshot)
		if errors.Is(err, jsapi.ErrFenced) {
			return err
		}
		c.task.Report(c.part.ctx, err)
		if err == nil {
			return nil
		}
		if !sys.Sleep(ctx, backoff.Next()) {
			return context.Cause(ctx)
		}
	}
}

// snapshot encodes all stored cursors.
func (c *committer) snapshot() []byte {
	data := bytes.Clone(c.identity)
	for name, consumer := range c.part.consumers {
		if consumer.stored {
			data = consumer.cursor.AppendState(data, name)
			consumer.written = true
		}
	}
	return data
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
		data = c.snapshot()
	}
	for _, consumer := range c.changed {
		consumer.unsaved = false
		switch {
		case c.part.consumers[consumer.name] != consumer:
		case consumer.written:
			data = consumer.cursor.AppendChanges(data, consumer.name)
		default: // a cursor that was handed over in memory reports only its later changes
			data = consumer.cursor.AppendState(data, consumer.name)
			consumer.written = true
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
		toClient := o.consumer != nil && o.fetched == nil
		if toClient && o.inbox != inbox {
			inbox = o.inbox
			subscribed = c.sender.HasInterest(inbox)
		}
		if toClient && !subscribed { // the member has left during the write
			o.consumer.cursor.Return(o.offset, o.deliveries)
			o.consumer.schedule()
			continue
		}
		if o.consumer != nil && late {
			o.extendLeases(now)
		}
		c.emit(o)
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

// extendLeases restarts the ack wait of the messages in an output.
func (o *output) extendLeases(now time.Time) {
	o.consumer.schedule()
	if o.fetched == nil {
		o.consumer.cursor.Extend(o.offset, now.UnixNano())
		return
	}
	for m := range o.fetched.Messages() {
		o.consumer.cursor.Extend(geo.Offset(m.Stream), now.UnixNano())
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
			if o.consumer != nil && o.fetched == nil && !o.consumer.isPush() && !seen[o.inbox] {
				seen[o.inbox] = true
				inputs = append(inputs, input{kind: pullInput, consumer: o.consumer.name, reply: o.inbox})
			}
		}
	}
	return inputs
}
