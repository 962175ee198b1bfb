package logs

import (
	"context"
	"slices"

	"geomq/geo"
	"geomq/internal/checkpoint"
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
func (l *idleCache) Extent(ctx context.Context) (geo.Extent, error) {
	if seen, ok := l.tail.Recent(); ok && l.cached && sameExtent(seen, l.extent) {
		return l.extent, nil
	}
	l.cached, l.known = false, false
	extent, err := l.Stored.Extent(ctx)
	if err != nil {
		return geo.Extent{}, err
	}
	l.cached, l.extent = true, extent
	return extent, nil
}

func sameExtent(a, b geo.Extent) bool {
	return a.First == b.First && a.Last == b.Last && slices.Equal(a.Epochs, b.Epochs)
}

// Read invalidates the cache, because a sealer that has work to do needs the current state.
func (l *idleCache) Read(ctx context.Context, from geo.Offset) (mirror.Reader, error) {
	l.cached = false
	return l.Stored.Read(ctx, from)
}

// Unsealed queries the broker once per extent.
func (l *idleCache) Unsealed(ctx context.Context) (geo.Block, error) {
	if l.known {
		return l.unsealed, nil
	}
	block, err := l.Stored.Unsealed(ctx)
	l.unsealed, l.known = block, err == nil
	return block, err
}

func (l *idleCache) PutSeal(ctx context.Context, seal geo.Seal) error {
	l.known = false
	return l.Stored.PutSeal(ctx, seal)
}

func (l *idleCache) DropSeals(ctx context.Context, last geo.Offset) error {
	l.known = false
	return l.Stored.DropSeals(ctx, last)
}

func (l *idleCache) TrimSeals(ctx context.Context, first geo.Offset) error {
	l.known = false
	return l.Stored.TrimSeals(ctx, first)
}
