package blocks

import (
	"sync"
	"time"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

const (
	// maxHold is how long consumers wait for a repair that makes no progress.
	maxHold = 10 * time.Second
	// holdInterval is how often a hold is extended to new consumers.
	holdInterval = 20 * time.Millisecond
)

// hold keeps the consumers of a copy from skipping entries that are about to be restored.
type hold struct {
	mu      sync.Mutex // guards the fields below
	through geo.Offset // the last damaged offset, or 0 if consumers may run
	until   time.Time
	running bool // a goroutine applies the hold
}

// HoldConsumers stops the consumers that have not passed an offset, for ten seconds or until ReleaseConsumers. Call it again to extend
// the time. The broker also calls it by itself when it finds damage, so a copy that Holding reports must be checked.
func (c *Copy) HoldConsumers(through geo.Offset) {
	if c.guard != nil && c.guard.holdLater(through) {
		_ = c.guard.tracker.HoldConsumers(through, jsapi.ReaderDescription) // applyHold reports the error
	}
}

// ReleaseConsumers ends a hold.
func (c *Copy) ReleaseConsumers() {
	if c.guard == nil {
		return
	}
	h := &c.guard.hold
	h.mu.Lock()
	defer h.mu.Unlock()
	h.through = 0
}

// Holding reports whether consumers are held.
func (c *Copy) Holding() bool {
	if c.guard == nil {
		return false
	}
	h := &c.guard.hold
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.through > 0
}

// holdLater starts or extends a hold without waiting for the consumers. It reports false if holds are turned off.
func (g *guard) holdLater(through geo.Offset) bool {
	if !g.manager.cfg.RepairsInPlace {
		return false
	}
	h := &g.hold
	h.mu.Lock()
	defer h.mu.Unlock()
	h.through = through
	h.until = time.Now().Add(maxHold)
	if !h.running {
		h.running = true
		go g.applyHold()
	}
	return true
}

// applyHold holds the consumers until the hold ends or the store is closed, and then resumes them.
func (g *guard) applyHold() {
	for {
		through := g.hold.current(g.tracker.Closed())
		err := g.tracker.HoldConsumers(through, jsapi.ReaderDescription)
		if through > 0 {
			time.Sleep(holdInterval)
			continue
		}
		if err != nil {
			g.manager.cfg.Log.Warn("could not make the consumers of a log wait for its repair", "log", g.id.String(), "error", err)
		}
		if g.hold.finish() {
			return
		}
	}
}

// current returns the offset that consumers must not pass, or 0.
func (h *hold) current(closed bool) geo.Offset {
	h.mu.Lock()
	defer h.mu.Unlock()
	if closed || time.Now().After(h.until) {
		h.through = 0
	}
	return h.through
}

// finish reports whether applyHold may return, which it may not if another hold has begun.
func (h *hold) finish() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running = h.through > 0
	return !h.running
}
