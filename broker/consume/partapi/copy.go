package partapi

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"geomq/broker/log/part"
	"geomq/geo"
)

// verifiedFor is how long the index is trusted for entries that have passed their checks. A store keeps the index of the entries
// that it has read in memory for longer, so later damage to their files does not affect it.
const verifiedFor = time.Minute

// Copy reads this broker's copy of a part, which may be that of a follower. It is not safe for concurrent use.
type Copy struct {
	id      geo.CommitLog
	store   part.Store
	reasons part.Reasons
	memo    *memo
}

// Local returns this broker's copy of a part, or part.ErrNoCopy.
func (r *Reader) Local(id geo.CommitLog) (*Copy, error) {
	store, err := r.stores.Open(id)
	if err != nil {
		r.memos.Delete(id)
		return nil, err
	}
	known, _ := r.memos.Load(id)
	m, _ := known.(*memo)
	if m == nil || m.closed != store.Closed() { // the copy has been replaced
		m = &memo{closed: store.Closed()}
		r.memos.Store(id, m)
	}
	return &Copy{id: id, store: store, reasons: r.reasons, memo: m}, nil
}

// Extent returns the offsets that retention has not removed. It is the zero range before the first entry.
func (c *Copy) Extent() geo.Range {
	if extent := c.store.Extent(); extent.Last > 0 {
		return extent.Range
	}
	return geo.Range{}
}

// Count is like that of a Reader.
func (c *Copy) Count(topics geo.Topics, after geo.Offset) (uint64, error) {
	n, _, err := c.store.Count(topics, after)
	return n, err
}

// Search is like that of a Reader.
func (c *Copy) Search(s Search) (Page, error) {
	page, err := c.search(s)
	c.visited(page.Through)
	return page, err
}

func (c *Copy) search(search Search) (Page, error) {
	if search.PassDamage {
		everything := knownReasons{{First: 1, Last: math.MaxInt64}}
		return c.searcher(everything).search(&search)
	}
	return withRule(c, func(s *searcher) (Page, error) { return s.search(&search) })
}

// visited keeps a reader that moves through a whole part from filling the memory with the store's caches.
func (c *Copy) visited(offset geo.Offset) {
	if cached, ok := c.store.(interface{ Visited(geo.Offset) }); ok {
		cached.Visited(offset)
	}
}

func (c *Copy) searcher(reasons part.Reasons) *searcher {
	return &searcher{Checked: part.NewChecked(c.id, c.store, reasons), copy: c}
}

// withRule runs a read under the rule for holes. A query for their reasons costs more than most reads, so it first uses the
// reasons that are known already.
func withRule[T any](c *Copy, read func(*searcher) (T, error)) (T, error) {
	result, err := read(c.searcher(c.memo.known()))
	damage, isDamage := errors.AsType[*part.DamageError](err)
	if !isDamage {
		return result, err
	}
	c.memo.addSuspect(damage.Offset)
	result, err = read(c.searcher(currentReasons{c.reasons, c.memo}))
	if damage, isDamage := errors.AsType[*part.DamageError](err); isDamage {
		c.memo.addSuspect(damage.Offset)
	}
	return result, err
}

// knownReasons implements part.Reasons without queries or reports.
type knownReasons geo.Ranges

func (k knownReasons) Explained(context.Context, geo.CommitLog) (geo.Ranges, error) {
	return geo.Ranges(k), nil
}

func (knownReasons) Suspect(geo.CommitLog, geo.Offset) {}

// currentReasons queries the reasons, and keeps them in a memo.
type currentReasons struct {
	part.Reasons
	memo *memo
}

func (c currentReasons) Explained(ctx context.Context, id geo.CommitLog) (geo.Ranges, error) {
	explained, err := c.Reasons.Explained(ctx, id)
	if err == nil {
		c.memo.mu.Lock()
		defer c.memo.mu.Unlock()
		c.memo.explained = explained
		c.memo.suspects = geo.Minus(c.memo.suspects, explained)
	}
	return explained, err
}

// memo has what earlier queries have learned about one copy.
type memo struct {
	closed <-chan struct{} // identifies the copy
	// newest is held during a search for the newest entries. Such a search can make the index drop a corrupt entry, which
	// a concurrent one would then pass, because it is not a suspect yet.
	newest sync.Mutex

	mu        sync.Mutex // guards the fields below, whose ranges are immutable
	explained geo.Ranges
	// suspects has the offsets at which damage was found. They may have been repaired.
	suspects geo.Ranges
	// verified has offsets that were read without damage since verifiedAt.
	verified   geo.Ranges
	verifiedAt time.Time
}

func (m *memo) known() knownReasons {
	m.mu.Lock()
	defer m.mu.Unlock()
	return knownReasons(m.explained)
}

func (m *memo) addSuspect(offset geo.Offset) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.suspects = geo.Union(m.suspects, geo.Ranges{{First: offset, Last: offset}})
}

func (m *memo) suspectsIn(r geo.Range) geo.Ranges {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.suspects.Intersect(r)
}

// unverified returns the offsets of r that have not been verified recently.
func (m *memo) unverified(r geo.Range) geo.Ranges {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.verifiedAt) > verifiedFor {
		m.verified = nil
		m.verifiedAt = time.Now()
	}
	return geo.Minus(geo.Ranges{r}, m.verified)
}

func (m *memo) addVerified(r geo.Range) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.verified = geo.Union(m.verified, geo.Ranges{r})
}
