package private

import (
	"reflect"
	"slices"
	"sync"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// keptCaches is the number of blocks that RecentBlocks leaves in memory.
const keptCaches = 8

// RecentBlocks bounds the memory of operations on scattered messages. The server loads a whole block for each, and keeps it
// for seconds unless it is read to its end, so such an operation could load a whole log. The zero value is ready for use.
type RecentBlocks struct {
	mu     sync.Mutex
	blocks []unsafe.Pointer // the most recent last
}

// Used notes an access to the message at seq, and drops the cache of the least recently used block. With a store that is not
// supported, it does nothing.
func (r *RecentBlocks) Used(store server.StreamStore, seq uint64) {
	v := reflect.ValueOf(store)
	var lock *sync.RWMutex
	if v.Kind() != reflect.Pointer || v.Type().String() != "*server.fileStore" || fieldPtr(v.Elem(), "mu", &lock) != nil {
		return
	}
	lock.RLock()
	block := selectBlock(v.UnsafePointer(), seq)
	lock.RUnlock()
	if block == nil {
		return
	}
	var oldest unsafe.Pointer
	r.mu.Lock()
	r.blocks = append(slices.DeleteFunc(r.blocks, func(b unsafe.Pointer) bool { return b == block }), block)
	if len(r.blocks) > keptCaches {
		oldest = r.blocks[0]
		r.blocks = slices.Delete(r.blocks, 0, 1)
	}
	r.mu.Unlock()
	if oldest != nil {
		expireCache(oldest)
	}
}
