package private

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"
)

// The server has one sync policy for all streams. If any log uses flush sync, the server syncs always, and geomq
// disables that for the stores of the other logs. A reopened store syncs always again.

// Policy is a store's sync policy.
type Policy struct {
	mu      *sync.RWMutex // the store's, guards cfg
	cfg     *server.FileStoreConfig
	OnWrite *atomic.Bool // the store syncs after every message
	OnFlush *atomic.Bool // the store syncs on FlushAllPending
}

// PolicyOf returns a store's Policy.
func PolicyOf(store server.StreamStore) (*Policy, error) {
	v := reflect.ValueOf(store)
	if v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
		return nil, fmt.Errorf("%w: there is no store", ErrUnsupported)
	}
	p, parts := &Policy{}, v.Elem()
	return p, errors.Join(fieldPtr(parts, "mu", &p.mu), fieldPtr(parts, "fcfg", &p.cfg),
		fieldPtr(parts, "syncAlways", &p.OnWrite), fieldPtr(parts, "syncOnFlush", &p.OnFlush))
}

// Always reports whether messages are synced before they are acknowledged. Configuration updates do not affect it.
func (p *Policy) Always() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.cfg.SyncAlways
}

// Relax disables per-message syncing.
func (p *Policy) Relax() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cfg.SyncAlways = false
	p.OnWrite.Store(false)
	p.OnFlush.Store(false)
}
