package rocketmq

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
	"geomq/internal/sys/membudget"
)

const (
	// A member's pull requests are limited to fetchBytes, and expire after fetchWait.
	fetchBytes, fetchWait = 4 << 20, 5 * time.Second
	// They ask for as many messages as clients take in burstTime, within these bounds.
	minFetchBatch, maxFetchBatch = 256, maxPullMessages
	// demandTimeout is how long a member keeps messages after its clients have stopped asking for any.
	demandTimeout = 5 * time.Second
)

// memberKey identifies a durable consumer of a log's stream name, which is a consumer group.
type memberKey struct{ stream, group string }

// member is the listener's membership of a consumer group. It fetches only while clients ask for messages, so geomq
// assigns the group's work to regions that have applications.
type member struct {
	session *session
	key     memberKey
	users   int // guarded by session.mu
	stop    context.CancelFunc
	memory  *membudget.Receiver
	// fetchNow and verifyNow wake the goroutines of fetch and verify.
	fetchNow, verifyNow sys.Signal

	loading sync.Mutex // serializes configure

	mu       sync.Mutex
	settings *groupSettings // nil until they are loaded, and after a fetch has failed
	ackWait  time.Duration
	ordered  bool
	parts    map[string]*part // by stream
	// broker accepts batches of acknowledgements. It is empty until a pack has arrived.
	broker  string
	scratch []byte // reused by lists
	// ready and readyBytes count the messages that no client has taken.
	ready, readyBytes int
	fetched           int64         // the bytes of all deliveries
	arrived           chan struct{} // closed when more messages can be taken
	waiting           int           // clients that wait for arrived
	askedAt           time.Time
	taken             recentCount // messages that clients have taken in about burstTime
}

// part is the member's state on one CommitLog.
type part struct {
	stream, consumer string
	log              geo.LogName
	queue            int
	leases           map[uint64]*lease // by offset
	ready            []*lease          // the leases that no client has taken, by ascending offset

	// In an ordered group, messages may be taken only while the member has all that are unacknowledged. Another listener, or
	// an earlier run of this one, may have some. exclusive is set once the broker has confirmed that none has, and stays set
	// while the deliveries have consecutive sequences and none is released.
	exclusive bool
	sequence  uint64
	ownership
}

// lease is a message that the group has delivered to the member, until it is acknowledged or released.
type lease struct {
	part       *part
	offset     uint64
	deliveries int
	failures   int    // how often clients have sent it back
	id         string // its RocketMQ ID; set by the lane's consumer

	// These fields are guarded by member.mu.
	message           *stored // nil once it is taken
	reply             string
	received, renewed time.Time
}

func startMember(s *session, key memberKey) *member {
	ctx, cancel := context.WithCancel(context.Background())
	m := &member{
		session: s, key: key, stop: cancel, parts: map[string]*part{}, ackWait: ackWait,
		fetchNow: sys.NewSignal(), verifyNow: sys.NewSignal(), arrived: make(chan struct{}),
	}
	if budget := s.server.cfg.Memory; budget != nil {
		m.memory = budget.ReadAhead.NewReceiver(m.backlog)
	}
	s.server.tasks.Go(func() { m.fetch(ctx) })
	s.server.tasks.Go(func() { m.verify(ctx) })
	s.server.tasks.Go(func() {
		for sys.Tick(ctx, 250*time.Millisecond) {
			m.maintain(time.Now(), false)
		}
	})
	return m
}

// fetch pulls messages until ctx is cancelled, and then releases those that nobody has taken.
func (m *member) fetch(ctx context.Context) {
	defer func() { m.maintain(time.Now(), true) }()
	for ctx.Err() == nil && m.session.server.stage.Load() < finishing {
		m.mu.Lock()
		batch := m.readAhead(time.Now())
		// In an ordered group, the messages of a blocked queue must not keep those of the others away.
		wanted := (m.waiting > 0 || time.Since(m.askedAt) < time.Second) && m.readyBytes < fetchBytes && (m.ordered || m.ready < batch)
		m.mu.Unlock()
		if !wanted {
			select {
			case <-m.fetchNow:
			case <-ctx.Done():
			}
			continue
		}
		err := m.fetchOnce(ctx, batch)
		m.mu.Lock()
		m.notify()
		if err != nil {
			m.settings = nil // the next client's pull finds out whether the group still exists
		}
		m.mu.Unlock()
		if err != nil {
			sys.Sleep(ctx, 250*time.Millisecond)
		}
	}
}

// readAhead returns the size of the next pull request. Members elsewhere cannot get these messages, so it is large only while the
// clients take them at once. The caller must hold m.mu.
func (m *member) readAhead(now time.Time) int {
	return min(max(int(m.taken.at(now, burstTime)), minFetchBatch), maxFetchBatch)
}

