package private

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// Each of a stream's queues passes a new element to a function that returns its size. A function that takes its place sees every
// published message before the stream does, or every reply and delivery before its client does. It runs while the queue is locked.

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

// outbound has the layout of a message in a stream's outbound queue.
type outbound struct {
	Destination string          `server:"dsubj"`
	Reply       string          `server:"reply"`
	Message     server.StoreMsg `server:"StoreMsg"`
	Consumer    unsafe.Pointer  `server:"o"`
}

// sizeFuncOf returns the address of a queue's size function, which must have the given signature. T must have the layout
// of the queue's elements.
func sizeFuncOf[T any](queue reflect.Value, signature string) (*func(*T) uint64, error) {
	size := field(queue.Elem(), "calc")
	if !size.IsValid() || size.Type().String() != signature {
		return nil, fmt.Errorf("%w: a queue has no field calc of type %s", ErrUnsupported, signature)
	}
	if !layoutMatches() || !sameLayout(size.Type().In(0).Elem(), reflect.TypeFor[T]()) {
		return nil, fmt.Errorf("%w: the argument of %s has an unexpected layout", ErrUnsupported, signature)
	}
	return (*func(*T) uint64)(size.Addr().UnsafePointer()), nil
}

// outboundHook returns the address of the size function of the stream's outbound queue, and the lock that guards it.
func (s Stream) outboundHook() (mu *sync.Mutex, size *func(*outbound) uint64, err error) {
	out, err := lockedField(s.at, "outq")
	if err != nil {
		return nil, nil, err
	}
	if out = field(out.Elem(), "ipQueue"); out.Kind() != reflect.Pointer {
		return nil, nil, fmt.Errorf("%w: field outq has no queue", ErrUnsupported)
	}
	size, err = sizeFuncOf[outbound](out, "func(*server.jsPubMsg) uint64")
	err = errors.Join(err, fieldPtr(out.Elem(), "Mutex", &mu))
	return mu, size, err
}

// inboundHook is like outboundHook for the queue of published messages.
func (s Stream) inboundHook() (mu *sync.Mutex, size *func(*inbound) uint64, err error) {
	in, err := lockedField(s.at, "msgs")
	if err != nil {
		return nil, nil, err
	}
	size, err = sizeFuncOf[inbound](in, "func(*server.inMsg) uint64")
	err = errors.Join(err, fieldPtr(in.Elem(), "Mutex", &mu))
	return mu, size, err
}

// outboundQueue identifies a stream's outbound queue by its lock.
type outboundQueue struct{ mu *sync.Mutex }

// observe is the size function of the queue. The server sets none.
func (q outboundQueue) observe(m *outbound) (size uint64) {
	applyWrongID(m)
	q.pace(m)
	return 0
}
