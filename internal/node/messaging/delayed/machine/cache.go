package machine

// cache is a map that keeps at least the newest keptFingerprints entries, and at most twice as many. The zero value is
// ready to use.
type cache[K comparable, V any] struct{ newer, older map[K]V }

func (c *cache[K, V]) put(key K, value V) {
	if c.newer == nil || len(c.newer) >= keptFingerprints {
		c.older = c.newer
		c.newer = map[K]V{}
	}
	c.newer[key] = value
}

func (c *cache[K, V]) get(key K) (V, bool) {
	value, ok := c.newer[key]
	if !ok {
		value, ok = c.older[key]
	}
	return value, ok
}
