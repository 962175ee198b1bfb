package storage

import (
	"context"
	"fmt"
	"strconv"

	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
)

// maxFillers limits the fillers in a log. Each takes 95 bytes of disk until it is purged. The limit is high because a
// killed server may lose a purge that follows another one in the same log. The fillers then reappear until the log is
// next opened.
const maxFillers = 2_000_000

// maxFilled limits the offsets that are skipped with fillers. Filling the gap after a restore would take hours.
const maxFilled = 25 * maxFillers

// Skip turns the offsets after the last entry, up to through, into holes. It waits for entries in flight, writes a skip
// record, and then calls OnApplied. If another broker leads the stream, it publishes fillers and purges them instead. It
// does nothing if through is not after the last entry.
//
// After a crash during Skip, the log ends somewhere before through, with fillers that the next Appender removes; call
// Skip again. A completed skip survives a killed server, although fillers may reappear until the log is opened. As with
// any write, a power failure may truncate the log.
//
// Skip must not run concurrently with Append. An error is fatal to the Appender.
func (a *Appender) Skip(ctx context.Context, through geo.Offset) error {
	if err := a.Settle(ctx); err != nil {
		return err
	}
	if through <= a.Applied() {
		return nil
	}
	stop := context.AfterFunc(ctx, func() { a.fail(context.Cause(ctx)) })
	defer stop()
	if done, err := a.skipDirect(ctx, through); done || err != nil {
		if err != nil {
			return a.fail(fmt.Errorf("skip to %d: %w", through, err))
		}
		a.announce(through)
		return nil
	}
	if through-a.Applied() > maxFilled {
		return a.fail(fmt.Errorf("skip to %d: only the broker that leads the stream can skip that many offsets", through))
	}
	a.setSkipping(true)
	for from := a.Applied() + 1; from <= through; from += maxFillers {
		if err := a.skipTo(ctx, min(through, from+maxFillers-1)); err != nil {
			return a.fail(fmt.Errorf("skip to %d: %w", through, err))
		}
	}
	a.setSkipping(false)
	a.announce(a.Applied())
	return nil
}

// skipTo skips a range of at most maxFillers offsets.
func (a *Appender) skipTo(ctx context.Context, through geo.Offset) error {
	if err := a.sendFillers(ctx, through); err != nil {
		return err
	}
	if err := a.Settle(ctx); err != nil {
		return err
	}
	return a.log.RemoveFillers(ctx)
}

func (a *Appender) sendFillers(ctx context.Context, through geo.Offset) error {
	a.sending.Lock()
	defer a.sending.Unlock()
	if err := a.begin(ctx); err != nil {
		return err
	}
	subject := []byte(Filler(a.log.ID))
	for a.next <= through {
		header := append(a.header[:0], "NATS/1.0\r\nNats-Expected-Last-Sequence: "...)
		header = append(strconv.AppendUint(header, uint64(a.next)-1, 10), "\r\n\r\n"...)
		a.header = header[:0]
		if err := a.publish(wire.Pub{Subject: subject, Header: header}, a.next == through); err != nil {
			return err
		}
	}
	return nil
}

// skipDirect skips all offsets up to through with one record, if possible. No entries may be in flight.
func (a *Appender) skipDirect(ctx context.Context, through geo.Offset) (done bool, err error) {
	a.sending.Lock()
	defer a.sending.Unlock()
	if err := a.begin(ctx); err != nil {
		return false, err
	}
	o := a.log.Owner
	o.mu.Lock()
	defer o.mu.Unlock()
	if a.log.Standalone && o.owner != a {
		return false, fmt.Errorf("%w: another Appender was opened", jsapi.ErrFenced)
	}
	if done, err = a.log.skipRange(ctx, geo.Range{First: a.next, Last: through}); !done {
		return false, err
	}
	a.next = through + 1
	a.mu.Lock()
	defer a.mu.Unlock()
	a.applied = through
	return true, a.err
}
