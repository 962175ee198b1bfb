package replicas

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/mirror"
	"geomq/node/steps"
)

// pull runs the log's link once repair allows it, and as long as the disk has free space for replicas, the link is not
// paused, and no operation works on the copy. Control logs replicate even without free space: they are small, and may
// carry the operation that frees it.
func (c *Copy) pull(ctx context.Context, mend *mend) {
	for ctx.Err() == nil {
		asked := c.asked() // read before the pause, so that no request is missed
		if c.standStill(ctx, ofLink) || !mend.await(ctx, asked) || !c.awaitRoom(ctx, asked) || !c.Tuner().Await(ctx, asked) {
			continue
		}
		c.untilAsked(ctx, asked, func(ctx context.Context) {
			working, stop := context.WithCancel(ctx)
			var watching sync.WaitGroup
			if !c.ID.Control() {
				c.Tuner().Tune() // before the first session begins
				watching.Go(func() {
					c.keeper.Disk.AwaitScarcity(working)
					stop()
				})
				watching.Go(func() {
					c.Tuner().Abide(working)
					stop()
				})
			}
			c.Link.Run(working)
			stop()
			watching.Wait()
		})
	}
}

// awaitSpace blocks until the disk has space for the replica. It returns false if an operation requests the copy or ctx
// is cancelled first.
func (c *Copy) awaitRoom(ctx context.Context, asked <-chan struct{}) bool {
	for {
		may, changed := c.keeper.Disk.Pulls()
		if may || c.ID.Control() {
			return true
		}
		select {
		case <-changed:
		case <-asked:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// initPosition tells a link that is not running yet, for example because the disk is full, where its replica ends.
func (c *Copy) stand(ctx context.Context) {
	if c.Link.Stood() {
		return
	}
	held, err := c.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) {
		c.Link.Stand(0)
	}
	if err != nil {
		return // retried at the next tick
	}
	if extent, err := held.Extent(ctx); err == nil {
		c.Link.Stand(extent.Last)
	}
}

// reportedState is the link state that was last recorded in the control log.
type news struct {
	halted bool
	well   bool // no record says that it is halted
	from   geo.Region
}

// report records an event if the link has halted or switched holders.
func (c *Copy) tell(told news, s mirror.LinkStatus) news {
	at := fmt.Sprintf("the link of %s into %s", c.ID, c.Region)
	switch halted := s.State == mirror.StateHalted; {
	case halted && !told.halted:
		c.Event(control.LinkHalted, fmt.Sprintf("%s is halted (%s): %s", at, s.Cause, s.Reason))
		told.halted, told.well = true, false
	case s.State == mirror.StateStreaming && !told.well:
		told.halted, told.well = false, c.tellGoesOn(told.halted)
	}
	if s.State != mirror.StateStreaming || s.From == told.from {
		return told
	}
	if told.from != "" || !s.Origin {
		c.Event(control.LinkHolder, fmt.Sprintf("%s pulls from %s%s", at, s.From, steps.Because(s.Why)))
	}
	told.from = s.From
	return told
}

// reportResumed replaces a record from this or an earlier run that the link is halted. It returns false while it is
// unknown whether there is one.
func (c *Copy) tellGoesOn(halted bool) (told bool) {
	key := c.Key(control.LinkHalted)
	last, known := c.keeper.Told(key)
	if halted || known && last.Kind == control.LinkHalted {
		c.Record(control.Record{
			Kind: control.LinkStreaming, Key: key, Log: c.ID.Stream(),
			Text: fmt.Sprintf("the link of %s into %s has resumed", c.ID, c.Region),
		})
	}
	return halted || known
}
