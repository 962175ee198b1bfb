package taking

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/mirror"
	"geomq/node/logs"
)

// everything is an offset behind all that a log will ever have.
const everything = geo.Offset(1) << 62

// gapReason is why offsets are recorded as deleted at which the other stream has nothing.
const gapReason = "the stream that was taken over has no message there"

// copier writes what a stream has into a log, at the same offsets.
type copier struct {
	log  *logs.Log
	held logs.Stored
	out  mirror.Appender
	last geo.Offset // written, or a hole
	// known are holes behind last that were recorded before: a power cut took what stood there.
	known  geo.Ranges
	epochs geo.Epochs
	// most is how many bytes a message may have.
	most int64
	// recording lets nobody else record deletions until end.
	recording func(context.Context) (end func(), err error)
	// cover returns when the log may have these epochs.
	cover func(ctx context.Context, epochs geo.Epochs, last geo.Offset) error
}

// begin has the copier go on where the log ends.
func (c *copier) begin(ctx context.Context) error {
	own, err := c.held.Extent(ctx)
	if err != nil {
		return err
	}
	lacking, err := c.held.Lacking(ctx)
	if err != nil {
		return err
	}
	if len(lacking) > 0 {
		return fmt.Errorf("%w: offsets %s", errHoles, lacking.Brief())
	}
	explained, err := c.held.Explained(ctx, own.Epochs)
	if err != nil {
		return err
	}
	c.last, c.epochs, c.known = own.Last, own.Epochs, explained.Intersect(geo.Range{First: own.Last + 1, Last: everything})
	// Seals behind the end are those of entries that were lost.
	if err := c.held.DropSeals(ctx, own.Last); err != nil {
		return err
	}
	if err := c.held.BeginRestore(ctx, everything); err != nil {
		return err
	}
	c.out, err = c.held.Append(ctx, c.last, func(geo.Offset) {})
	return err
}

func (c *copier) close() {
	if c.out != nil {
		c.out.Close()
	}
}

// write takes entries over that follow each other in their stream. Why an offset has none is
// recorded before anything stands behind it: nobody takes it for a loss.
func (c *copier) write(ctx context.Context, entries []entry.Entry) error {
	for i := range entries {
		if size := len(entries[i].Header) + len(entries[i].Body); int64(size) > c.most {
			return fmt.Errorf("%w: message %d has %d bytes, and %d are allowed", errLarge, entries[i].Offset, size, c.most)
		}
	}
	if err := c.record(ctx, gaps(c.last, entries)); err != nil {
		return err
	}
	for len(entries) > 0 {
		if first := entries[0].Offset; first > c.last+1 {
			if err := c.out.Skip(ctx, first-1); err != nil {
				return err
			}
		}
		n := 1
		for n < len(entries) && entries[n].Offset == entries[n-1].Offset+1 {
			n++
		}
		if entries[0].Offset <= c.last {
			return fmt.Errorf("message %d came again behind %d", entries[0].Offset, c.last)
		}
		if err := c.out.Append(ctx, entries[:n], n < len(entries)); err != nil {
			return err
		}
		c.last, entries = entries[n-1].Offset, entries[n:]
	}
	return nil
}

// leave has the log go on behind through, up to which the stream has nothing.
func (c *copier) leave(ctx context.Context, through geo.Offset) error {
	if through <= c.last {
		return nil
	}
	if err := c.record(ctx, geo.Ranges{{First: c.last + 1, Last: through}}); err != nil {
		return err
	}
	c.last = through
	return c.out.Skip(ctx, through)
}

// settle returns when all that was written is on the disk.
func (c *copier) settle(ctx context.Context) error {
	if err := c.out.Skip(ctx, c.last); err != nil { // nothing to skip: it waits
		return err
	}
	return c.held.Flush(ctx)
}

// gaps are the offsets behind last that none of the entries has.
func gaps(last geo.Offset, entries []entry.Entry) (gaps geo.Ranges) {
	for i := range entries {
		if first := entries[i].Offset; first > last+1 {
			gaps = append(gaps, geo.Range{First: last + 1, Last: first - 1})
		}
		last = max(last, entries[i].Offset)
	}
	return gaps
}

// record has everybody know that these offsets hold nothing.
func (c *copier) record(ctx context.Context, gaps geo.Ranges) error {
	var few geo.Ranges
	for _, gap := range gaps {
		for _, r := range c.known.Without(gap) {
			if !c.wide(r) {
				few = append(few, r)
			} else if err := c.newEpoch(ctx, r); err != nil {
				return err
			}
		}
	}
	if len(few) == 0 {
		return nil
	}
	end, err := c.recording(ctx)
	if err != nil {
		return err
	}
	defer end()
	return c.held.RecordDeletions(ctx, logs.Nothing(few), gapReason, func(uint64) {})
}

// wide tells whether a gap is to lie between two epochs: that takes one line, however wide it is,
// while a deletion names each offset. But all epochs go with every handshake of a link, so each
// needs a wider gap than the one before.
func (c *copier) wide(gap geo.Range) bool { return gap.Len() > uint64(len(c.epochs))*geo.BlockSize }

// newEpoch begins an epoch behind a gap.
func (c *copier) newEpoch(ctx context.Context, gap geo.Range) error {
	next := geo.Epoch{Number: max(c.epochs.Latest().Number+1, uint64(time.Now().Unix())), PrevEnd: gap.First - 1, First: gap.Last + 1}
	epochs := append(slices.Clone(c.epochs), next)
	if err := c.cover(ctx, epochs, gap.Last); err != nil {
		return err
	}
	if err := c.held.SetEpochs(ctx, epochs); err != nil {
		return err
	}
	c.epochs = epochs
	c.log.Record(control.Record{
		Kind: control.LogEpoch, Key: fmt.Sprintf("%s/%d", c.log.Key(control.LogEpoch), next.Number), Log: c.log.ID.Stream(), Epoch: next.Number, Offset: gap.First - 1,
		Text: fmt.Sprintf("the stream that %s takes over has nothing at offsets %s", c.log.ID, gap),
	})
	return nil
}
