package private

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"unsafe"

	"github.com/nats-io/nats-server/v2/server"
)

// WriteCaches lets the collector free the caches of full blocks. If a block was read while it was written, as by a consumer
// without a backlog, the server keeps a strong pointer to its cache for 10 s. The heap then holds 10 s of writes.
//
// The zero value is ready for use. It is not safe for concurrent use, and its methods block while the disk does.
type WriteCaches struct {
	stores map[unsafe.Pointer]*writtenStore // by stream or Raft group
}

type writtenStore struct {
	*Store
	newest unsafe.Pointer // the block that was being written at the last call of weaken
}

// Refresh finds the file stores of new streams and Raft groups, and forgets those that were removed.
func (w *WriteCaches) Refresh(s *server.Server) error {
	owners, err := storeOwners(s)
	if err != nil {
		return err
	}
	next := make(map[unsafe.Pointer]*writtenStore, len(owners))
	for _, owner := range owners {
		if known := w.stores[owner.UnsafePointer()]; known != nil {
			next[owner.UnsafePointer()] = known
			continue
		}
		found, err := ownedStore(owner)
		if errors.Is(err, errNoStore) {
			continue
		}
		if err != nil {
			return err
		}
		files, ok := found.Interface().(server.StreamStore)
		if !ok || files.Type() != server.FileStorage {
			continue
		}
		store, err := OpenStore(files)
		if err != nil {
			return err
		}
		next[owner.UnsafePointer()] = &writtenStore{Store: store}
	}
	w.stores = next
	return nil
}

// Weaken leaves only weak pointers to the caches of the blocks that have become full since the last call.
func (w *WriteCaches) Weaken() error {
	for _, store := range w.stores {
		for _, full := range store.newlyFull() {
			if err := store.weaken(full); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *writtenStore) newlyFull() []unsafe.Pointer {
	s.mu.RLock()
	defer s.mu.RUnlock()
	blocks := *s.blocks
	if len(blocks) == 0 {
		return nil
	}
	last := len(blocks) - 1
	first := last
	for first > 0 && blocks[first] != s.newest {
		first--
	}
	s.newest = blocks[last]
	return slices.Clone(blocks[first:last])
}

func (s *writtenStore) weaken(at unsafe.Pointer) error {
	parts := reflect.NewAt(s.blockType, at).Elem()
	strong, elastic := field(parts, "cache"), field(parts, "ecache")
	var cache interface{ Weaken() }
	if strong.IsValid() && elastic.IsValid() {
		cache, _ = elastic.Addr().Interface().(interface{ Weaken() })
	}
	if cache == nil {
		return fmt.Errorf("%w: a block's cache has an unexpected layout", ErrUnsupported)
	}
	b := s.blockAt(at)
	b.mu.Lock()
	defer b.mu.Unlock()
	// A truncation may have made it the newest block again. Its file is then open, and its cache may have unwritten records.
	if *b.file == nil {
		strong.SetZero()
		cache.Weaken()
	}
	return nil
}
