package shard

import (
	"geomq/broker/log/part"
	"geomq/geo"
)

// Files has the methods of commitlog.Log that concern its files. Any goroutine may call them.
type Files interface {
	DiskBytes() int64
	Damaged() geo.Ranges
	Verify(r geo.Range) (rest geo.Range, bytes int, err error)
}

// Files returns the files of a part's entries and those of its message IDs, or part.ErrNoCopy. Any goroutine may call it.
func (s *Shard) Files(id geo.CommitLog) (entries, ids Files, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.byID[id]; p != nil {
		return p.log, p.ids.log, nil
	}
	return nil, nil, part.ErrNoCopy
}
