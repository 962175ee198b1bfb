package commitlog

import (
	"errors"

	"geomq/broker/store/vfs"
	"geomq/geo"
	"geomq/geo/chunk"
)

// Verify reads the chunks of r in the first segment that has any, from the disk instead of a cache, and updates Damaged. It returns the
// offsets of r after that segment, and the number of bytes that it has read.
func (l *Log) Verify(r geo.Range) (rest geo.Range, bytes int, _ error) {
	none := geo.Range{First: 1}
	first, err := l.viewAt(r, false)
	if first == nil || first.segment == nil { // the tail has no file yet
		return none, 0, l.wrap("verify", err)
	}
	// Other reads may have to scan the segment for its index anyway, and a caller that verifies short ranges would repeat that.
	if _, err := l.loadIndex(first, nil, true); err != nil && !errors.Is(err, errRetry) {
		return none, 0, l.wrap("verify", err)
	}
	_ = l.readSegment(first.segment, first.layout.id, vfs.Evict) // the walk meets the same error

	w := walk{log: l, detail: chunk.Subjects, uncached: true}
	err = w.run(first.Range, func(v *view) bool {
		if v.ref != nil {
			bytes += int(v.ref.size)
		}
		return true
	})
	if err != nil {
		return none, bytes, l.wrap("verify", err)
	}
	return geo.Range{First: first.Last + 1, Last: r.Last}, bytes, nil
}
