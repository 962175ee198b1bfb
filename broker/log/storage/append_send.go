package storage

import (
	"strconv"

	"geomq/geo"
	"geomq/geo/entry"
)

// propose proposes entries to the stream's Raft group, which this broker leads. Raft applies them in order, so only the
// last of each batch needs an ack. The caller must hold a.sending.
func (a *Appender) propose(entries []entry.Entry) error {
	for i := range entries {
		e := &entries[i]
		b, err := a.enter(e.Offset, e.Size(), proposed, i == len(entries)-1)
		if err != nil {
			return err
		}
		reply := ""
		if b.ended {
			reply = a.replySubject(b)
		}
		a.next++
		if err := a.writer.Propose((*appended)(a), e, reply); err != nil {
			return a.log.writeError(err)
		}
	}
	return nil
}

func (a *Appender) replySubject(b *batch) string {
	return a.inbox + "." + a.token + "-" + strconv.FormatUint(b.number, 10)
}

// enter waits for space in the window and adds offset to a batch, which it ends if full. An open batch is much smaller
// than the window, so waiting for ended batches cannot deadlock. The caller must hold a.sending.
func (a *Appender) enter(offset geo.Offset, size int, via transport, last bool) (*batch, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.err == nil && a.bytes > 0 && a.bytes+size > a.window {
		a.blocked = true
		a.changed.Wait()
	}
	a.blocked = false
	if a.err != nil {
		return nil, a.err
	}
	b := a.open
	if b == nil {
		a.opened++
		b = &batch{number: a.opened, first: offset, transport: via}
		a.batches = append(a.batches, b)
		a.startWatchdog()
	}
	b.last = offset
	b.bytes += size
	a.bytes += size
	b.ended = last || b.count() >= batchEntries[via] || b.bytes >= a.window/batchShare
	a.open = b
	if b.ended {
		a.open = nil
	}
	return b, nil
}
