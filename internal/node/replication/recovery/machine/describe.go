package machine

import (
	"fmt"
	"strings"
	"time"

	"geomq/geo"
)

// Warnings describes the problems with other regions' copies and their remedies, in the order of Facts.Others.
func (m *Machine) Warnings() []string {
	var warnings []string
	for _, h := range m.holders {
		if text := m.warning(h); text != "" {
			warnings = append(warnings, text)
		}
	}
	return warnings
}

func (m *Machine) warning(h *holder) string {
	log := m.facts.Log
	switch {
	case !h.known || !h.exists:
		return ""
	case h.contradicts != "" || h.conflict != "":
		return fmt.Sprintf("%s in %s has diverged from the origin's log: %s. Its link halts; compare the two, then repair it with geomq log repair.",
			log, h.region, h.contradicts+h.conflict)
	}
	reach := m.reach(h.extent)
	if reach == h.extent.Last {
		return ""
	}
	next := m.table[len(h.extent.Epochs)]
	extra := geo.Range{First: reach + 1, Last: h.extent.Last}
	if extra.Last < next.First {
		return fmt.Sprintf("%s in %s has entries %s of an epoch that ended at %d; its link moves them to the ledger (geomq ledger ls).", log, h.region, extra, reach)
	}
	return fmt.Sprintf("%s in %s continued to %d in an older epoch, but epoch %d began at %d: its link halts; repair it with geomq log repair, which keeps the entries in the ledger.",
		log, h.region, h.extent.Last, next.Number, next.First)
}

// listFailures names regions, each with the reason why it has not responded.
func listFailures(awaited []*holder) string {
	var unreachable []string
	for _, h := range awaited {
		text := string(h.region)
		if h.failure != "" {
			text += " (" + h.failure + ")"
		}
		unreachable = append(unreachable, text)
	}
	return strings.Join(unreachable, ", ")
}

func (m *Machine) describeConfirmers(awaited []*holder) description {
	return description(fmt.Sprintf("%s is closed: %s. It has the option confirm, so it waits without a time limit for %s, which may have the only copies of acknowledged entries. "+
		"Start them or repair the network. To open it without those entries, run geomq log admit %[1]s.", m.facts.Log, m.why(), listFailures(awaited)))
}

func (m *Machine) describeNoRecord(awaited []*holder) description {
	return description(fmt.Sprintf("%s is closed: this region has no copy of it, so it is new or its disk was lost. It waits without a time limit for %s, which may know where it ended. "+
		"Start them or repair the network. To open it without them, run geomq region open %s.", m.facts.Log, listFailures(awaited), m.facts.Log.Origin))
}

func (m *Machine) describeWait(awaited []*holder, until time.Duration) description {
	list := listFailures(awaited)
	if m.uncleanReason == "" && m.facts.Fresh && m.facts.HasAllLogs && !m.awaitsVerification() {
		return description(fmt.Sprintf("%s is closed while it asks %s for a copy; the log is new, so it opens within %s even without an answer.", m.facts.Log, list, until))
	}
	if m.uncleanReason == "" && !m.facts.Fresh && !m.awaitsVerification() {
		return description(fmt.Sprintf("%s is closed while it asks %s where its copy ends; the log's tail appears intact, so it opens within %s even without an answer.", m.facts.Log, list, until))
	}
	then := "it continues in a new epoch, and entries that only they have go to the ledger"
	switch {
	case m.facts.Migrating:
		then = "it continues its migration"
	case m.uncleanReason == "" && m.facts.Fresh && !m.awaitsVerification():
		then = "it begins at offset 1"
	}
	return description(fmt.Sprintf("%s is closed: %s. It waits for %s, up to %s in total (open_wait), then %s. Start them or repair the network, and it opens as soon as they respond.", m.facts.Log, m.why(), list, until, then))
}

func (m *Machine) describePullBack(from []*holder, pull PullBack) description {
	text := fmt.Sprintf("%s is closed: %s.", m.facts.Log, m.why())
	if pull.First <= pull.Through {
		text += fmt.Sprintf(" Fetching %s back from %s.", geo.Range{First: pull.First, Last: pull.Through}, from[0].region)
	}
	if pull.Table != nil {
		text += fmt.Sprintf(" Retention has removed everything before %d in %s, so older entries are removed here too.", pull.First, from[0].region)
	}
	return description(text + " It opens automatically afterwards; that region must stay up.")
}

