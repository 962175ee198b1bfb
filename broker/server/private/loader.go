package private

import (
	"fmt"
	"reflect"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// loadBatch is the number of messages loaded per lock acquisition. It delays a producer by less than 0.1 ms.
const loadBatch = 64

// Loader loads recently stored messages in order. It blocks writers, so it takes the store's lock once for many
// messages. A nil Loader loads nothing.
type Loader struct {
	store  unsafe.Pointer
	mu     *sync.RWMutex // the store's
	synced bool          // writers hold mu during an fsync, so polling would rarely find it free
	held   int           // messages loaded since mu was taken
}

// LoaderOf returns a Loader, or ErrUnsupported if messages must be loaded individually.
func LoaderOf(store server.StreamStore) (*Loader, error) {
	v := reflect.ValueOf(store)
	if v.Kind() != reflect.Pointer || v.Type().String() != "*server.fileStore" {
		return nil, fmt.Errorf("%w: a %T of server %s", ErrUnsupported, store, server.VERSION)
	}
	l := &Loader{store: v.UnsafePointer()}
	if err := fieldPtr(v.Elem(), "mu", &l.mu); err != nil {
		return nil, err
	}
	policy, err := PolicyOf(store)
	l.synced = err == nil && policy.Always()
	return l, nil
}

// Load loads a message into m. It returns server.ErrStoreEOF after the last one. On any other error, fall back to the
// store, which must not be called before Release.
func (l *Loader) Load(number uint64, m *server.StoreMsg) error {
	if l == nil {
		return ErrUnsupported
	}
	if l.held == loadBatch {
		l.Release()
	}
	if l.held == 0 && l.synced {
		l.mu.RLock()
	} else if l.held == 0 {
		pollRLock(l.mu)
	}
	l.held++
	_, err := loadMsg(l.store, number, m, false)
	return err
}

// Release unlocks the store. It may be called at any time.
func (l *Loader) Release() {
	if l != nil && l.held > 0 {
		l.held = 0
		l.mu.RUnlock()
	}
}
