package machine

import (
	"slices"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
)

// MinMargin is the minimum gap between all known offsets and a new epoch.
const MinMargin = 10_000

// maxOffset and maxNumber exceed any real offset and epoch number. Reports that reach them are rejected.
const (
	maxOffset = geo.Offset(1) << 60
	maxNumber = uint64(1) << 60
)

// overridden is the reason why a log is unclean after an Override.
const overridden = "this region has no copy of it, and an operator opened it without the regions that may have one"

// Machine decides how one log is recovered. It is not safe for concurrent use.
type Machine struct {
	facts   checkpoint.Facts
	own     geo.Extent
	holders []*holder // in the order of checkpoint.Facts.Others
	elapsed time.Duration
	// uncleanReason is why the tail may be lost, or "" if it is intact. Once set, it is never cleared.
	uncleanReason string
	// table is the longest epoch table that is consistent with the origin's.
	table geo.Epochs
	// uncut is the origin's table before a PullBack with KeepEpochs.
	uncut geo.Epochs
	// decided is the table of the last NewEpoch.
	decided geo.Epochs
	// made is set once that decision has been executed.
	made   bool
	pulled bool
	holes  scanState
}

// New returns a Machine for the facts at broker startup.
func New(facts checkpoint.Facts) *Machine {
	facts.Margin = max(facts.Margin, MinMargin)
	m := &Machine{facts: facts}
	m.setOwn(facts.Own)
	for _, region := range facts.Others {
		if region != facts.Log.Origin && m.holder(region) == nil {
			m.holders = append(m.holders, &holder{region: region})
		}
	}
	m.uncleanReason = initialUncleanReason(facts)
	m.evaluate()
	return m
}

func initialUncleanReason(f checkpoint.Facts) string {
	switch {
	case f.Fresh && f.Checkpoint.Known:
		return "its stream is gone"
	case f.Fresh || f.TailSafe:
		return ""
	case f.UncleanReason == "":
		return "its tail may be lost"
	}
	return f.UncleanReason
}

// Step applies an event and returns the current decision. Regions that are not in Facts.Others are ignored.
func (m *Machine) Step(event Event) Decision {
	switch e := event.(type) {
	case Response:
		m.onResponse(e)
	case NoResponse:
		if h := m.holder(e.Region); h != nil && !h.current {
			h.unanswered, h.failure = true, e.Reason
		}
	case PulledBack:
		m.pulledBack(e)
	case PullFailed:
		m.pullFailed(e)
	case Executed:
		m.executed(e)
	case ScanResult:
		m.onScan(e)
	case PutBackDone:
		m.putBackDone(e)
	case Compared:
		if h := m.holder(e.Region); h != nil {
			h.compared = &e
		}
	case Override:
		if m.hasNoRecord() {
			m.uncleanReason = overridden
			m.elapsed = max(m.elapsed, m.facts.RecoveryTimeout)
		}
	case Tick:
		m.elapsed = max(m.elapsed, e.Elapsed)
	}
	m.evaluate()
	return m.Decision()
}

// Decision returns the current decision.
func (m *Machine) Decision() Decision {
	if !m.made {
		if compare, ok := m.compare(); ok {
			return compare
		}
		if yield, ok := m.yield(); ok {
			return yield
		}
		if repair, ok := m.repair(); ok {
			return repair
		}
		if back, ok := m.putBack(); ok {
			return back
		}
		if pull, ok := m.pullBack(); ok {
			if wait, ok := m.wait(m.facts.QueryTimeout); ok {
				return wait
			}
			return pull
		}
		if wait, ok := m.wait(m.timeout()); ok {
			return wait
		}
		if m.needsNewEpoch() && !m.facts.Migrating {
			if m.dropIncomplete() {
				return m.Decision()
			}
			return m.newEpoch()
		}
	}
	if last := m.own.Epochs.Latest().First - 1; m.own.Last < last {
		return m.finish(last)
	}
	return m.open()
}

// UncleanReason returns why the log's tail may be lost, or "" if it is intact. The caller must persist a non-empty result
// across crashes.
func (m *Machine) UncleanReason() string { return m.uncleanReason }

// MayHaveLostRecords reports whether the origin may have lost its other records about the log, such as deletions. They must then
// be fetched from other regions.
func (m *Machine) MayHaveLostRecords() bool { return m.needsNewEpoch() }

// Floor returns the highest offset known to be used or reserved. The caller must fsync it before executing a decision,
// because the region that reported it may be unreachable when an interrupted recovery restarts.
func (m *Machine) Floor() geo.Offset { return m.floor() }

// IsNew reports whether neither the origin nor any region that has responded knows of an entry. It is false after an Override.
func (m *Machine) IsNew() bool {
	return m.facts.Fresh && m.uncleanReason != overridden && max(m.highestRecorded(), m.facts.Checkpoint.Ceiling) == 0
}

