package virtual

import (
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"geomq/geo"
)

const (
	// maxFamilies is how many ordered consumers a broker remembers, and familyTimeout for how long after their last use.
	maxFamilies   = 2 * maxEphemerals
	familyTimeout = 15 * time.Minute
)

// family identifies an ordered consumer. Its client recreates it under generated names that share a prefix. The zero
// value stands for any other consumer.
type family struct {
	prefix string
	scope  string // the log and the filters
}

// familyOf returns the family of a consumer. name is the client's, and stored the one in the logs' account.
func familyOf(name, stored string, log geo.LogName, topics geo.Topics) family {
	if !orderedName.MatchString(name) {
		return family{}
	}
	return family{prefix: stored[:strings.LastIndexByte(stored, '_')], scope: fmt.Sprint(log, topics)}
}

// families holds the last cursor of each ordered consumer. The next consumer inherits its start, and also its position
// if its numbers are sums.
type families struct {
	mu   sync.Mutex // guards last
	last map[family]familyEntry
}

type familyEntry struct {
	cursor *cursor
	usedAt time.Time
}

// lastOf returns the last cursor of a family, or nil.
func (f *families) lastOf(id family) *cursor {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.last[id].cursor
}

// add makes c the last cursor of its family.
func (f *families) add(c *cursor) {
	if c.family.prefix == "" {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.last[c.family] = familyEntry{cursor: c, usedAt: time.Now()}
	if len(f.last) <= maxFamilies {
		return
	}
	oldest := c.family
	for id, e := range f.last {
		if e.usedAt.Before(f.last[oldest].usedAt) {
			oldest = id
		}
	}
	delete(f.last, oldest)
}

// renew keeps the family of c from expiring.
func (f *families) renew(c *cursor) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.last[c.family].cursor == c {
		f.last[c.family] = familyEntry{cursor: c, usedAt: time.Now()}
	}
}

func (f *families) removeExpired() {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.last, func(_ family, e familyEntry) bool { return time.Since(e.usedAt) > familyTimeout })
}
