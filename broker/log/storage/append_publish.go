package storage

import (
	"fmt"

	"geomq/broker/server/wire"
	"geomq/geo/entry"
)

// A broker that does not lead a stream publishes fast-ingest batches (ADR-50). Separate publishes would not do: every
// node of a cluster writes the control log, and after one node's entry is rejected, its next entry could follow that of
// the other node. A batch ends at its first rejection.

// Operations of a fast-ingest batch.
const (
	opStart  = 0
	opAppend = 1
	opCommit = 2 // stores the message and ends the batch
	opPing   = 4 // queries the batch's progress
)

// publishAll publishes entries, and ends their last batch. The caller must hold a.sending.
func (a *Appender) publishAll(entries []entry.Entry) error {
	for i := range entries {
		subject, header, body := a.stored(&entries[i])
		if err := a.publish(wire.Pub{Subject: subject, Header: header, Body: body}, i == len(entries)-1); err != nil {
			return err
		}
	}
	return nil
}

// publish sends the stored form of the next entry, and ends its batch if last is set. The caller must hold a.sending.
func (a *Appender) publish(p wire.Pub, last bool) error {
	a.subject = append(a.subject[:0], a.ingest...)
	a.subject = append(a.subject, p.Subject...)
	p.Subject = a.subject
	b, err := a.enter(a.next, len(p.Subject)+len(p.Header)+len(p.Body), published, last)
	if err != nil {
		return err
	}
	operation := opAppend
	switch {
	case b.ended:
		operation = opCommit
	case b.count() == 1:
		operation = opStart
	}
	a.next++
	p.Reply = a.fastIngestReply(b, operation)
	return a.conn.PublishParts(p)
}

// fastIngestReply returns the reply subject for an operation on the newest entry of b. It requests a progress report
// every 100 entries, so that a slow disk does not cause a timeout.
func (a *Appender) fastIngestReply(b *batch, operation int) []byte {
	return fmt.Appendf(nil, "%s.100.fail.%d.%d.$FI", a.replySubject(b), b.count(), operation)
}

// ping queries the oldest batch, if it was published. A newly elected leader may have missed the batch or its end, and
// reports that only on request.
func (a *Appender) ping() {
	quiet := a.sending.TryLock()
	if quiet {
		defer a.sending.Unlock()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	// The ping must be sent after all entries that it covers.
	if (!quiet && !a.blocked) || len(a.batches) == 0 {
		return
	}
	if b := a.batches[0]; b.ended && b.transport == published {
		// An error means that the connection is closed, which is detected elsewhere.
		_ = a.conn.PublishParts(wire.Pub{Subject: []byte(a.ingest + "ping"), Reply: a.fastIngestReply(b, opPing)})
	}
}
