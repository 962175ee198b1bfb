package commitlog

import (
	"container/list"
	"sync"

	"geomq/geo/chunk"
)

// Cache has the most recently used decoded chunks, indexes and summaries of any number of logs. It is safe for concurrent use.
type Cache struct {
	mu    sync.Mutex
	free  int64
	limit int64
	items map[cacheKey]*list.Element
	order list.List // of *cacheItem, the most recently used first
}

// cacheKey names a segment by its address. Its ID would not do, because a reopened log writes other chunks at the same positions.
type cacheKey struct {
	segment *segment
	// position is that of a chunk, or indexPosition or summaryPosition.
	position int64
	// detail is that of a chunk. For the chunk.Index of a run that begins there, it is the negated number of its chunks.
	detail chunk.Detail
	// unexpanded is set instead for a chunk of the tail.
	unexpanded *chunk.Chunk
}

const indexPosition, summaryPosition = -1, -2

type cacheItem struct {
	key   cacheKey
	value any
	bytes int64
	// idle is set if the item has not been used since the last Expire.
	idle bool
}

// itemOverhead is the memory that the Cache itself needs for an item.
const itemOverhead = 192

// NewCache returns a Cache that uses at most the given memory.
func NewCache(bytes int64) *Cache {
	return &Cache{free: bytes, limit: bytes, items: map[cacheKey]*list.Element{}}
}

// get returns an item, or nil.
func (c *Cache) get(key cacheKey) any {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	element := c.items[key]
	if element == nil {
		return nil
	}
	c.order.MoveToFront(element)
	item := element.Value.(*cacheItem)
	item.idle = false
	return item.value
}

// put adds or replaces an item, unless it is larger than the Cache.
func (c *Cache) put(key cacheKey, value any, bytes int) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.items[key]; old != nil {
		c.evict(old)
	}
	item := &cacheItem{key: key, value: value, bytes: int64(bytes) + itemOverhead}
	if item.bytes > c.limit {
		return
	}
	for c.free < item.bytes {
		c.evict(c.order.Back())
	}
	c.free -= item.bytes
	c.items[key] = c.order.PushFront(item)
}

// Expire evicts the chunks and subject indexes that have not been used since its previous call. The indexes and
// summaries of segments are much smaller, and stay.
func (c *Cache) Expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, element := range c.items {
		item := element.Value.(*cacheItem)
		if item.idle && key.position >= 0 {
			c.evict(element)
		}
		item.idle = true
	}
}

func (c *Cache) evict(element *list.Element) {
	item := c.order.Remove(element).(*cacheItem)
	delete(c.items, item.key)
	c.free += item.bytes
}
