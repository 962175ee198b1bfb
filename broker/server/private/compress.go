package private

import (
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/internal/sys"
)

// Compress makes the store compress each block that becomes full from now on. The server reads the stream's own setting only
// when it loads the stream.
func (s *Store) Compress() {
	pollRLock(s.mu)
	on := s.cfg.Compression != server.NoCompression
	s.mu.RUnlock()
	if on {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range *s.blocks { // each block reads the setting under its own lock
		mu := s.block(i).mu
		mu.Lock()
		defer mu.Unlock()
	}
	s.cfg.Compression = server.S2Compression
}

// DecompressNewest decompresses the file to which a server may append after its start: the newest one that has a record. After a
// kill, the server drops an empty or torn newest file, and would append plain records to the compressed one before it.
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
