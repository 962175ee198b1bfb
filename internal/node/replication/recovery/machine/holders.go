package machine

import (
	"fmt"
	"slices"

	"geomq/geo"
)

// holder is the reported state of another region.
type holder struct {
	region geo.Region
	// current is set while extent is valid, and known once the region has ever responded. After a failure, it has to
	// respond again.
	current, known bool
	exists         bool
	extent         geo.Extent
	deletions      uint64
	lastDeleted    geo.Offset
	// ready is set if it serves the log, and scanned if it has reported its gaps.
	ready, scanned bool
	missing        geo.Ranges
	heartbeat      *geo.LastHeartbeat
	// unanswered is set after a failed query, and failure is the reason.
	unanswered bool
	failure    string
	// contradicts and conflict describe how the copy has diverged from the origin's log, as detected by a link and from
	// the epoch tables, respectively.
	contradicts, conflict string
	// compared is the result of the Compare with it, or nil.
	compared *Compared
	// exhausted is set if a pull from it failed after the timeout.
	exhausted bool
}

// agrees reports whether the holder's copy is consistent with the origin's.
func (h *holder) agrees() bool {
	return h.known && h.exists && h.contradicts == "" && h.conflict == ""
}

func (m *Machine) holder(region geo.Region) *holder {
	for _, h := range m.holders {
		if h.region == region {
			return h
		}
	}
	return nil
}

func (m *Machine) onResponse(e Response) {
	h := m.holder(e.Region)
	switch {
	case h == nil:
	case e.Problem != "":
		h.current = false
		h.unanswered = true
		h.failure = e.Problem
	default:
		h.current = true
		h.known = true
		h.exists = e.Exists
		h.extent = e.Extent
		h.deletions = e.Deletions
		h.ready = e.Ready
		h.scanned = e.Scanned
		h.missing = e.Missing
		h.heartbeat = e.Heartbeat
		h.lastDeleted = e.LastDeleted
	}
}

// awaited returns the regions that have not responded.
func (m *Machine) awaited() []*holder {
	return slices.DeleteFunc(slices.Clone(m.holders), func(h *holder) bool { return h.current })
}

// evaluate selects the newest consistent epoch table, marks diverged holders, and checks the responses for evidence of
// a lost tail.
func (m *Machine) evaluate() {
	m.table = m.own.Epochs
	if n := len(m.table); len(m.uncut) > n && m.uncut.Extends(m.table) && m.own.Last < m.uncut[n].First {
		m.table = m.uncut
	}
	for _, h := range m.holders {
		h.conflict = ""
		if h.agrees() {
			h.conflict = conflict(h.extent, m.own)
			if before := m.holes.epochs; h.conflict == "" && !before.Extends(h.extent.Epochs) && !h.extent.Epochs.Extends(before) {
				h.conflict = fmt.Sprintf("its epochs %s conflict with the origin's %s", h.extent.Epochs.Describe(), before.Describe())
			}
		}
	}
	for _, h := range m.holders {
		if h.agrees() && h.extent.Epochs.Latest().Number > m.table.Latest().Number {
			m.table = h.extent.Epochs
		}
	}
	m.table = m.withOpened(m.table)
	for _, h := range m.holders {
		if h.agrees() && !m.table.Extends(h.extent.Epochs) {
			h.conflict = fmt.Sprintf("its epochs %s conflict with %s", h.extent.Epochs.Describe(), m.table.Describe())
		}
	}
	if m.uncleanReason == "" && !m.made {
		m.uncleanReason = m.tailLossEvidence()
	}
}

// withOpened appends the epochs of Facts.Opened that no region reported, as far as the local log reaches them. Adding
// one without the preceding entries would leave a gap.
func (m *Machine) withOpened(table geo.Epochs) geo.Epochs {
	for _, e := range m.facts.Opened {
		switch latest := table.Latest(); {
		case e.Number <= latest.Number:
			continue
		case m.own.Last >= e.First, max(m.own.Last, latest.First-1) < e.PrevEnd, e.PrevEnd+1 < latest.First:
			return table
		}
		table = append(table[:len(table):len(table)], e)
	}
	return table
}

