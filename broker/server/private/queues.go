package private

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Queues observes the internal queues of one server. It waits for no lock that is held during a write to the disk.
// It is not safe for concurrent use.
type Queues struct {
	// Delivered is called for each message that a JetStream consumer sends. If it returns false, the consumer sends no
	// more until it is released. It must not block.
	Delivered func(c PacedConsumer, account, inbox string, bytes int) bool

	known map[any]watchedQueue // by queue or Raft node
}

type watchedQueue struct {
	bytes  func() int64 // nil unless it has publishes
	outbox *sync.Mutex  // its key in pacers, or nil
}

// pacers has a func(*outbound) for the lock of each outbound queue whose deliveries are paced.
var pacers sync.Map

// Refresh finds the queues of new streams and Raft groups, and forgets those that were removed.
func (q *Queues) Refresh(s *server.Server) error {
	var registry *sync.Map
	nodes, err := raftNodes(s)
	if err := errors.Join(err, fieldPtr(reflect.ValueOf(s).Elem(), "ipQueues", &registry)); err != nil {
		return err
	}
	next := make(map[any]watchedQueue, len(q.known))
	keep := func(key any, watch func() (watchedQueue, error)) {
		w, known := q.known[key]
		if !known {
			var failure error
			if w, failure = watch(); failure != nil {
				err = failure
				return
			}
		}
		delete(q.known, key)
		if w.bytes != nil || w.outbox != nil {
			next[key] = w
		}
	}
	for name, queue := range registry.Range {
		keep(queue, func() (watchedQueue, error) { return q.watch(name.(string), reflect.ValueOf(queue)) })
	}
	for _, node := range nodes {
		keep(node, func() (watchedQueue, error) { return watchUncommitted(node) })
	}
	q.Close()
	q.known = next
	return err
}

// Close forgets all queues.
func (q *Queues) Close() {
	for _, w := range q.known {
		pacers.Delete(w.outbox)
	}
	q.known = nil
}

// Publishes estimates the bytes that wait to be proposed, committed or stored.
func (q *Queues) Publishes() (bytes int64) {
	for _, w := range q.known {
		if w.bytes != nil {
			bytes += w.bytes()
		}
	}
	return bytes
}

func (q *Queues) watch(name string, queue reflect.Value) (w watchedQueue, err error) {
	var mu *sync.Mutex
	var size *uint64
	var processing *int64
	parts := queue.Elem()
	elements := field(parts, "elts")
	err = errors.Join(fieldPtr(parts, "Mutex", &mu), fieldPtr(parts, "sz", &size), fieldPtr(parts, "inprogress", &processing))
	if err != nil || !elements.IsValid() {
		return w, fmt.Errorf("%w: a queue has an unexpected layout", ErrUnsupported)
	}
	// The batch that is being processed has left the queue. Its elements are assumed to have the same average size.
	measure := func(queued func() int64) func() int64 {
		return func() int64 {
			mu.Lock()
			defer mu.Unlock()
			n := int64(elements.Len())
			return queued() * (n + max(atomic.LoadInt64(processing), 0)) / max(n, 1)
		}
	}
	sum := func(sizeOf func(reflect.Value) int) func() int64 {
		return measure(func() (bytes int64) {
			for i := range elements.Len() {
				if element := elements.Index(i); !element.IsNil() {
					bytes += int64(sizeOf(element))
				}
			}
			return bytes
		})
	}
	switch elements.Type().String() {
	case "[]*server.inMsg", "[]*server.proposedEntry":
		w.bytes = measure(func() int64 { return int64(*size) })
	case "[]*server.appendEntry":
		w.bytes = sum(func(entry reflect.Value) int { return field(entry.Elem(), "buf").Len() })
	case "[]*server.CommittedEntry":
		w.bytes = sum(func(committed reflect.Value) (bytes int) {
			for _, entry := range committed.Interface().(*server.CommittedEntry).Entries {
				bytes += len(entry.Data)
			}
			return bytes
		})
	case "[]*server.jsPubMsg":
		account, _, _ := strings.Cut(strings.TrimPrefix(name, "[ACC:"), "] ")
		return watchedQueue{outbox: mu}, q.pace(account, queue, mu)
	}
	return w, nil
}

