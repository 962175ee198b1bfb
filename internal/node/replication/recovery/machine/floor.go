package machine

import (
	"math"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
)

// overrideOffsetsPerSecond, times the seconds since 1970, is the floor of a log that an operator has opened: about 18 billion.
const overrideOffsetsPerSecond = 10

// floor returns the highest offset that may have been used or reserved.
func (m *Machine) floor() geo.Offset {
	floor := m.highestRecorded()
	if m.mayHaveGrownUnseen() {
		floor = max(floor, min(m.facts.Checkpoint.Seen, maxOffset))
		floor += geo.GrowthBound(m.unseenTime())
	}
	if m.uncleanReason == overridden {
		// Earlier recoveries may have skipped a billion offsets each, and so may an earlier Override. The clock puts this epoch beyond those.
		floor = max(floor, overrideOffsetsPerSecond*geo.Offset(max(m.facts.Now.Unix(), 0)))
	}
	if note := m.facts.Checkpoint; note.Known {
		floor = max(floor, min(max(note.Seen, note.Ceiling), maxOffset))
	}
	return floor
}

// highestRecorded returns the highest offset of which the origin's log or a responding region has a record.
func (m *Machine) highestRecorded() geo.Offset {
	highest := max(m.own.Last, m.holes.last, m.table.Latest().First-1)
	for _, h := range m.holders {
		highest = max(highest, h.highestRecorded())
	}
	return highest
}

// highestRecorded returns the highest offset in the holder's copy, deletions and last heartbeat. It ignores invalid reports.
func (h *holder) highestRecorded() (highest geo.Offset) {
	offsets := []geo.Offset{h.lastDeleted} // a replica would drop a new entry at a deleted offset
	if h.known && h.exists {
		offsets = append(offsets, h.extent.Last)
	}
	if h.heartbeat != nil {
		offsets = append(offsets, h.heartbeat.Last)
	}
	for _, offset := range offsets {
		if offset < maxOffset {
			highest = max(highest, offset)
		}
	}
	return highest
}

// mayHaveGrownUnseen reports whether the checkpoint fails to bound the end of an unclean log.
func (m *Machine) mayHaveGrownUnseen() bool {
	note := m.facts.Checkpoint
	handedOver := checkpoint.CauseOf(m.uncleanReason) == checkpoint.HandedOver
	switch {
	case m.uncleanReason == "" || m.made:
		return false
	case !note.Known:
		// The voters always know a new master's bound. They report none if no earlier master has reserved an offset.
		return !handedOver
	case !m.facts.Unverified.IsZero() && !handedOver:
		return true // a snapshot of a running node looks like a power failure
	}
	return note.Stale || m.isReverted() || m.awaitsVerification()
}

// isReverted reports whether another region has shown that the checkpoint is older than the log's last run.
func (m *Machine) isReverted() bool {
	// A log that was stopped cleanly loses entries only with its whole volume.
	stoppedCleanly := m.facts.TailSafe && !m.facts.Unverified.IsZero()
	if stoppedCleanly && m.uncleanReason != "" {
		return true
	}
	return m.findHolder(func(h *holder) bool { return h.highestRecorded() > m.facts.Checkpoint.Ceiling }) != nil
}

// isPrecaution reports whether the log is unclean only because a region did not respond after a new mount.
func (m *Machine) isPrecaution() bool {
	return m.uncleanReason == mayBeReverted && m.hasOriginalEntries()
}

// awaitsVerification reports whether a region that has not responded might know that the volume was reverted.
func (m *Machine) awaitsVerification() bool {
	return !m.facts.Unverified.IsZero() && !m.facts.Migrating && len(m.awaited()) > 0
}

// unseenTime returns the time since the end of the log was last known to be at most highestRecorded. A replica's own end
// has no such time, because its link may have lagged.
func (m *Machine) unseenTime() time.Duration {
	since := m.facts.RestoredFrom
	if since.IsZero() {
		since = m.facts.Unverified
	}
	if h := m.latestHeartbeat(); h != nil && h.heartbeat.At.After(since) && h.heartbeat.Last < maxOffset {
		since = h.heartbeat.At
	}
	if since.IsZero() {
		return math.MaxInt64
	}
	return m.facts.Now.Sub(since)
}
