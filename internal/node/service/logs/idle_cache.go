package logs

import (
	"context"
	"slices"

	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
	"geomq/mirror"
)

// idleCache is the log that CacheWhileIdle returns.
type idleCache struct {
	Stored
	tail *checkpoint.Tail

	cached   bool
	extent   geo.Extent
	known    bool // unsealed is valid
	unsealed geo.Block
}

// CacheWhileIdle wraps an origin log for its sealer. Most logs are idle most of the time, so the broker is not queried
// again while tail shows the extent that the sealer saw last. The result is not safe for concurrent use.
func CacheWhileIdle(held Stored, tail *checkpoint.Tail) mirror.OriginLog {
	return &idleCache{Stored: held, tail: tail}
}

// Extent may be up to two seconds old, which only delays sealing.
func (c *idleCache) Extent(ctx context.Context) (geo.Extent, error) {
	if seen, ok := c.tail.Recent(); ok && c.cached && sameExtent(seen, c.extent) {
		return c.extent, nil
	}
	c.cached, c.known = false, false
	extent, err := c.Stored.Extent(ctx)
	if err != nil {
		return geo.Extent{}, err
	}
	c.cached, c.extent = true, extent
	return extent, nil
}

func sameExtent(a, b geo.Extent) bool {
	return a.First == b.First && a.Last == b.Last && slices.Equal(a.Epochs, b.Epochs)
}

// Read invalidates the cache, because a sealer that has work to do needs the current state.
func (c *idleCache) Read(ctx context.Context, from geo.Offset) (mirror.Reader, error) {
	c.cached = false
	return c.Stored.Read(ctx, from)
}

// Unsealed queries the broker once per extent.
func (c *idleCache) Unsealed(ctx context.Context) (geo.Block, error) {
	if c.known {
		return c.unsealed, nil
	}
	block, err := c.Stored.Unsealed(ctx)
	c.unsealed, c.known = block, err == nil
	return block, err
}

func (c *idleCache) PutSeal(ctx context.Context, seal geo.Seal) error {
	c.known = false
	return c.Stored.PutSeal(ctx, seal)
}

func (c *idleCache) DropSeals(ctx context.Context, last geo.Offset) error {
	c.known = false
	return c.Stored.DropSeals(ctx, last)
}

func (c *idleCache) TrimSeals(ctx context.Context, first geo.Offset) error {
	c.known = false
	return c.Stored.TrimSeals(ctx, first)
}
