package machine

import (
	"slices"

	"geomq/geo"
	"geomq/geo/schedule"
)

// Report is one region's knowledge about a message that is being dropped.
type Report struct {
	// Sent is set if the message or a copy was published, and InFlight if one may have been.
	Sent     bool `json:"sent,omitempty"`
	InFlight bool `json:"in_flight,omitempty"`
	// Senders are the regions that could publish it: the origins of its copies, and all regions with an open claim.
	Senders []geo.Region `json:"senders,omitempty"`
	// Sends is the result of Machine.Sends for a RocketMQ message. The caller of Report sets it.
	Sends []Position `json:"sends,omitempty"`
}

// Report returns what the machine knows about a message and its copies.
func (m *Machine) Report(p Position) (r Report) {
	for _, c := range append([]Position{p}, m.copies[p]...) {
		r.Sent = r.Sent || m.Outcome(c) == schedule.Sent
		r.InFlight = r.InFlight || m.InFlight(c)
		r.Senders = append(r.Senders, c.Origin)
	}
	for region := range m.origins {
		if m.Claim(region) > 0 {
			r.Senders = append(r.Senders, region)
		}
	}
	return r
}

// InFlight reports whether a region has recorded an intent to publish the message, and no result.
func (m *Machine) InFlight(p Position) bool { return len(m.intents[p]) > 0 }

// takeIntent applies an intent or its withdrawal. record is the location of r.
func (m *Machine) takeIntent(record Position, r Record) {
	for p := range positions(r.Sending) {
		if r.Kind == schedule.Withdrawn {
			m.intents[p] = slices.DeleteFunc(m.intents[p], func(i Position) bool { return i == Position{record.Origin, r.Intent} })
			if len(m.intents[p]) == 0 {
				delete(m.intents, p)
			}
		} else if m.Outcome(p) != schedule.Sent {
			m.intents[p] = append(m.intents[p], record)
		}
	}
}

// Claim returns the offset of a region's open claim, or zero. A region does not trim an open claim from its log.
func (m *Machine) Claim(region geo.Region) geo.Offset {
	if o := m.origin(region); o.claimed > o.released && o.claimed >= o.first {
		return o.claimed
	}
	return 0
}

// Quorum decides when enough regions have answered. The regions that confirm a drop and those that witness a claim always
// intersect, so either the claimant reads the drop before it publishes, or the drop needs the claimant's report.
type Quorum struct {
	Regions []geo.Region // regions that hold the log
	// Abandoned are the regions whose answers are not required, because an operator has accepted the loss of their state.
	Abandoned []geo.Region
	// Manual is set if only an operator can fail a region over.
	Manual bool
}

// Claimed reports whether a claim with these witnesses, which include the claimant, is valid.
func (q Quorum) Claimed(witnesses []geo.Region) bool {
	absent := q.absent(func(r geo.Region) bool { return slices.Contains(witnesses, r) })
	return q.Manual || 2*len(absent) <= len(q.Regions)
}

// Confirm returns Sent or Dropped if the reports prove it. Otherwise it returns the regions whose reports are missing, which
// are none if the message is in flight. A message that was retried may have a copy in any region.
func (q Quorum) Confirm(reports map[geo.Region]Report, retried bool) (outcome schedule.Kind, missing []geo.Region) {
	var senders []geo.Region
	inFlight := false
	for _, r := range reports {
		if r.Sent {
			return schedule.Sent, nil
		}
		inFlight, senders = inFlight || r.InFlight, append(senders, r.Senders...)
	}
	missing = q.absent(func(r geo.Region) bool { _, ok := reports[r]; return ok })
	if !retried && len(reports) > 0 && (q.Manual || 2*len(missing) < len(q.Regions)) {
		missing = slices.DeleteFunc(missing, func(r geo.Region) bool { return !slices.Contains(senders, r) })
	}
	if inFlight || len(missing) > 0 {
		return "", missing
	}
	return schedule.Dropped, nil
}

func (q Quorum) absent(answered func(geo.Region) bool) []geo.Region {
	return slices.DeleteFunc(slices.Clone(q.Regions), func(r geo.Region) bool { return answered(r) || slices.Contains(q.Abandoned, r) })
}
