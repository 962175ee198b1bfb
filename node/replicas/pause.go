package replicas

import (
	"context"
	"fmt"
	"sync"
	"time"

	"geomq/admin"
)

// pause is one of a log's link and scrubber, for somebody who works on the copy.
type pause struct {
	link  chan struct{} // closed by the link's runner when the link stands still
	scrub chan struct{} // the same of the scrubber
	over  chan struct{} // closed by who has asked for the pause
	since time.Time
}

// Pause runs work while nobody else of this node touches the copy.
func (c *Copy) Pause(ctx context.Context, work func(context.Context) error) error {
	p := &pause{link: make(chan struct{}), scrub: make(chan struct{}), over: make(chan struct{}), since: time.Now()}
	if !c.rereads() {
		close(p.scrub)
	}
	if !c.begin(p) {
		return fmt.Errorf("%w: another order has the link of %s rest just now", admin.ErrRefused, c.ID)
	}
	defer c.end(p)
	for _, still := range []chan struct{}{p.link, p.scrub} {
		select {
		case <-still:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return work(ctx)
}

func (c *Copy) begin(p *pause) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pause != nil {
		return false
	}
	c.pause = p
	close(c.asking())
	return true
}

func (c *Copy) end(p *pause) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pause, c.ask = nil, nil
	close(p.over)
}

// asking needs the lock.
func (c *Copy) asking() chan struct{} {
	if c.ask == nil {
		c.ask = make(chan struct{})
	}
	return c.ask
}

// asked is closed while somebody wants a pause.
func (c *Copy) asked() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.asking()
}

// standStill waits until the pause is over that somebody wants; it is false where nobody does. of
// names the caller's own channel.
func (c *Copy) standStill(ctx context.Context, of func(*pause) chan struct{}) bool {
	c.mu.Lock()
	p := c.pause
	c.mu.Unlock()
	if p == nil {
		return false
	}
	select {
	case <-of(p): // by a runner before this one
	default:
		close(of(p))
	}
	select {
	case <-p.over:
	case <-ctx.Done():
	}
	return true
}

// untilAsked runs work until somebody wants a pause.
func (c *Copy) untilAsked(ctx context.Context, asked <-chan struct{}, work func(context.Context)) {
	working, stop := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-working.Done():
		case <-asked:
			stop()
		}
	})
	work(working)
	stop()
	watching.Wait()
}

func ofLink(p *pause) chan struct{}  { return p.link }
func ofScrub(p *pause) chan struct{} { return p.scrub }

// Waits says why the link does not run, in a sentence and, where there is one, in a word, and since
// when; nothing where it may.
func (c *Copy) Waits() (why, cause string, since time.Time) {
	c.mu.Lock()
	pause, mending := c.pause, c.mending
	c.mu.Unlock()
	if mending.text != "" && (mending.holds || pause != nil) {
		return mending.text, "", mending.since
	}
	if pause != nil {
		return "an order has it rest, and lets it go on when it is done", "", pause.since
	}
	if why, since := c.Tuner().Paused(); why != "" {
		return why, admin.LinkPaused, since
	}
	if !c.ID.Control() {
		return c.keeper.Disk.Scarcity(), admin.LinkNoRoom, c.keeper.Disk.Now().Since
	}
	return "", "", time.Time{}
}

// Paused tells whether somebody works on the copy.
func (c *Copy) Paused() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pause != nil
}
