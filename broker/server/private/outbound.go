package private

import (
	"reflect"
	"sync"
)

// outboundQueue identifies a stream's outbound queue by its lock.
type outboundQueue struct{ mu *sync.Mutex }

// hookOutbound makes the stream's outbound queue call outboundQueue.observe. A Tap does so too.
func (s Stream) hookOutbound() error {
	mu, size, err := s.outboundHook()
	if err != nil {
		return err
	}
	mu.Lock()
	defer mu.Unlock()
	if *size == nil {
		*size = outboundQueue{mu}.observe
	}
	return nil
}

// isTapped reports whether an outbound queue's size function is that of a Tap. The server sets none.
func isTapped(size func(*outbound) uint64) bool {
	return size != nil && reflect.ValueOf(size).Pointer() != reflect.ValueOf(outboundQueue{}.observe).Pointer()
}

// observe is the size function of the queue.
func (q outboundQueue) observe(m *outbound) (size uint64) {
	if m.Consumer == nil {
		q.maskDeletion(AsMessage(&m.Message))
	}
	q.pace(m)
	return 0
}
