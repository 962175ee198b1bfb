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

// pull runs the log's link from when mend lets it, while the disk has room for
// replicas, no order has it rest, and nobody works on the copy. Control logs are small and go on without room:
// they may say what to do about it.
func (c *Copy) pull(ctx context.Context, mend *mend) {
	for ctx.Err() == nil {
		asked := c.asked() // looked at before the pause is, so that none is missed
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

// awaitRoom waits until the disk has room for the replica; it is false where an
// order or ctx's end came first.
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

// stand has a link that doesn't run yet, as without room, know where its replica ends.
func (c *Copy) stand(ctx context.Context) {
	if c.Link.Stood() {
		return
	}
	held, err := c.Lookup(ctx)
	if errors.Is(err, mirror.ErrNoLog) {
		c.Link.Stand(0)
	}
	if err != nil {
		return // the next pulse looks again
	}
	if extent, err := held.Extent(ctx); err == nil {
		c.Link.Stand(extent.Last)
	}
}

// news is what was last told of a link.
type news struct {
	halted bool
	well   bool // no record says that it is halted
	from   geo.Region
}

// tell records that the link is halted, or pulls from another holder than before.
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

// tellGoesOn records that a link is well again, in place of the record that it was
// halted: in this run, or in an earlier one. It is false while that is not known.
func (c *Copy) tellGoesOn(halted bool) (told bool) {
	key := c.Key(control.LinkHalted)
	last, known := c.keeper.Told(key)
	if halted || known && last.Kind == control.LinkHalted {
		c.Record(control.Record{
			Kind: control.LinkStreaming, Key: key, Log: c.ID.Stream(),
			Text: fmt.Sprintf("the link of %s into %s goes on", c.ID, c.Region),
		})
	}
	return halted || known
}