// fetchOnce makes one pull request. A shutdown cancels it, so that other members get the group's messages.
func (m *member) fetchOnce(ctx context.Context, batch int) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.session.server.heldPulls(), cancel)()
	request := pullRequest{Batch: batch, MaxBytes: fetchBytes, Expires: fetchWait, Packed: true, memory: m.memory}
	return m.session.pull(ctx, m.key.stream, m.key.group, request, m.receive)
}

// notify wakes the waiting clients. The caller must hold m.mu.
func (m *member) notify() {
	close(m.arrived)
	m.arrived = make(chan struct{})
}

// partOf returns the part of a delivery, and creates it if necessary. The caller must hold m.mu.
func (m *member) partOf(d *delivery) *part {
	p := m.parts[d.stream]
	if p == nil {
		id, _ := geo.ParseCommitLog(d.stream) // a log's stream name has no other parts
		p = &part{stream: d.stream, consumer: d.consumer, log: id.Log, queue: max(int(id.Queue), 0), leases: map[uint64]*lease{}}
		m.parts[d.stream] = p
	}
	return p
}

func (m *member) receive(d *delivery, more bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.broker = cmp.Or(d.broker, m.broker)
	m.fetched += int64(d.size())
	p := m.partOf(d)
	p.exclusive = p.exclusive && d.sequence == p.sequence+1
	p.sequence = d.sequence
	now := time.Now()
	if known := p.leases[d.offset]; known != nil { // a renewal was late
		known.reply, known.renewed = d.reply, now
	} else {
		l := &lease{part: p, offset: d.offset, deliveries: d.count, message: &d.stored, reply: d.reply, received: now, renewed: now}
		l.failures = m.session.server.failures.before(l)
		p.leases[l.offset] = l
		// A message that was released or sent back must not wait behind the backlog.
		i := len(p.ready)
		if i > 0 && l.offset < p.ready[i-1].offset {
			i, _ = slices.BinarySearchFunc(p.ready, l, func(a, b *lease) int { return cmp.Compare(a.offset, b.offset) })
		}
		p.ready = slices.Insert(p.ready, i, l)
		m.ready, m.readyBytes = m.ready+1, m.readyBytes+l.message.size()
	}
	if m.ordered && !p.exclusive {
		m.verifyNow.Notify()
	}
	if !more {
		m.notify()
	}
}

// taken is a lease and its message.
type taken struct {
	*lease
	stored *stored
}

// take returns up to limit messages for a lane that serves one of a topic's queues. If there are none, or its connection
// has no memory, it returns a channel for wait.
func (m *member) take(t taker, memory *membudget.Receiver, queue, queues, limit int) (messages []taken, arrived <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.askedAt = time.Now()
	m.fetchNow.Notify()
	m.memory.AddDestination(memory)
	maxBytes := min(maxPullBytes, memory.Window())
	reserved := min(m.readyBytes, maxPullBytes)
	if m.ready > 0 && !memory.Reserve(reserved, m) {
		return nil, m.arrived
	}
	defer memory.Release(reserved)
	size := 0
	for _, p := range m.parts { // in random order, so that no part starves
		if m.ordered && (!p.exclusive || p.queue%queues != queue%queues || !p.claim(t, m.parts)) {
			continue
		}
		for len(p.ready) > 0 && len(messages) < limit && size < maxBytes {
			l := p.ready[0]
			messages = append(messages, taken{l, l.message})
			p.ownership = ownership{owner: t}
			size += m.dequeue(p)
		}
	}
	m.taken.add(len(messages), m.askedAt, burstTime)
	return messages, m.arrived
}

// dequeue removes the first of a part's ready messages, and returns its size. The caller must hold m.mu.
func (m *member) dequeue(p *part) int {
	size := p.ready[0].message.size()
	p.ready[0].message = nil
	p.ready[0] = nil
	p.ready = p.ready[1:]
	m.ready--
	m.readyBytes -= size
	return size
}

// wait blocks until arrived is closed or ctx ends.
func (m *member) wait(ctx context.Context, arrived <-chan struct{}) {
	m.mu.Lock()
	m.waiting++
	m.mu.Unlock()
	select {
	case <-arrived:
	case <-ctx.Done():
	}
	m.mu.Lock()
	m.waiting, m.askedAt = m.waiting-1, time.Now()
	m.mu.Unlock()
}

// Replies to a delivery. Without one, the message is redelivered after the ack wait.
const (
	replyAck   = "+ACK"
	replyRenew = "+WPI"
	noReply    = ""
	// replyRelease is not sent. It stands for returning the message, which unlike a NAK does not count as a retry.
	replyRelease = "release"
)

func replyRetry(delay time.Duration) string { return fmt.Sprintf(`-NAK {"delay":%d}`, delay) }

// settle ends leases that were taken, with a reply.
func (m *member) settle(reply string, leases ...*lease) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.end(reply, leases)
}

// reject acknowledges messages to which the client does not subscribe.
func (m *member) reject(leases []*lease) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, l := range leases {
		l.reply = dedupe.UnprocessedAck(l.reply)
	}
	m.end(replyAck, leases)
}

