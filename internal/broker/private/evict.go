package private

import (
	"geomq/geo"
	"geomq/internal/base/sys"
)

// Path returns the path of a block file.
func (f Files) Path(number uint32) string { return blockPath(f.msgs(), number) }

// Evict removes the blocks that begin in r from the page cache and from the server's cache, so that their next reader reads the
// disk. The server keeps a block that it has written recently.
func (s *Store) Evict(r geo.Range) {
	var blocks []*block
	s.mu.RLock()
	for i := s.search(uint64(r.First)); i < len(*s.blocks); i++ {
		b := s.block(i)
		first := geo.Offset(b.first.load())
		if first > r.Last {
			break
		}
		if first >= r.First {
			blocks = append(blocks, b)
		}
	}
	s.mu.RUnlock()
	for _, b := range blocks {
		sys.Evict(s.files.Path(b.number))
		expireCache(b.at)
	}
}
