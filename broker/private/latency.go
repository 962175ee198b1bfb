package private

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// sampleInterval is the minimum time between the sampled messages of one stream.
	sampleInterval = 10 * time.Millisecond
	// maxSamples bounds the samples that await a reply. A leader change leaves some unanswered.
	maxSamples = 4096
)

// latencySampler measures how long a stream takes to reply to published messages. Each of the stream's queues passes a
// new element to a function that returns its size, and the sampler wraps those functions.
type latencySampler struct {
	observe func(time.Duration)
	start   time.Time
	next    time.Duration // earliest time of the next sample; guarded by the inbound queue's lock
	waiting atomic.Bool   // samples is not empty

	mu      sync.Mutex
	samples map[string]time.Duration // arrival times by reply subject
}

// SampleLatency calls observe with the time from the arrival of a published message in the stream's queue until its
// reply is queued, for one message per sampleInterval, until the stream stops. It ignores messages whose reply subject
// begins with ownInbox. observe must not block. Later calls for the same stream have no effect.
func SampleLatency(s Stream, ownInbox string, observe func(time.Duration)) error {
	in, err := inboundQueueOf(s)
	if err != nil {
		return err
	}
	out, err := lockedField(s.at, "outq")
	if err != nil {
		return err
	}
	if out = field(out.Elem(), "ipQueue"); out.Kind() != reflect.Pointer {
		return fmt.Errorf("%w: field outq has no queue", ErrUnsupported)
	}
	var outMu *sync.Mutex
	inSize, _, inErr := sizeFuncOf[inbound](in.at, "func(*server.inMsg) uint64")
	outSize, reply, outErr := sizeFuncOf[string](out, "func(*server.jsPubMsg) uint64")
	if err := errors.Join(inErr, outErr, fieldPtr(out.Elem(), "Mutex", &outMu)); err != nil {
		return err
	}
	if first := reply.Field(0); first.Name != "dsubj" || first.Type != reflect.TypeFor[string]() {
		return fmt.Errorf("%w: an outbound message does not begin with its destination", ErrUnsupported)
	}

	outMu.Lock()
	defer outMu.Unlock()
	if *outSize != nil { // the server sets none
		return nil
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	size := *inSize
	if size == nil {
		return fmt.Errorf("%w: a stream's inbound queue has no size limit", ErrUnsupported)
	}
	sampler := &latencySampler{observe: observe, start: time.Now(), samples: map[string]time.Duration{}}
	*inSize = func(m *inbound) uint64 {
		if m.Reply != "" && !strings.HasPrefix(m.Reply, ownInbox) {
			sampler.arrived(m.Reply)
		}
		return size(m)
	}
	*outSize = func(destination *string) uint64 { sampler.replied(*destination); return 0 }
	return nil
}

// sizeFuncOf returns the address of a queue's size function, which must have the given signature, and the type of the
// queue's elements. T must have the layout of the beginning of an element.
func sizeFuncOf[T any](queue reflect.Value, signature string) (*func(*T) uint64, reflect.Type, error) {
	size := field(queue.Elem(), "calc")
	if !size.IsValid() || size.Type().String() != signature {
		return nil, nil, fmt.Errorf("%w: a queue has no field calc of type %s", ErrUnsupported, signature)
	}
	return (*func(*T) uint64)(size.Addr().UnsafePointer()), size.Type().In(0).Elem(), nil
}

func (s *latencySampler) arrived(reply string) {
	now := time.Since(s.start)
	if now < s.next {
		return
	}
	s.next = now + sampleInterval
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.samples) >= maxSamples {
		clear(s.samples)
	}
	s.samples[reply] = now
	s.waiting.Store(true)
}

func (s *latencySampler) replied(subject string) {
	if !s.waiting.Load() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if arrived, sampled := s.samples[subject]; sampled {
		delete(s.samples, subject)
		s.waiting.Store(len(s.samples) > 0)
		s.observe(time.Since(s.start) - arrived)
	}
}
