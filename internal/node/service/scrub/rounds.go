package scrub

import (
	"time"

	"geomq/geo"
)

const (
	// blocksPerStep is how many blocks are read before the RateLimiter is released.
	blocksPerStep = 64
	// maxAttempts is how often an unreadable block is tried in one round.
	maxAttempts = 3
	// idleInterval is the polling interval for a log without sealed blocks.
	idleInterval = 10 * time.Second
)

// rounds schedules the blocks to read: first the newest, then repeated rounds over all blocks from the oldest. It is a
// pure state machine.
type rounds struct {
	every time.Duration // minimum interval between the starts of two rounds

	oldest   geo.Block // the first completely retained block
	warm     bool      // the startup pass over the newest blocks has been planned
	running  bool
	full     bool // the current or last round covers all blocks
	next     geo.Block
	attempts int       // failed attempts to read next
	end      geo.Block // end of the current round
	began    time.Time

	ended time.Time     // when the last full round ended; zero before the first
	took  time.Duration // how long it took
}

// plan returns the blocks [first, end) to read now, or how long to wait. oldest is the first completely retained block,
// sealed is the first block without a seal, and recent returns the first block to read at startup.
func (r *rounds) plan(now time.Time, oldest, sealed geo.Block, recent func() (geo.Block, error)) (first, end geo.Block, wait time.Duration, err error) {
	r.oldest = oldest
	if r.running {
		if r.next = max(r.next, oldest); r.next < r.end {
			return r.next, min(r.next+blocksPerStep, r.end), 0, nil
		}
		r.finish(now)
	}
	if oldest >= sealed {
		return 0, 0, idleInterval, nil
	}
	from := oldest
	switch {
	case !r.warm:
		if from, err = recent(); err != nil {
			return 0, 0, 0, err
		}
		r.warm, from = true, min(max(from, oldest), sealed)
	case r.full:
		if wait = r.began.Add(r.every).Sub(now); wait > 0 {
			return 0, 0, wait, nil
		}
	}
	r.running, r.full = true, from == oldest
	r.next = from
	r.end = sealed
	r.began = now
	return r.plan(now, oldest, sealed, recent)
}

// read records that all blocks before next have been read.
func (r *rounds) read(next geo.Block) {
	if next > r.next {
		r.next, r.attempts = next, 0
	}
}

// failed records that block could not be read. It is skipped after maxAttempts.
func (r *rounds) failed(block geo.Block) {
	r.read(block)
	r.attempts++
	if r.attempts == maxAttempts {
		r.read(block + 1)
	}
}

func (r *rounds) finish(now time.Time) {
	r.running = false
	if r.full {
		r.ended, r.took = now, now.Sub(r.began)
	}
}