func (m *Machine) describeNewEpoch(d NewEpoch) description {
	if d.Epoch.First == 1 {
		return description(fmt.Sprintf("%s begins at offset 1 as epoch %d: %s.", m.facts.Log, d.Epoch.Number, d.Why))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s continues in epoch %d at offset %d: %s.", m.facts.Log, d.Epoch.Number, d.Epoch.First, d.Why)
	if m.blank() {
		b.WriteString(" No region has any of its entries, or a record of one. If the log is new, this is harmless: nothing is lost, and offsets are only skipped. If it had entries, they are lost.")
	} else {
		fmt.Fprintf(&b, " The previous epoch ended at %d. %s.", d.Epoch.PrevEnd, m.describeLost(d.Lost))
	}
	if unreachable := m.awaited(); len(unreachable) > 0 {
		fmt.Fprintf(&b, " %s could not be reached; entries that only they have go to their ledger when they return (geomq ledger ls).", names(unreachable))
	}
	if n := d.Nowhere.Len(); n > 0 {
		fmt.Fprintf(&b, " %d of them were in the middle of the log, at offsets %s.", n, list(d.Nowhere))
	}
	if missing, left := m.Left(); left != "" && len(missing) > 0 {
		fmt.Fprintf(&b, " Offsets %s are missing in the middle of the log, %s.", list(missing), left)
	}
	if d.Retire.Len() > 0 {
		fmt.Fprintf(&b, " %d of the origin's own entries no longer belong to any epoch and go to its ledger.", d.Retire.Len())
	}
	if d.Missing.Len() > 0 {
		fmt.Fprintf(&b, " %d offsets from %d on are missing here and no epoch explains them: links that need them halt with cause gap (geomq link accept-gap).", d.Missing.Len(), d.Missing[0].First)
	}
	return description(b.String())
}

// blank reports whether all regions have responded and there is no sign that the log ever had an entry. This happens in
// a new deployment if a replica is created before its origin opens, but also if the origin lost its disk before any
// replication. It therefore affects only the message, never the decision.
func (m *Machine) blank() bool {
	later := m.findHolder(func(h *holder) bool { return h.exists && !geo.FirstEpochs().Extends(h.extent.Epochs) })
	return !m.facts.Checkpoint.Known && m.highestRecorded() == 0 && len(m.awaited()) == 0 && later == nil
}

func (m *Machine) describeLost(lost Lost) string {
	switch {
	case m.facts.Checkpoint.Removed && lost.AtMost == 0:
		return "Nothing is missing except what an operator removed"
	case m.isPrecaution():
		return "If the volume is the original, no entry is missing"
	case lost.Known && lost.AtMost == 0:
		return "No acknowledged entry is missing"
	case m.facts.Confirmers > 0:
		return m.describeMissing(lost, "stored entries") +
			". The log has the option confirm, so it acknowledged an entry that no other region had only while it ran asynchronously"
	}
	return m.describeMissing(lost, "acknowledged entries")
}

// describeMissing describes a loss that may not be empty. entries names what was lost.
func (m *Machine) describeMissing(lost Lost, entries string) string {
	asked := "in any region"
	if len(m.awaited()) > 0 {
		asked = "in any reachable region"
	}
	switch {
	case !lost.Known:
		return m.describeEstimate(fmt.Sprintf("The origin has no checkpoint to show how many %s are not %s", entries, asked))
	case lost.AtLeast == 0:
		// The bound is the checkpoint's headroom, which says nothing about the actual loss, so it comes last.
		return fmt.Sprintf("Its last %s may not be %s. They cannot be counted, and are usually few or none; the upper bound is the %d offsets that were reserved", entries, asked, lost.AtMost)
	}
	return fmt.Sprintf("At least %d and ≤ %d %s are not %s", lost.AtLeast, lost.AtMost, entries, asked)
}

// describeEstimate continues the sentence unknown with an estimate from the last heartbeat that another region received.
func (m *Machine) describeEstimate(unknown string) string {
	h := m.latestHeartbeat()
	if h == nil {
		return unknown + ", and no reachable region knows its last offset: any entries after the newest remaining one are missing"
	}
	when := h.heartbeat.At.UTC().Format(time.RFC3339)
	entries := h.heartbeat.Beyond(m.kept())
	if entries == 0 {
		return fmt.Sprintf("%s. When %s received its last heartbeat, at %s, no entry was missing. If the origin accepted entries after that, they are missing", unknown, h.region, when)
	}
	window := ""
	if h.heartbeat.Window > 0 {
		window = fmt.Sprintf(" of its last %.1f s", h.heartbeat.Window.Seconds())
	}
	return fmt.Sprintf("%s. From its rate when %s received its last heartbeat, at %s, about %s%s may be missing, plus any that it accepted later",
		unknown, h.region, when, geo.Entries(entries), window)
}

// latestHeartbeat returns the region with the origin's most recent heartbeat, or nil.
func (m *Machine) latestHeartbeat() (last *holder) {
	for _, h := range m.holders {
		if h.agrees() && h.heartbeat != nil && (last == nil || h.heartbeat.At.After(last.heartbeat.At)) {
			last = h
		}
	}
	return last
}

func (m *Machine) describeFinish(through geo.Offset) description {
	return description(fmt.Sprintf("%s is closed: its recovery in epoch %d was interrupted. Finishing it up to offset %d; it then opens automatically.",
		m.facts.Log, m.own.Epochs.Latest().Number, through))
}

func (m *Machine) describeOpen() description {
	state := "its tail is intact"
	switch {
	case m.made:
		state = "its new epoch has started"
	case m.facts.Migrating:
		state = "its migration copies any missing entries again"
	case m.facts.Fresh:
		state = "it is new"
	}
	text := fmt.Sprintf("%s is open at offset %d in epoch %d: %s.", m.facts.Log, m.own.Last+1, m.own.Epochs.Latest().Number, state)
	if m.pulled {
		text += " Its tail was fetched back from other regions."
	}
	return description(text)
}

func names(holders []*holder) string {
	var list []string
	for _, h := range holders {
		list = append(list, string(h.region))
	}
	return strings.Join(list, ", ")
}
