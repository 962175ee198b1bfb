package migrate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// maxOffset is above any offset that a log will reach.
const maxOffset = geo.Offset(1) << 62

// gapReason is recorded with the deletions for offsets that the source lacks.
const gapReason = "the source stream has no message at this offset"

// copier writes a stream's messages to a log at the same offsets.
type copier struct {
	log  *logs.Log
	held logs.Stored
	out  mirror.Appender
	last geo.Offset // last offset written or skipped
	// known holds the holes after last that were recorded before a power failure truncated the log.
	known  geo.Ranges
	epochs geo.Epochs
	// maxSize limits a message, in bytes.
	maxSize int64
	// recording excludes other deletions until end is called.
	recording func(context.Context) (end func(), err error)
	// cover blocks until the epochs are reserved for the log.
	cover func(ctx context.Context, epochs geo.Epochs, last geo.Offset) error
}

// begin positions the copier at the end of the log.
func (c *copier) begin(ctx context.Context) error {
	own, err := c.held.Extent(ctx)
	if err != nil {
		return err
	}
	missing, err := c.held.Unexplained(ctx)
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("%w: offsets %s", errHoles, missing.Brief())
	}
	explained, err := c.held.Explained(ctx, own.Epochs)
	if err != nil {
		return err
	}
	c.last = own.Last
	c.epochs = own.Epochs
	c.known = explained.Intersect(geo.Range{First: own.Last + 1, Last: maxOffset})
	// Seals beyond the end cover entries that were lost.
	if err := c.held.DropSeals(ctx, own.Last); err != nil {
		return err
	}
	if err := c.held.BeginRestore(ctx, maxOffset); err != nil {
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

// write appends consecutive messages of the source. A gap is recorded before anything is written after it, so that it
// is never mistaken for a loss.
func (c *copier) write(ctx context.Context, entries []entry.Entry) error {
	for i := range entries {
		if size := len(entries[i].Header) + len(entries[i].Body); int64(size) > c.maxSize {
			return fmt.Errorf("%w: message %d has %d bytes, and %d are allowed", errLarge, entries[i].Offset, size, c.maxSize)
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
			return fmt.Errorf("message %d was received again after %d", entries[0].Offset, c.last)
		}
		if err := c.out.Append(ctx, entries[:n]); err != nil {
			return err
		}
		c.last, entries = entries[n-1].Offset, entries[n:]
	}
	return nil
}

// skipTo advances the log over offsets that the source lacks.
func (c *copier) skipTo(ctx context.Context, through geo.Offset) error {
	if through <= c.last {
		return nil
	}
	if err := c.record(ctx, geo.Ranges{{First: c.last + 1, Last: through}}); err != nil {
		return err
	}
	c.last = through
	return c.out.Skip(ctx, through)
}

// settle blocks until everything written is on disk.
func (c *copier) settle(ctx context.Context) error {
	if err := c.out.Skip(ctx, c.last); err != nil { // skips nothing, but waits for pending writes
		return err
	}
	return c.held.Flush(ctx)
}

// gaps returns the offsets after last that entries omit.
func gaps(last geo.Offset, entries []entry.Entry) (gaps geo.Ranges) {
	for i := range entries {
		if first := entries[i].Offset; first > last+1 {
			gaps = append(gaps, geo.Range{First: last + 1, Last: first - 1})
		}
		last = max(last, entries[i].Offset)
	}
	return gaps
}

// record durably marks the gaps as intentional.
func (c *copier) record(ctx context.Context, gaps geo.Ranges) error {
	var narrow geo.Ranges
	for _, gap := range gaps {
		for _, r := range c.known.Without(gap) {
			if !c.wide(r) {
				narrow = append(narrow, r)
			} else if err := c.newEpoch(ctx, r); err != nil {
				return err
			}
		}
	}
	if len(narrow) == 0 {
		return nil
	}
	end, err := c.recording(ctx)
	if err != nil {
		return err
	}
	defer end()
	return c.held.RecordDeletions(ctx, logs.EmptyDeletions(narrow), gapReason, func(uint64) {})
}

// wide reports whether to record a gap as an epoch boundary, whose size is constant, rather than as a deletion, which
// lists each offset. Every link handshake carries all epochs, so the threshold grows with their number.
func (c *copier) wide(gap geo.Range) bool { return gap.Len() > uint64(len(c.epochs))*geo.BlockSize }

// newEpoch starts an epoch after a gap.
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
	c.log.Events.Record(control.Record{
		Kind: control.LogEpoch, Key: fmt.Sprintf("%s/%d", c.log.Key(control.LogEpoch), next.Number), Log: c.log.ID.Stream(), Epoch: next.Number, Offset: gap.First - 1,
		Text: fmt.Sprintf("the source stream of %s has no messages at offsets %s", c.log.ID, gap),
	})
	return nil
}
