package private

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/internal/sys"
)

// After a kill, a cluster with flush sync truncates each copy of a stream to its last Raft snapshot, and replays the Raft log from
// there. nats-server 2.15.3 destroys a compressed block in three ways:
//
//   - It forgets at a restart which files are compressed, and truncates them as if they were plain. PrepareReplay marks them.
//   - A truncation starts to compress the newest block, even if that remains the newest, and plain records are then appended to the
//     compressed file. PrepareReplay suspends compression until the first write, which follows the truncation.
//   - If any broker is killed just after a block became full, it drops the empty newest file at its start, and appends to the
//     compressed one before it. DecompressNewest prevents that.

// Compress makes the store compress each block that becomes full from now on. The server reads the stream's own setting only
// when it loads the stream.
func (s *Store) Compress() {
	pollRLock(s.mu)
	on := s.cfg.Compression != server.NoCompression
	s.mu.RUnlock()
	if on {
		return
	}
	hook := s.ownHook()
	s.mu.Lock()
	defer s.mu.Unlock()
	if suspended := hook.suspended.Load(); suspended != nil {
		suspended.algorithm = server.S2Compression
		return
	}
	s.setCompression(server.S2Compression)
}

func (s *Store) ownHook() *storeHook {
	hook, _ := hookOf(reflect.ValueOf(s.StreamStore)) // OpenStore has checked the fields
	return hook
}

// setCompression changes a setting that each block reads under its own lock. The caller must hold s.mu.
func (s *Store) setCompression(algorithm server.StoreCompression) {
	if s.cfg.Compression == algorithm {
		return
	}
	for i := range *s.blocks {
		mu := s.block(i).mu
		mu.Lock()
		defer mu.Unlock()
	}
	s.cfg.Compression = algorithm
}

// suspendedCompression is the setting that a store gets at its next write.
type suspendedCompression struct {
	store     *Store
	algorithm server.StoreCompression // guarded by the store's lock
}

// resumeCompression must be called without the store's lock.
func (h *storeHook) resumeCompression() {
	suspended := h.suspended.Load()
	if suspended == nil {
		return
	}
	suspended.store.mu.Lock()
	defer suspended.store.mu.Unlock()
	if h.suspended.CompareAndSwap(suspended, nil) {
		suspended.store.setCompression(suspended.algorithm)
	}
}

// PrepareReplay makes it safe to truncate the streams of all accounts. Call it when the server has loaded them, and before it starts
// their Raft groups. With nats-server 2.15.3, it reads the first bytes of every block file.
func PrepareReplay(s *server.Server) error {
	if !oldServer {
		return nil
	}
	streams, err := allStreams(s)
	if err != nil {
		return err
	}
	for _, stream := range streams {
		found, err := stream.Store()
		if err != nil || found.Type() != server.FileStorage { // an offline stream has no store
			continue
		}
		store, err := OpenStore(found)
		if err != nil {
			return err
		}
		store.prepareReplay()
	}
	return nil
}

func (s *Store) prepareReplay() {
	hook := s.ownHook()
	s.mu.Lock()
	defer s.mu.Unlock()
	hook.suspended.Store(&suspendedCompression{store: s, algorithm: s.cfg.Compression})
	s.setCompression(server.NoCompression)
	for i := range len(*s.blocks) - 1 { // the newest is plain
		b := s.block(i)
		b.mu.Lock()
		// A file that cannot be read right now is marked too. That is harmless, because the server then checks its format.
		start, err := readStart(blockPath(s.files.msgs(), b.number), len(compressedStart))
		if err != nil || string(start) == compressedStart {
			*b.compression = server.S2Compression
		}
		b.mu.Unlock()
	}
}

// DecompressNewest decompresses the file to which a server may append after its start: the newest one that has a record.
func DecompressNewest(f Files) error {
	numbers, _ := f.Blocks() // the server cannot load the stream either
	for _, number := range slices.Backward(numbers) {
		if f.Compressed(number) {
			if err := decompressBlock(f, number); err != nil {
				return fmt.Errorf("decompress the newest block file of %s: %w", f.stream(), err)
			}
			return nil
		}
		if beginsWithRecord(f, number) {
			break
		}
	}
	return nil
}

// beginsWithRecord reports whether the first record of a plain file is intact, and is not padding.
func beginsWithRecord(f Files, number uint32) bool {
	path := blockPath(f.msgs(), number)
	start, err := readStart(path, minRecord)
	if err != nil || len(start) < minRecord {
		return false
	}
	start, err = readStart(path, max(lengthOf(start), minRecord))
	if err != nil {
		return false
	}
	first, _ := codecOf(f.stream(), number).recordAt(start)
	return first.sequence() > 0
}

func decompressBlock(f Files, number uint32) error {
	path := blockPath(f.msgs(), number)
	data, err := readFile(path)
	if err != nil {
		return err
	}
	content, corrupt := decompress(data)
	if corrupt {
		return nil // it is evidence for Salvage, and the server cannot append to a file that it cannot load
	}
	return sys.ReplaceFileDurably(path, content)
}