// conflict returns why a holder's copy cannot be the origin's log, or "".
func conflict(theirs, own geo.Extent) string {
	if err := theirs.Epochs.Validate(); err != nil {
		return err.Error()
	}
	if latest := theirs.Epochs.Latest(); latest.Number >= maxNumber || latest.First >= maxOffset {
		return fmt.Sprintf("its epochs %s are invalid", theirs.Epochs.Describe())
	}
	if theirs.Last >= maxOffset || theirs.First > theirs.Last+1 {
		return fmt.Sprintf("it claims to hold %d to %d", theirs.First, theirs.Last)
	}
	a, b := theirs.Epochs, own.Epochs
	switch {
	case !a.Extends(b) && !b.Extends(a):
		return fmt.Sprintf("its epochs %s conflict with the origin's %s", a.Describe(), b.Describe())
	case len(a) > len(b) && own.Last >= a[len(b)].First:
		return fmt.Sprintf("its epoch %d begins at %d, and the origin reached %d without it", a[len(b)].Number, a[len(b)].First, own.Last)
	}
	return ""
}

// tailLossEvidence returns evidence that the tail is lost, or "".
func (m *Machine) tailLossEvidence() string {
	if m.facts.Fresh {
		if h := m.findHolder(func(h *holder) bool { return h.known && h.exists }); h != nil {
			if h.extent.Last == 0 {
				return fmt.Sprintf("this region has no copy of it, and %s has an empty replica", h.region)
			}
			return fmt.Sprintf("this region has no copy of it, but %s does", h.region)
		}
		return m.missingVerification()
	}
	if note := m.facts.Checkpoint; note.Known && note.Seen > m.own.Last {
		return fmt.Sprintf("it ends at %d, but %d had been acknowledged", m.own.Last, note.Seen)
	}
	if e := m.own.Epochs.Latest(); m.own.Last < e.PrevEnd {
		return fmt.Sprintf("it ends at %d, but had reached %d before epoch %d", m.own.Last, e.PrevEnd, e.Number)
	}
	if h := m.findHolder(func(h *holder) bool { return h.agrees() && len(h.extent.Epochs) > len(m.own.Epochs) }); h != nil {
		return fmt.Sprintf("%s knows epochs of it that are missing here", h.region)
	}
	if h := m.findHolder(func(h *holder) bool { return h.agrees() && m.position(h.extent) > m.position(m.own) }); h != nil {
		return fmt.Sprintf("it ends at %d, but %s has it up to %d", m.own.Last, h.region, m.reach(h.extent))
	}
	// The origin fsyncs deletions before anyone else sees them, so its disk has been rolled back. Later entries may be
	// lost without any region having seen them.
	if h := m.findHolder(func(h *holder) bool { return h.agrees() && h.deletions > m.facts.Deletions }); h != nil {
		return fmt.Sprintf("it has records of %d deletions, but %s knows of %d", m.facts.Deletions, h.region, h.deletions)
	}
	if m.facts.Unverified.IsZero() {
		return ""
	}
	if h := m.findHolder(func(h *holder) bool { return h.agrees() && h.heartbeat != nil && h.heartbeat.Last > m.own.Last }); h != nil {
		return fmt.Sprintf("it ends at %d, but had reported offset %d to %s", m.own.Last, h.heartbeat.Last, h.region)
	}
	return m.missingVerification()
}

// missingVerification returns mayBeReverted once the wait for the regions that could rule that out has ended, and otherwise "".
func (m *Machine) missingVerification() string {
	if m.awaitsVerification() && m.elapsed >= m.facts.RecoveryTimeout {
		return mayBeReverted
	}
	return ""
}

// mayBeReverted is the reason why a log that seems intact waits for all regions, and begins an epoch if one does not respond.
const mayBeReverted = "its volume was mounted again, and only the other regions can confirm that it is not an older snapshot"

func (m *Machine) findHolder(is func(*holder) bool) *holder {
	if at := slices.IndexFunc(m.holders, is); at >= 0 {
		return m.holders[at]
	}
	return nil
}

// reach returns the last valid offset of a copy. If the copy missed an epoch change, its entries after the end of its
// last epoch are not valid.
func (m *Machine) reach(e geo.Extent) geo.Offset {
	if len(e.Epochs) < len(m.table) {
		return min(e.Last, m.table[len(e.Epochs)].PrevEnd)
	}
	return e.Last
}

// position is like reach, but also skips the gaps between epochs, which any holder can create.
func (m *Machine) position(e geo.Extent) geo.Offset {
	at := m.reach(e)
	for _, epoch := range m.table {
		if at >= epoch.PrevEnd {
			at = max(at, epoch.First-1)
		}
	}
	return at
}

func regions(holders []*holder) []geo.Region {
	names := make([]geo.Region, len(holders))
	for i, h := range holders {
		names[i] = h.region
	}
	return names
}