// watchUncommitted observes the entries that a leader keeps in memory until a quorum has them. A group without a leader
// accepts no more, and must not slow the producers of other groups.
func watchUncommitted(node server.RaftNode) (watchedQueue, error) {
	var mu *sync.RWMutex
	var cached *uint64
	parts := reflect.ValueOf(node).Elem()
	err := errors.Join(fieldPtr(parts, "RWMutex", &mu), fieldPtr(parts, "paeBytes", &cached))
	var last int64
	return watchedQueue{bytes: func() int64 {
		if node.State() != server.Leader {
			return 0
		}
		if mu.TryRLock() {
			last = int64(*cached)
			mu.RUnlock()
		}
		return last
	}}, err
}

// paceKey is the reason for which a consumer is held back.
const paceKey = "held for memory"

// PacedConsumer is a JetStream consumer. It is comparable.
type PacedConsumer struct {
	at   unsafe.Pointer
	kind reflect.Type
}

func (c PacedConsumer) parts() *consumer {
	parts, _ := consumerOf(reflect.NewAt(c.kind, c.at)) // pace has checked the layout
	return parts
}

// Release lets the consumer continue. It takes the consumer's lock.
func (c PacedConsumer) Release() {
	parts := c.parts()
	parts.mu.Lock()
	defer parts.mu.Unlock()
	parts.setHold(paceKey, false)
}

// pace passes the deliveries in an outbound queue to q.Delivered.
func (q *Queues) pace(account string, queue reflect.Value, mu *sync.Mutex) error {
	size, err := sizeFuncOf[outbound](queue, "func(*server.jsPubMsg) uint64")
	if err != nil {
		return err
	}
	elements := field(queue.Elem(), "elts")
	owner, _ := elements.Type().Elem().Elem().FieldByName("o") // sizeFuncOf has checked the layout
	kind := owner.Type.Elem()
	if _, err := consumerOf(reflect.New(kind)); err != nil {
		return err
	}
	pacers.Store(mu, func(m *outbound) {
		if elements.Len() > longQueue {
			shrink(AsMessage(&m.Message))
		}
		if m.Consumer == nil {
			return
		}
		c := PacedConsumer{m.Consumer, kind}
		if !q.Delivered(c, account, m.Destination, len(AsMessage(&m.Message).Body)) {
			c.parts().setHold(paceKey, true)
		}
	})
	mu.Lock()
	defer mu.Unlock()
	if *size == nil {
		*size = outboundQueue{mu}.observe
	}
	return nil
}

// longQueue is the length of an outbound queue from which its messages are shrunk.
const longQueue = 16

// shrink frees a buffer that is much larger than its message. The server takes them from one pool, so after large messages,
// each status in a queue can occupy a megabyte.
func shrink(m *Message) {
	split := len(m.Header)
	if cap(m.Buffer) < 64<<10+4*(split+len(m.Body)) {
		return
	}
	m.Subject = strings.Clone(m.Subject) // a loaded message has it in the buffer
	m.Buffer = slices.Concat(m.Header, m.Body)
	m.Header = m.Buffer[:split:split]
	m.Body = m.Buffer[split:]
}

// pace is called for each new message, with the locks of the queue and of the message's consumer held.
func (q outboundQueue) pace(m *outbound) {
	if pacer, ok := pacers.Load(q.mu); ok {
		pacer.(func(*outbound))(m)
	}
}

// raftNodes returns the server's members of all Raft groups.
func raftNodes(s *server.Server) ([]server.RaftNode, error) {
	var mu *sync.RWMutex
	var nodes *map[string]server.RaftNode
	parts := reflect.ValueOf(s).Elem()
	if err := errors.Join(fieldPtr(parts, "rnMu", &mu), fieldPtr(parts, "raftNodes", &nodes)); err != nil {
		return nil, err
	}
	mu.RLock()
	defer mu.RUnlock()
	return slices.AppendSeq(make([]server.RaftNode, 0, len(*nodes)), maps.Values(*nodes)), nil
}