// Responders returns the regions that have responded.
func (m *Machine) Responders() (resp []geo.Region) {
	for _, h := range m.holders {
		if h.current {
			resp = append(resp, h.region)
		}
	}
	return resp
}

// needsNewEpoch reports whether the log cannot continue in its epoch: its tail may be lost, it is new here and some
// regions have not responded, or it has a new master.
func (m *Machine) needsNewEpoch() bool {
	if m.uncleanReason != "" {
		return true
	}
	if m.facts.Fresh && len(m.awaited()) > 0 {
		return true
	}
	return m.table.Latest().Number < m.facts.MinEpoch
}

// timeout returns how long to wait for other regions.
func (m *Machine) timeout() time.Duration {
	if m.inDoubt() || m.awaitsVerification() {
		return m.facts.RecoveryTimeout
	}
	return m.facts.QueryTimeout
}

// wait returns a Wait if any region is still worth waiting for. If the tail is intact, one failed query is enough to
// stop waiting for a region.
func (m *Machine) wait(timeout time.Duration) (Wait, bool) {
	awaited := m.awaited()
	remote := slices.DeleteFunc(m.awaited(), func(h *holder) bool { return slices.Contains(m.facts.Nodes, h.region) })
	if m.hasNoRecord() && len(remote) > 0 {
		return Wait{For: regions(awaited), NoRecord: true, description: m.describeNoRecord(remote)}, true
	}
	if m.mayMissConfirmed(remote) {
		return Wait{For: regions(awaited), description: m.describeConfirmers(remote)}, true
	}
	if timeout <= m.facts.QueryTimeout {
		awaited = slices.DeleteFunc(awaited, func(h *holder) bool { return h.unanswered })
	}
	if len(awaited) == 0 || m.elapsed >= timeout {
		return Wait{}, false
	}
	return Wait{Until: timeout, For: regions(awaited), description: m.describeWait(awaited, timeout)}, true
}

// mayMissConfirmed reports whether all regions that have confirmed a lost entry could be among the awaited ones.
func (m *Machine) mayMissConfirmed(awaited []*holder) bool {
	return m.inDoubt() && m.facts.Confirmers > 0 && len(awaited) >= m.facts.Confirmers
}

// inDoubt reports whether other regions may have entries that the origin has to fetch.
func (m *Machine) inDoubt() bool {
	if m.facts.Migrating {
		return false
	}
	mayBeLost := m.facts.Fresh && !m.facts.HasAllLogs
	return m.uncleanReason != "" || mayBeLost
}

// hasNoRecord reports whether the log may have had entries, although neither the origin nor a responding region knows it.
func (m *Machine) hasNoRecord() bool { return m.inDoubt() && m.uncleanReason == "" }

func (m *Machine) finish(through geo.Offset) Finish {
	return Finish{Through: through, description: m.describeFinish(through)}
}

func (m *Machine) open() Open { return Open{m.describeOpen()} }

// setOwn records the extent of the origin's log.
func (m *Machine) setOwn(own geo.Extent) {
	if len(own.Epochs) == 0 {
		own.Epochs = geo.FirstEpochs()
	}
	m.own = own
}

// pulledBack records a completed pull. One that made no progress counts as failed.
func (m *Machine) pulledBack(e PulledBack) {
	if e.Own.Last <= m.own.Last {
		m.pullFailed(PullFailed{Reason: "it closed the link early", Own: e.Own})
		return
	}
	m.pulled = true
	m.setPulled(e.Own)
}

// setPulled records the extent of the origin's log after a pull, and remembers the epochs that the pull has cut.
func (m *Machine) setPulled(own geo.Extent) {
	before := m.own.Epochs
	m.setOwn(own)
	if len(before) > max(len(m.own.Epochs), len(m.uncut)) {
		m.uncut = before
	}
}

// pullFailed excludes a holder, permanently or until it responds again. A holder that made progress is retried.
func (m *Machine) pullFailed(e PullFailed) {
	h := m.holder(e.Region)
	if pull, ok := m.pullBack(); ok && h == nil {
		h = m.holder(pull.From[0])
	}
	progress := e.Own.Last > m.own.Last
	m.pulled = m.pulled || progress
	m.setPulled(e.Own)
	switch {
	case h == nil:
	case e.Contradicts:
		h.contradicts = e.Reason
	case !progress:
		h.current = false
		h.unanswered = false
		h.failure = e.Reason
		confirms := m.facts.Confirmers > 0 && !slices.Contains(m.facts.Nodes, h.region)
		h.exhausted = m.elapsed >= m.facts.RecoveryTimeout && !confirms
	}
}

func (m *Machine) executed(e Executed) {
	m.setOwn(e.Own)
	m.made = m.own.Epochs.Extends(m.decided)
}
