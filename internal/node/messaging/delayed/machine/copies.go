package machine

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/schedule"
)

const (
	// keptFingerprints is the minimum number of newer messages for which a finished message stays in the index.
	keptFingerprints = 100_000
	// yieldTimeout is how long a due message waits for a copy's intent, and then again for the published copy.
	yieldTimeout = 2 * time.Second
)

// Fingerprint is equal for the copies that a producer's retries leave in several regions. Zero matches nothing.
type Fingerprint uint64

// NewFingerprint hashes a message with options t. Messages without an id have no copies.
func NewFingerprint(t schedule.Options, id, subject string, body []byte) Fingerprint {
	if id == "" {
		return 0
	}
	h := sha256.New()
	fmt.Fprintln(h, len(id), id, subject, t.At.UnixMilli(), int64(t.After), t.Producer)
	h.Write(body)
	return Fingerprint(binary.BigEndian.Uint64(h.Sum(nil)))
}

// indexed is the newest message of a fingerprint in one log.
type indexed struct {
	offset   geo.Offset
	stored   uint32 // Unix time
	millis   uint16 // the fraction of stored
	finished bool   // as of the last sweep
}

func (c indexed) unixMilli() int64 { return int64(c.stored)*1000 + int64(c.millis) }

// withinWindow reports whether messages that were stored at these times, in Unix milliseconds, may be copies.
func (m *Machine) withinWindow(a, b int64) bool {
	window := dedupe.CopyWindow
	if m.CopyWindow != nil {
		window = m.CopyWindow()
	}
	return time.UnixMilli(a).Sub(time.UnixMilli(b)).Abs() <= window
}

// Matches returns the copies of a message in the logs of other regions than its origin.
func (m *Machine) Matches(origin geo.Region, f Fingerprint, stored time.Time) (copies []Position) {
	for region, o := range m.origins {
		if c, ok := o.index[f]; ok && region != origin && m.withinWindow(stored.UnixMilli(), c.unixMilli()) {
			copies = append(copies, Position{region, c.offset})
		}
	}
	return copies
}

// Identify links a message to its copies. Take calls it; call it directly for a message that may not have been read yet.
func (m *Machine) Identify(p Position, f Fingerprint, stored time.Time) {
	if f == 0 {
		return
	}
	o := m.origin(p.Origin)
	if o.index[f].offset < p.Offset {
		o.index[f] = indexed{offset: p.Offset, stored: uint32(stored.Unix()), millis: uint16(stored.UnixMilli() % 1000)}
		o.sweepIndex()
	}
	for _, c := range m.Matches(p.Origin, f, stored) {
		if slices.Contains(m.copies[p], c) {
			continue
		}
		m.copies[p], m.copies[c] = append(m.copies[p], c), append(m.copies[c], p)
		m.stored[p] = stored.UnixMilli()
		m.stored[c] = m.origin(c.Origin).index[f].unixMilli()
		if m.Outcome(p) == schedule.Dropped || m.Outcome(c) == schedule.Dropped {
			m.finish(p, wasDropped)
			m.finish(c, wasDropped)
		}
	}
}

// Receipts returns the receipts of a message's published copies. A region that holds the entries of any of them records
// the message as Sent without publishing it.
func (m *Machine) Receipts(p Position) (receipts []Receipt) {
	for _, c := range m.copies[p] {
		// A starting node may link two messages before it has read another region's shorter window.
		if receipt, ok := m.origin(c.Origin).receipts.get(c.Offset); ok && m.withinWindow(m.stored[p], m.stored[c]) {
			receipts = append(receipts, receipt)
		}
	}
	return receipts
}

// Yield reports whether a due message should wait, because a copy is about to be published or replicated. The wait
// begins with the first call, and is bounded. It is longer for each preferred copy, so that the second and the third
// copy do not time out together.
func (m *Machine) Yield(p Position, now time.Time) bool {
	var timeout time.Duration
	for _, c := range m.copies[p] {
		switch {
		case m.InFlight(c) || m.Outcome(c) == schedule.Sent:
			timeout += 2 * yieldTimeout
		case m.preferred(c, p):
			timeout += yieldTimeout
		}
	}
	if timeout == 0 || m.InFlight(p) || m.Outcome(p) != "" {
		return false
	}
	if m.yielding[p].IsZero() {
		m.yielding[p] = now
	}
	return now.Sub(m.yielding[p]) < timeout
}

// preferred reports whether two copies are pending, and a should be published instead of b. That is the copy that is
// due first, or else the newer one, whose acknowledgement the producer has probably received.
func (m *Machine) preferred(a, b Position) bool {
	slotA := m.origin(a.Origin).find(a.Offset)
	slotB := m.origin(b.Origin).find(b.Offset)
	if slotA == nil || slotB == nil {
		return false
	}
	if !slotA.state.has(half) && slotA.state.at() != slotB.state.at() {
		return slotA.state.at() < slotB.state.at()
	}
	return cmp.Or(cmp.Compare(m.stored[a], m.stored[b]), cmp.Compare(a.Origin, b.Origin)) > 0
}

// shareCommit commits the preferred copies of a committed transaction, which would otherwise wait for them in vain.
func (m *Machine) shareCommit(p Position, at time.Time) {
	for _, c := range m.copies[p] {
		if m.preferred(c, p) && m.origin(p.Origin).find(p.Offset).state.has(committed) {
			m.origin(c.Origin).apply(c.Offset, schedule.Commit, at)
		}
	}
}

// sweepIndex removes the messages that were already finished at the previous sweep, in amortized constant time.
func (o *origin) sweepIndex() {
	o.unswept++
	if o.unswept < max(keptFingerprints, len(o.index)/4) {
		return
	}
	o.unswept = 0
	for f, c := range o.index {
		if c.finished {
			delete(o.index, f)
		} else if c.offset < o.first || o.outcomes.get(c.offset) != 0 {
			c.finished = true
			o.index[f] = c
		}
	}
}