// end ends leases with a reply. If that is lost, the messages are redelivered after the ack wait. The caller must hold m.mu.
func (m *member) end(reply string, leases []*lease) {
	listed := map[*part][]string{}
	batched := reply == replyAck && m.broker != "" && len(leases) > 1
	for _, l := range leases {
		if l.part.leases[l.offset] != l {
			continue
		}
		m.remove(l, reply == replyAck)
		if batched || reply == replyRelease {
			listed[l.part] = append(listed[l.part], l.reply)
		} else if reply != noReply {
			_ = m.session.nc.Publish(l.reply, []byte(reply))
		}
	}
	for p, replies := range listed {
		for list := range m.lists(replies) {
			if batched {
				m.session.acknowledge(p, m.broker, list)
			} else {
				_ = m.session.nc.Publish(group.ReturnSubject(p.stream, p.consumer), list)
			}
		}
	}
}

// lists yields reply subjects, one on each line, in as few payloads as possible. Each is valid until the next. The broker serves
// requests to return messages concurrently, so only those of a single request are redelivered in order.
func (m *member) lists(all []string) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		perMessage := max(int(m.session.nc.MaxPayload()>>10), group.MaxReturned) // a reply subject has less than 1 KiB
		for replies := range slices.Chunk(all, perMessage) {
			m.scratch = m.scratch[:0]
			for _, reply := range replies {
				m.scratch = append(m.scratch, reply...)
				m.scratch = append(m.scratch, '\n')
			}
			if !yield(m.scratch) {
				return
			}
		}
	}
}

// remove requires m.mu.
func (m *member) remove(l *lease, acknowledged bool) {
	p := l.part
	delete(p.leases, l.offset)
	if acknowledged {
		m.session.server.failures.forget(l)
	} else {
		p.exclusive = false
		m.verifyNow.Notify()
	}
	if len(p.leases) == len(p.ready) {
		p.free(time.Now())
		if m.ordered && len(p.ready) > 0 {
			m.notify()
		}
	}
}

// deadLetter stores a message in the dead-letter log. The caller then acknowledges it.
func (m *member) deadLetter(ctx context.Context, l *lease) error {
	letter := deadLetter{Stream: l.part.stream, Consumer: l.part.consumer, Offset: geo.Offset(l.offset), Deliveries: l.deliveries}
	return m.session.storeDeadLetter(ctx, letter)
}

// maintain renews leases, and releases the messages that clients cannot be expected to take.
func (m *member) maintain(now time.Time, stopping bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	server := m.session.server
	contentionTimeout := 2*m.ackWait + rand.N(m.ackWait)
	if !server.isRouted() {
		contentionTimeout = unroutedWait
	}
	noDemand := m.waiting == 0 && now.Sub(m.askedAt) > demandTimeout
	idle := stopping || server.stage.Load() >= finishing || noDemand
	for _, p := range m.parts {
		if p.expire(now) {
			m.notify()
		}
		// If two listeners each have some messages of an ordered part, neither can proceed until one releases them.
		contended := m.ordered && !p.exclusive && len(p.ready) > 0 && now.Sub(p.ready[0].received) > contentionTimeout
		if (idle || contended) && len(p.ready) > 0 {
			unwanted := slices.Clone(p.ready)
			for range unwanted {
				m.dequeue(p)
			}
			m.end(replyRelease, unwanted)
			m.fetchNow.Notify()
		}
		for _, l := range p.leases {
			if now.Sub(l.renewed) > m.ackWait/3 {
				l.renewed = now
				_ = m.session.nc.Publish(l.reply, []byte(replyRenew)) // on failure, the message is redelivered
			}
		}
	}
}

// verify asks the broker whether the member has all unacknowledged messages of the parts that are not exclusive.
func (m *member) verify(ctx context.Context) {
	for {
		select {
		case <-m.verifyNow:
		case <-ctx.Done():
			return
		}
		backoff := sys.Backoff{Min: 5 * time.Millisecond, Max: 250 * time.Millisecond}
		for {
			m.mu.Lock()
			blocked := slices.DeleteFunc(slices.Collect(maps.Values(m.parts)), func(p *part) bool { return !m.ordered || p.exclusive || len(p.ready) == 0 })
			m.mu.Unlock()
			var checks sync.WaitGroup
			for _, p := range blocked {
				checks.Go(func() { m.verifyPart(ctx, p) })
			}
			checks.Wait()
			if len(blocked) == 0 || !sys.Sleep(ctx, backoff.Next()) {
				break
			}
		}
	}
}

func (m *member) verifyPart(ctx context.Context, p *part) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	consumer, err := m.session.js.Consumer(ctx, p.stream, p.consumer)
	if err != nil {
		return // verify retries
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// Deliveries and acknowledgements in flight make the broker's count too high, but never too low.
	if info := consumer.CachedInfo(); info.NumAckPending == len(p.leases) && info.Delivered.Consumer >= p.sequence {
		p.exclusive, p.sequence = true, info.Delivered.Consumer
		m.notify()
	}
}
