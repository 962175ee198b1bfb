package virtual

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unique"

	"geomq/geo"
)

const (
	// cursorHistory is how many deliveries a cursor can undo at least. It exceeds what flow control lets a client buffer.
	cursorHistory = 5000
	// maxCursors is how many cursors a broker keeps, including those of deleted consumers.
	maxCursors = 2 * maxEphemerals
	// cursorTimeout is how long the cursor of a deleted consumer is kept.
	cursorTimeout = 15 * time.Minute
)

// cursor tracks the position of a consumer without acknowledgements. An ordered consumer is recreated by its client at the
// sequence of the last message that it processed, and the cursor translates that sequence back to a position.
type cursor struct {
	// name and connection identify the consumer and its client. The scope is its stream and filters.
	name, connection, scope string
	// family is what the generated names of all consumers behind one ordered consumer begin with. It is empty for other names.
	family string
	start  *start // that of the consumer

	mu       sync.Mutex
	closed   time.Time // zero while the consumer exists
	position position
	sequence uint64 // sequence that corresponds to position
	history  []step // oldest first
}

// step records the offset that a part had before a delivery.
type step struct {
	part   unique.Handle[geo.CommitLog]
	before geo.Offset
}

// sequenceOf returns the sequence that the cursor would have after a message.
func (c *cursor) sequenceOf(part geo.CommitLog, offset geo.Offset) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sequence + uint64(offset-c.position[part])
}

// advance moves the cursor to a delivered message.
func (c *cursor) advance(part geo.CommitLog, offset geo.Offset) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.history) == 2*cursorHistory {
		c.history = slices.Delete(c.history, 0, cursorHistory)
	}
	before := c.position[part]
	c.history = append(c.history, step{unique.Make(part), before})
	c.position[part], c.sequence = offset, c.sequence+uint64(offset-before)
}

// at returns the position that the cursor had at a sequence, or nil.
func (c *cursor) at(sequence uint64) position {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, current := maps.Clone(c.position), c.sequence
	for i := len(c.history) - 1; i >= 0 && current > sequence; i-- {
		undo := c.history[i]
		current -= uint64(p[undo.part.Value()] - undo.before)
		p[undo.part.Value()] = undo.before
	}
	if current != sequence {
		return nil
	}
	return p
}

func (c *cursor) current() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sequence
}

func (c *cursor) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = time.Now()
}

func (c *cursor) expired() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.closed.IsZero() && time.Since(c.closed) > cursorTimeout
}

// cursorCache holds the newest cursors of a broker.
type cursorCache struct {
	mu      sync.Mutex
	cursors []*cursor // oldest first
}

func (cc *cursorCache) add(c *cursor) {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	previous := predecessor(c.name)
	cc.cursors = slices.DeleteFunc(cc.cursors, func(old *cursor) bool { return old.scope == c.scope && (old.name == previous || old.name == c.name) })
	cc.cursors = append(cc.cursors, c)
	if len(cc.cursors) > maxCursors {
		cc.cursors = slices.Delete(cc.cursors, 0, 1)
	}
}

func (cc *cursorCache) removeExpired() {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	cc.cursors = slices.DeleteFunc(cc.cursors, (*cursor).expired)
}

// resume returns the position at which next continues an earlier consumer, or nil if that is unknown.
//
// Different positions can have the same sequence, so only the consumer's own predecessor may be used. Newer clients
// number their consumers. For the others, any consumer of the same connection is a candidate, and the earliest offsets win.
func (cc *cursorCache) resume(next *cursor, sequence uint64) (found position) {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	for _, c := range cc.cursors {
		if !c.mayPrecede(next) {
			continue
		}
		p := c.at(sequence)
		if found == nil {
			found = p
		} else if p != nil {
			for part, offset := range found {
				found[part] = min(offset, p[part])
			}
		}
	}
	return found
}

// mayPrecede reports whether next may be the consumer that continues c.
func (c *cursor) mayPrecede(next *cursor) bool {
	if previous := predecessor(next.name); previous != "" {
		return c.scope == next.scope && c.name == previous
	}
	return c.scope == next.scope && c.connection == next.connection
}

// relative returns a cursor of next's family, or nil.
func (cc *cursorCache) relative(next *cursor) *cursor {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	for _, c := range cc.cursors {
		if c.family == next.family && c.scope == next.scope {
			return c
		}
	}
	return nil
}

// startOf returns the start of the consumer that next continues at a sequence. It returns nil if the candidates differ.
func (cc *cursorCache) startOf(next *cursor, sequence uint64) (found *start) {
	cc.mu.Lock()
	defer cc.mu.Unlock()
	for _, c := range cc.cursors {
		if !c.mayPrecede(next) || c.at(sequence) == nil {
			continue
		}
		if c.start == nil || found != nil && found != c.start {
			return nil
		}
		found = c.start
	}
	return found
}

// predecessor returns "name_1" for "name_2", and "" if the name is not numbered.
func predecessor(name string) string {
	i := strings.LastIndexByte(name, '_')
	serial, err := strconv.ParseUint(name[i+1:], 10, 32)
	if i < 0 || err != nil || serial == 0 {
		return ""
	}
	return fmt.Sprintf("%s_%d", name[:i], serial-1)
}
