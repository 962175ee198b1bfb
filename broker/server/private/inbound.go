package private

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// inbound has the layout of a published message in a stream's queue.
type inbound struct {
	Subject string         `server:"subj"`
	Reply   string         `server:"rply"`
	Header  []byte         `server:"hdr"`
	Body    []byte         `server:"msg"`
	Source  unsafe.Pointer `server:"si"`
	Trace   unsafe.Pointer `server:"mt"`
	Seq     uint64         `server:"seq"`
}

// inboundQueue is a stream's queue of published messages.
type inboundQueue struct {
	at         reflect.Value
	name       *string
	ready      *chan struct{} // signalled when the queue becomes non-empty; capacity 1
	processing *int64         // atomic; messages that the server's goroutine has dequeued

	mu       *sync.Mutex // guards the fields below
	messages *[]*inbound
	bytes    *uint64
}

// divertedSuffix ends the name of a queue that divert has created.
const divertedSuffix = " (geomq group commit)"

// divertTimeout limits the wait for a stream's goroutine.
const divertTimeout = 5 * time.Second

func inboundQueueAt(at reflect.Value) (*inboundQueue, error) {
	q, parts := &inboundQueue{at: at}, at.Elem()
	messages := field(parts, "elts")
	if !messages.IsValid() || messages.Type().String() != "[]*server.inMsg" || !sameLayout(messages.Type().Elem().Elem(), reflect.TypeFor[inbound]()) {
		return nil, fmt.Errorf("%w: a stream's inbound queue has an unexpected layout", ErrUnsupported)
	}
	q.messages = (*[]*inbound)(messages.Addr().UnsafePointer())
	return q, errors.Join(fieldPtr(parts, "name", &q.name), fieldPtr(parts, "ch", &q.ready), fieldPtr(parts, "inprogress", &q.processing),
		fieldPtr(parts, "Mutex", &q.mu), fieldPtr(parts, "sz", &q.bytes))
}

func inboundQueueOf(s Stream) (*inboundQueue, error) {
	at, err := lockedField(s.at, "msgs")
	if err != nil {
		return nil, err
	}
	return inboundQueueAt(at)
}

// divert replaces q, the stream's queue, with one that has the same limits and that the server's goroutine does not
// read. It returns nil if another call has already replaced q.
func (q *inboundQueue) divert(s Stream, stopped <-chan struct{}) (*inboundQueue, error) {
	// The goroutine looks up its queue once, when it starts. It has done so when the channel accepts a second signal.
	for range 2 {
		select {
		case *q.ready <- struct{}{}:
		case <-stopped:
			return nil, errors.New("the stream has stopped")
		case <-time.After(divertTimeout):
			return nil, errors.New("the stream is not processing messages")
		}
	}
	next, err := inboundQueueAt(reflect.New(q.at.Type().Elem()))
	if err != nil {
		return nil, err
	}
	mu := lockOf(s.at)
	mu.Lock()
	defer mu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	next.mu.Lock()
	defer next.mu.Unlock()
	for _, name := range []string{"pool", "ipQueueOpts"} {
		if !field(q.at.Elem(), name).IsValid() {
			return nil, fmt.Errorf("%w: a queue has no field %s", ErrUnsupported, name)
		}
		field(next.at.Elem(), name).Set(field(q.at.Elem(), name))
	}
	var registry, inherited **sync.Map
	if err := errors.Join(fieldPtr(q.at.Elem(), "m", &registry), fieldPtr(next.at.Elem(), "m", &inherited)); err != nil {
		return nil, err
	}
	*next.name = *q.name + divertedSuffix
	*next.ready = make(chan struct{}, 1)
	*inherited = *registry
	current := (*unsafe.Pointer)(field(s.at.Elem(), "msgs").Addr().UnsafePointer())
	if *current != q.at.UnsafePointer() {
		return nil, nil
	}
	atomic.StorePointer(current, next.at.UnsafePointer()) // publishers read it without a lock
	(*registry).Delete(*q.name)                           // the stream unregisters only its current queue
	(*registry).Store(*next.name, next.at.Interface())
	return next, nil
}

// DiscardQueued drops the published messages that wait in a stream's queue, without a reply. It takes no lock of the
// stream, which a writer holds while it waits for the disk.
func DiscardQueued(s *server.Server, account, stream string) error {
	var registry *sync.Map
	if err := fieldPtr(reflect.ValueOf(s).Elem(), "ipQueues", &registry); err != nil {
		return err
	}
	name := fmt.Sprintf("[ACC:%s] stream '%s' messages", account, stream)
	for _, name := range []string{name, name + divertedSuffix} {
		found, ok := registry.Load(name)
		if !ok {
			continue
		}
		q, err := inboundQueueAt(reflect.ValueOf(found))
		if err != nil {
			return err
		}
		q.pop(nil)
	}
	return nil
}

// pop removes all messages. The queue continues with the storage of spare.
func (q *inboundQueue) pop(spare []*inbound) []*inbound {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := *q.messages
	*q.messages, *q.bytes = spare[:0], 0
	return all
}

// drained reports whether the server's goroutine has processed all messages.
func (q *inboundQueue) drained() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(*q.messages) == 0 && atomic.LoadInt64(q.processing) == 0
}
