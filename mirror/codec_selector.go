package mirror

import (
	"slices"
	"sync"
	"time"
)

// S2 needs a fraction of zstd's CPU time, but almost twice its bytes. A source that catches up therefore uses S2 only while
// the network keeps up, and zstd would take much of its time. Credit cannot show the first condition, because a busy sink
// delays it just as a full path does. The sink sends a receipt when frames arrive instead, and a late receipt indicates a queue.
const (
	// receiptInterval is the number of uncompressed bytes between two receipts.
	receiptInterval = 1 << 20
	// minReceipts is the number of receipts over which a backlog is measured, so that steady traffic and bursts keep zstd.
	minReceipts = 4
	// S2 starts below the queueing delay shortDelay, and ends above longDelay.
	shortDelay = 10 * time.Millisecond
	longDelay  = 50 * time.Millisecond
	// minCompressionShare is the fraction of the time that zstd must need at the current rate.
	minCompressionShare = 0.25
	// maxUnreceipted bounds the frames that are remembered, since a sink need not send receipts.
	maxUnreceipted = 1024
)

// byteMark is the time at which a session's uncompressed bytes reached a total.
type byteMark struct {
	bytes uint64
	at    time.Time
}

// codecSelector decides when a session uses S2 instead of zstd. The zero value selects zstd, and is safe for concurrent use.
type codecSelector struct {
	mu        sync.Mutex    // guards the fields below
	roundTrip time.Duration // the shortest time until a reply
	zstdCost  float64       // recent seconds per byte
	// The remaining fields belong to the current backlog.
	catchingUp  bool
	unreceipted []byteMark
	receipts    []byteMark // the most recent ones
	s2          bool
}

// answered records the time from the Welcome to a reply.
func (c *codecSelector) answered(elapsed time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.roundTrip == 0 {
		c.roundTrip = elapsed
	}
}

// useS2 reports whether the next frame uses S2. more reports whether further entries are waiting.
func (c *codecSelector) useS2(more bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.catchingUp = more
	if !more {
		c.unreceipted = nil
		c.receipts = nil
		c.s2 = false
	}
	return c.s2
}

// compressed records how long zstd took for a frame of a backlog.
func (c *codecSelector) compressed(bytes uint32, elapsed time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.zstdCost += (elapsed.Seconds()/float64(bytes) - c.zstdCost) / 8
}

// sent records that a frame has left.
func (c *codecSelector) sent(frame byteMark) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.catchingUp {
		return
	}
	if len(c.unreceipted) == maxUnreceipted {
		c.unreceipted = c.unreceipted[1:]
	}
	c.unreceipted = append(c.unreceipted, frame)
}

// received records a receipt, and selects the codec.
func (c *codecSelector) received(receipt byteMark) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.unreceipted, func(frame byteMark) bool { return frame.bytes == receipt.bytes })
	if i < 0 {
		c.s2 = false
		return
	}
	delay := receipt.at.Sub(c.unreceipted[i].at)
	c.unreceipted = c.unreceipted[i+1:]
	c.roundTrip = min(c.roundTrip, delay)
	c.receipts = append(c.receipts, receipt)
	if len(c.receipts) < minReceipts {
		return
	}
	oldest := c.receipts[0]
	if len(c.receipts) > 16*minReceipts { // spans more than the credit, after which the source may have to wait
		c.receipts = c.receipts[1:]
	}
	zstdSeconds := c.zstdCost * float64(receipt.bytes-oldest.bytes)
	shortOfCPU := zstdSeconds > minCompressionShare*receipt.at.Sub(oldest.at).Seconds()
	maxDelay := shortDelay
	if c.s2 {
		maxDelay = longDelay
	}
	c.s2 = shortOfCPU && delay-c.roundTrip < maxDelay
}
