package mirror

import (
	"slices"
	"sync"
	"time"
)

// Stored chunks need a fraction of the CPU time of a compression stream, but more bytes. A source therefore sends them
// only while the network keeps up. Credit cannot show that, because a busy sink delays it just as a full path does. The sink sends a
// receipt when frames arrive instead, and a late receipt indicates a queue.
const (
	// receiptInterval is the number of uncompressed bytes between two receipts.
	receiptInterval = 1 << 20
	// A path has room from a queueing delay below maxDelay, until all delays during fullAfter have been longer. A burst or a busy
	// CPU delays only some receipts.
	maxDelay  = 20 * time.Millisecond
	fullAfter = 250 * time.Millisecond
	// minTimedFrame is the size of the frames whose times are remembered. A link with smaller ones is too quiet to send chunks.
	minTimedFrame = 4 << 10
	// maxUnreceipted bounds the frames that are remembered, since a sink need not send receipts.
	maxUnreceipted = 1024
)

// byteMark is the time at which a session's uncompressed bytes reached a total.
type byteMark struct {
	bytes uint64
	at    time.Time
}

// pathGauge estimates from receipts whether a session's path has room. The zero value knows of no room, and is safe for concurrent use.
type pathGauge struct {
	mu          sync.Mutex    // guards the fields below
	roundTrip   time.Duration // the shortest time until a reply
	unreceipted []byteMark
	room        bool
	lateSince   time.Time // zero if the last receipt was punctual
}

// answered records the time from the Welcome to a reply.
func (g *pathGauge) answered(elapsed time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.roundTrip == 0 {
		g.roundTrip = elapsed
	}
}

func (g *pathGauge) hasRoom() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.room
}

// sent records that a frame has left.
func (g *pathGauge) sent(frame byteMark) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.unreceipted) == maxUnreceipted {
		g.unreceipted = g.unreceipted[1:]
	}
	g.unreceipted = append(g.unreceipted, frame)
	// A sink under a rate limit sends no receipts.
	oldest := g.unreceipted[0]
	if frame.bytes-oldest.bytes > 2*receiptInterval && frame.at.Sub(oldest.at) > g.roundTrip+fullAfter {
		g.room = false
	}
}

// received records a receipt.
func (g *pathGauge) received(receipt byteMark) {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.IndexFunc(g.unreceipted, func(frame byteMark) bool { return frame.bytes == receipt.bytes })
	if i < 0 {
		return
	}
	delay := receipt.at.Sub(g.unreceipted[i].at)
	g.unreceipted = g.unreceipted[i+1:]
	g.roundTrip = min(g.roundTrip, delay)
	switch {
	case delay-g.roundTrip < maxDelay:
		g.room = true
		g.lateSince = time.Time{}
	case g.lateSince.IsZero():
		g.lateSince = receipt.at
	case receipt.at.Sub(g.lateSince) >= fullAfter:
		g.room = false
	}
}
