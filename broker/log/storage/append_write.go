package storage

import (
	"context"
	"fmt"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/sys"
)

// writeBatch is the number of entries written between checks that the Appender may continue.
const writeBatch = 1024

// write stores entries directly. They are applied when it returns. The caller must hold a.sending.
func (a *Appender) write(entries []entry.Entry) error {
	if err := a.drain(context.Background()); err != nil {
		return err
	}
	for len(entries) > 0 {
		some := entries[:min(len(entries), writeBatch)]
		entries = entries[len(some):]
		if err := a.writeSome(some); err != nil {
			return err
		}
		a.announce(a.Applied())
	}
	return nil
}

func (a *Appender) writeSome(entries []entry.Entry) error {
	o := a.log.Owner
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.owner != a {
		return fmt.Errorf("%w: another Appender was opened", jsapi.ErrFenced)
	}
	var err error
	sys.YieldToProducers(func() { err = a.writer.Write((*appended)(a), entries) })
	if err != nil {
		return a.log.writeError(err)
	}
	due := entries[len(entries)-1].Offset
	if err := a.flush(due); err != nil {
		return err
	}
	a.next = due + 1
	a.mu.Lock()
	defer a.mu.Unlock()
	a.applied = due
	return a.err
}

// flush syncs all entries up to through to disk, if the Appender is responsible for that.
func (a *Appender) flush(through geo.Offset) error {
	if err := a.sync.Flush(through); err != nil {
		return fmt.Errorf("%w: flush: %w", jsapi.ErrRefused, err)
	}
	return nil
}

// stored returns the stored form of e, which is valid until the next call. An entry that is published must name the
// offset that it expects, whereas the writer checks that itself.
func (a *Appender) stored(e *entry.Entry) (subject, header, body []byte) {
	if a.writer != nil {
		subject, header, body = e.Stored(a.header[:0])
	} else {
		subject, header, body = e.Expecting(a.header[:0])
	}
	a.header = header[:0]
	return subject, header, body
}
