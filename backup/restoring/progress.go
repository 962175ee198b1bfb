package restoring

import (
	"iter"

	"geomq/backup"
	"geomq/geo/entry"
)

// counted tells how many messages have passed.
func (r Config) counted(messages iter.Seq2[*entry.Entry, error], p *backup.Progress) iter.Seq2[*entry.Entry, error] {
	return func(yield func(*entry.Entry, error) bool) {
		for e, err := range messages {
			if err == nil {
				p.Messages++
				p.Bytes += uint64(e.Size())
				if r.Tell != nil && p.Messages%1024 == 0 {
					r.Tell(*p)
				}
			}
			if !yield(e, err) {
				return
			}
		}
	}
}
