package logs

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/internal/node/service/ledger"
)

// counts caches the number of ledger entries per log.
type counts struct {
	journal *logstore.Journal

	// Only the caller of Count uses these fields.
	at   time.Time
	last uint64 // the journal's last record

	Changed atomic.Bool // records were removed since the last count

	mu   sync.Mutex                   // guards sums
	sums map[geo.CommitLog]ledger.Sum // copy on write
}

// Counted returns the result of the last Count.
func (c *counts) Counted() map[geo.CommitLog]ledger.Sum {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sums
}

// Count recounts the ledger, unless it did so recently or nothing has changed. On error the previous counts remain. It
// must not be called concurrently.
func (c *counts) Count(ctx context.Context, l *ledger.Ledger) {
	if time.Since(c.at) < countInterval {
		return
	}
	last, err := c.journal.Last(ctx)
	if err != nil {
		return
	}
	if last == c.last && c.Counted() != nil {
		// No record was added since the last count, but some may have been removed.
		removed := c.Changed.Swap(false)
		if !removed {
			return
		}
	}
	sums, err := l.Summary(ctx)
	if err != nil && !errors.Is(err, ledger.ErrRecord) {
		c.Changed.Store(true) // otherwise the next call would not count a removal
		return
	}
	counted := make(map[geo.CommitLog]ledger.Sum, len(sums))
	for _, sum := range sums {
		counted[sum.Log] = sum
	}
	c.at, c.last = time.Now(), last
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sums = counted
}
