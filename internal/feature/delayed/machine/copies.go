package machine

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/base/schedule"
)

const (
	// copyWindow is the maximum time between a message and its retry in another region.
	copyWindow = 10 * time.Minute
	// keptFingerprints is the minimum number of newer messages for which a finished message stays in the index.
	keptFingerprints = 100_000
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
	finished bool   // as of the last sweep
}

// Matches returns the copies of a message in the logs of other regions than its origin.
func (m *Machine) Matches(origin geo.Region, f Fingerprint, stored time.Time) (copies []Position) {
	for region, o := range m.origins {
		if c, ok := o.index[f]; ok && region != origin && stored.Sub(time.Unix(int64(c.stored), 0)).Abs() <= copyWindow {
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
		o.index[f] = indexed{offset: p.Offset, stored: uint32(stored.Unix())}
		o.sweepIndex()
	}
	for _, c := range m.Matches(p.Origin, f, stored) {
		if slices.Contains(m.copies[p], c) {
			continue
		}
		m.copies[p], m.copies[c] = append(m.copies[p], c), append(m.copies[c], p)
		if m.Outcome(p) == schedule.Dropped || m.Outcome(c) == schedule.Dropped {
			m.finish(p, wasDropped)
			m.finish(c, wasDropped)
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
