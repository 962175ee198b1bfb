package replication

import (
	"context"
	"fmt"
	"time"

	"geomq/internal/admin/api"
)

// pause stops a log's link and scrubber for an operation on the copy.
type pause struct {
	link  chan struct{} // closed by the link's goroutine once the link has stopped
	scrub chan struct{} // likewise for the scrubber
	over  chan struct{} // closed by the requester when the pause ends
	since time.Time
}

// Pause runs work with exclusive access to the copy on this node.
func (c *Copy) Pause(ctx context.Context, work func(context.Context) error) error {
	p := &pause{link: make(chan struct{}), scrub: make(chan struct{}), over: make(chan struct{}), since: time.Now()}
	if !c.scrubs() {
		close(p.scrub)
	}
	if !c.begin(p) {
		return fmt.Errorf("%w: another operation has paused the link of %s", api.ErrRefused, c.ID)
	}
	defer c.end(p)
	for _, stopped := range []chan struct{}{p.link, p.scrub} {
		select {
		case <-stopped:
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
	c.initRequest()
	c.requestPause()
	return true
}

func (c *Copy) end(p *pause) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pause = nil
	c.unpaused = nil
	close(p.over)
}

// initRequest requires c.mu.
func (c *Copy) initRequest() {
	if c.unpaused == nil {
		c.unpaused, c.requestPause = context.WithCancel(context.Background())
	}
}

// pauseRequested returns a context that is cancelled once a pause is requested.
func (c *Copy) pauseRequested() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.initRequest()
	return c.unpaused
}

// waitOutPause acknowledges a requested pause and waits until it ends. It returns false if there is none. of selects
// the caller's acknowledgement channel.
func (c *Copy) waitOutPause(ctx context.Context, of func(*pause) chan struct{}) bool {
	c.mu.Lock()
	p := c.pause
	c.mu.Unlock()
	if p == nil {
		return false
	}
	select {
	case <-of(p): // closed by an earlier goroutine
	default:
		close(of(p))
	}
	select {
	case <-p.over:
	case <-ctx.Done():
	}
	return true
}

// untilPaused runs work until a pause is requested.
func (c *Copy) untilPaused(ctx, pauseRequested context.Context, work func(context.Context)) {
	working, stop := context.WithCancel(ctx)
	defer stop()
	unregister := context.AfterFunc(pauseRequested, stop)
	defer unregister()
	work(working)
}

func ofLink(p *pause) chan struct{}  { return p.link }
func ofScrub(p *pause) chan struct{} { return p.scrub }

// WaitReason returns why the link is not running, as a sentence and possibly a cause, and since when. why is empty if the
// link may run.
func (c *Copy) WaitReason() (why, cause string, since time.Time) {
	c.mu.Lock()
	pause := c.pause
	c.mu.Unlock()
	if pause != nil {
		return "paused until a running operation completes", "", pause.since
	}
	if why, since := c.Tuner().Paused(); why != "" {
		return why, api.LinkPaused, since
	}
	if !c.ID.Control() {
		return c.manager.Disk.LowReason(), api.LinkDiskFull, c.manager.Disk.Now().Since
	}
	return "", "", time.Time{}
}

// Paused reports whether an operation is working on the copy.
func (c *Copy) Paused() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.pause != nil
}

// Tuner returns the operator's settings for the copy's link.
func (c *Copy) Tuner() Tuner { return c.manager.Tuning.Tuner(c.Log) }
