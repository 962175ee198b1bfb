package rocketmq

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// outboxRetryDelay is the pause of an outbox whose messages no region accepts at the moment.
const outboxRetryDelay = 50 * time.Millisecond

// outgoing is a message of a send request, until it is stored or has failed.
type outgoing struct {
	logMessage
	send   *pendingSend
	index  int // in the request
	tag    string
	ownKey bool // a property has the name of the log's key header
	// deadline is when the last attempt may begin.
	deadline time.Time

	number      int64     // its position in the outbox
	storeUntil  time.Time // sendTimeout after the first attempt in this region
	failure     string    // why the last attempt has failed
	maybeStored bool      // the outcome of the last attempt is unknown
}

func (m *outgoing) log() *configs.Log { return &m.send.topic.log }

func (m *outgoing) done(result sendResult) { m.send.complete(m.index, result) }

// outboxKey names the log of a send, and the region of the broker that the client has selected.
type outboxKey struct {
	log    geo.LogName
	origin geo.Region
}

// outbox stores a connection's messages for one queue in the region that serves their broker, in the order of their requests.
//
// While that is this region, messages are published directly. Otherwise they wait until all earlier messages have a
// result, and are then forwarded with one request in flight. A message therefore never overtakes an earlier one when
// the destination changes. They also wait while the queue refuses an earlier message, for example during an election.
type outbox struct {
	session *session
	outboxKey
	collected []*outgoing // belongs to the producer

	mu         sync.Mutex
	lastNumber int64
	direct     int         // the direct publishes in flight
	waiting    []*outgoing // by ascending number
	running    bool        // run owns the first waiting messages
	forwarding bool        // the last message was stored in another region
}

// submit calls the done function of each message once, possibly before it returns.
func (o *outbox) submit(messages []*outgoing) {
	server := o.session.server
	local := server.destination(o.origin, *messages[0].log()) == server.region

	o.mu.Lock()
	for _, m := range messages {
		o.lastNumber++
		m.number = o.lastNumber
	}
	if !local || o.forwarding || o.running || len(o.waiting) > 0 {
		o.waiting = append(o.waiting, messages...)
		o.start()
		o.mu.Unlock()
		return
	}
	o.direct++
	o.mu.Unlock()

	o.store(messages, func(results []sendResult) {
		o.settle(messages, results)
		o.mu.Lock()
		defer o.mu.Unlock()
		o.direct--
		o.start()
	})
}

// store makes one attempt in this region.
func (o *outbox) store(messages []*outgoing, done func([]sendResult)) {
	until := time.Now().Add(sendTimeout)
	for _, m := range messages {
		if m.storeUntil.IsZero() {
			m.storeUntil = until
		}
	}
	o.session.store(messages[0].log(), contentsOf(messages), messages[0].storeUntil, done)
}

func contentsOf(messages []*outgoing) []*logMessage {
	contents := make([]*logMessage, len(messages))
	for i, m := range messages {
		contents[i] = &m.logMessage
	}
	return contents
}

// start starts run if messages are waiting and no earlier ones are in flight. The caller must hold o.mu.
func (o *outbox) start() {
	if !o.running && o.direct == 0 && len(o.waiting) > 0 {
		o.running = true
		go o.run() // the connection waits for the results
	}
}

// settle finishes the messages that have a final result, and queues the others. It reports whether all are finished.
func (o *outbox) settle(messages []*outgoing, results []sendResult) bool {
	var again []*outgoing
	for i, m := range messages {
		result := results[i]
		if !result.Retry && !result.repeatable(m.storeUntil) {
			m.done(result)
			continue
		}
		m.failure = result.Reason
		m.maybeStored = result.MaybeStored
		if result.MaybeStored && m.isDeferred() {
			m.header.set(schedule.Retried, "true")
		}
		again = append(again, m)
	}
	if len(again) == 0 {
		return true
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.waiting = append(o.waiting, again...)
	slices.SortFunc(o.waiting, func(a, b *outgoing) int { return cmp.Compare(a.number, b.number) })
	return false
}

// run delivers the waiting messages until there are none.
func (o *outbox) run() {
	server := o.session.server
	origin := o.origin
	for first := o.first(); first != nil; first = o.first() {
		to := server.destination(origin, *first.log())
		if time.Now().After(first.deadline) {
			reason := cmp.Or(first.failure, "the send has waited too long for earlier ones, or for the end of a drain")
			o.take(1)[0].done(sendResult{Code: remoting.Unavailable, Reason: reason})
			continue
		}
		if to == "" {
			time.Sleep(outboxRetryDelay)
			continue
		}
		optional := to == origin && origin != server.region // this region can store the messages itself
		if o.deliver(to, optional) {
			continue
		}
		if optional {
			// If only the reply was lost, the origin has the messages. It recognizes them again, whereas a copy in this
			// region could be delivered a second time.
			if first.maybeStored && time.Now().Before(first.deadline) && o.deliver(to, optional) {
				continue
			}
			origin = server.region
			continue
		}
		time.Sleep(outboxRetryDelay)
	}
}

// first returns the first waiting message. If there is none, run must return.
func (o *outbox) first() *outgoing {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.waiting) == 0 {
		o.running = false
		return nil
	}
	return o.waiting[0]
}

// take removes the first waiting message, and those after it that fit into a number of bytes.
func (o *outbox) take(limit int) []*outgoing {
	o.mu.Lock()
	defer o.mu.Unlock()
	n, size := 0, 0
	for _, m := range o.waiting {
		size += forwardedSize(&m.logMessage)
		if n > 0 && size > limit {
			break
		}
		n++
	}
	messages := slices.Clone(o.waiting[:n])
	clear(o.waiting[:n])
	o.waiting = o.waiting[n:]
	return messages
}

// deliver makes one attempt to store the first waiting messages in a region. It reports whether they are finished.
func (o *outbox) deliver(to geo.Region, optional bool) bool {
	server := o.session.server
	local := to == server.region
	limit := min(maxForwardBytes, int(o.session.nc.MaxPayload())/2)

	// A region's logs open a moment after its failback. They could refuse one message and accept the next, so the first
	// message for a new destination is sent alone.
	o.mu.Lock()
	if o.forwarding == local {
		limit = 1
	}
	o.mu.Unlock()
	messages := o.take(limit)
	for _, m := range messages {
		m.address(server.cfg.Node, to)
	}

	var results []sendResult
	if local {
		stored := make(chan []sendResult, 1)
		o.store(messages, func(all []sendResult) { stored <- all })
		results = <-stored
	} else {
		results = o.session.forwardMessages(to, optional, o.log, contentsOf(messages))
	}
	if results[0].Code == remoting.Success {
		o.mu.Lock()
		o.forwarding = !local
		o.mu.Unlock()
	}
	return o.settle(messages, results)
}

// address prepares a message for a region, whose log may have another number of queues.
func (m *outgoing) address(node Node, to geo.Region) {
	t := m.send.topic
	t.spread = node.Spread(t.log, to)
	at := t.address(m.tag, m.send.queue)
	m.subject = at.subject
	if t.spread.Header != "" && t.spread.Header != entry.MessageID && !m.ownKey {
		m.header.set(t.spread.Header, at.key)
	}
}
