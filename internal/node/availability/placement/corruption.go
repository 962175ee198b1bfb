package placement

import (
	"errors"
	"slices"
	"sync"

	"geomq/geo"
)

// corruptAfter is how many consecutive checks must find the same difference before a copy is considered corrupt. Copies
// differ briefly while entries are deleted or skipped.
const corruptAfter = 3

// errCorruptCopy requests a broker restart without the corrupt copy of a log.
var errCorruptCopy = errors.New("a copy is corrupt and will be fetched again from the region's other brokers")

// corruptionDetector finds local copies that are missing entries that the leader has. After disk corruption, JetStream
// serves them as if they were complete. The zero value is ready for use.
type corruptionDetector struct {
	mu      sync.Mutex                   // guards the fields below
	byLog   map[geo.CommitLog]difference // only logs with several copies
	renewed map[geo.CommitLog]string     // copies being fetched again, with the reason
	due     bool                         // a broker restart is required
}

// difference is how much the local copy and the leader's differ.
type difference struct {
	missing int64 // entries missing locally; negative if the leader is missing them
	times   int
}

// compare records one check. Once a difference is confirmed, it returns the number of entries missing locally, or a
// negative number if the leader is missing entries. Otherwise it returns 0.
func (d *corruptionDetector) compare(id geo.CommitLog, own, leader geo.Extent) int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	missing := int64(missingIn(own)) - int64(missingIn(leader))
	if own.First != leader.First || missing == 0 {
		delete(d.byLog, id)
		if own.First == leader.First && own.Last > 0 {
			delete(d.renewed, id)
		}
		return 0
	}
	if d.byLog == nil {
		d.byLog, d.renewed = map[geo.CommitLog]difference{}, map[geo.CommitLog]string{}
	}
	now := d.byLog[id]
	if now.missing != missing {
		now = difference{missing: missing}
	}
	now.times++
	d.byLog[id] = now
	if now.times < corruptAfter {
		return 0
	}
	delete(d.byLog, id)
	return missing
}

// missingIn counts the offsets between an extent's first and last without an entry.
func missingIn(e geo.Extent) uint64 { return e.Range().Len() - min(e.Entries, e.Range().Len()) }

// renew records that a copy must be fetched again.
func (d *corruptionDetector) renew(id geo.CommitLog, why string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.renewed[id], d.due = why, true
}

// takeRestartRequest returns errCorruptCopy once for each required broker restart.
func (d *corruptionDetector) takeRestartRequest() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.due {
		return nil
	}
	d.due = false
	return errCorruptCopy
}

// problems describes the copies that are being fetched again.
func (d *corruptionDetector) problems() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var texts []string
	for _, why := range d.renewed {
		texts = append(texts, why)
	}
	slices.Sort(texts)
	return texts
}
