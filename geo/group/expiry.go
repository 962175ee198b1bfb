package group

import (
	"cmp"

	"geomq/geo"
)

// Expiry counts the messages that retention removed before the group acknowledged them. A cursor
// moves past such messages without a trace, so the working region compares consecutive
// samples of the consumer and the log. The count is a lower bound.
type Expiry struct {
	// Version grows with every change. It is 0 before the first sample.
	Version uint64 `json:"version"`
	// Lost is the number of expired messages.
	Lost uint64 `json:"lost,omitempty"`
	// Suspected is the number of removed messages, up to offset SuspectedThrough, that are not in
	// Lost yet because the record of an operator's purge may still arrive.
	Suspected        uint64     `json:"suspected,omitempty"`
	SuspectedThrough geo.Offset `json:"suspected_through,omitempty"`
	// Checked is the offset through which removed messages have been counted.
	Checked geo.Offset `json:"checked,omitempty"`
	// Delivered and Deliveries are those of the previous Sample.
	Delivered  geo.Offset `json:"delivered,omitempty"`
	Deliveries uint64     `json:"deliveries,omitempty"`
	// Next is the first range of undelivered messages of a group that consumes only some of the
	// log's subjects. It proves a loss that happens while the node is down.
	Next geo.Range `json:"next,omitzero"`
}

// Sample is the state of a log and a group's consumer at one time.
type Sample struct {
	// Removed is the offset through which the log has no messages any more.
	Removed geo.Offset
	// Delivered is the highest offset that the consumer has passed, and Deliveries the number of
	// its deliveries since it was last given a position.
	Delivered  geo.Offset
	Deliveries uint64
	// Pending are the offsets known to have held a message for the group that was not done at the
	// previous sample.
	Pending geo.Ranges
	// Overdue is the offset through which messages in flight were delivered some time ago. More
	// recent ones are taken to have been acknowledged before they were removed.
	Overdue geo.Offset
}

// Observe returns e updated with the next sample. The first sample only sets the baseline.
func (e Expiry) Observe(s Sample) Expiry {
	if e.Version > 0 {
		removed := s.Pending.Intersect(geo.Range{First: e.Checked + 1, Last: s.Removed})
		inFlight := removed.Intersect(geo.Range{First: 1, Last: min(e.Delivered, s.Delivered, s.Overdue)}).Len()
		undelivered := removed.Intersect(geo.Range{First: s.Delivered + 1, Last: s.Removed}).Len()

		// A consumer that passed more messages than it delivered has skipped the difference.
		passed, deliveries := geo.Range{First: e.Delivered + 1, Last: s.Delivered}, s.Deliveries
		if deliveries >= e.Deliveries {
			deliveries -= e.Deliveries
		}
		passed.First = max(passed.First, e.Checked+1)
		due := s.Pending.Intersect(passed).Len()
		skipped := min(due-min(due, deliveries), removed.Intersect(passed).Len())

		if n := inFlight + undelivered + skipped; n > 0 {
			e.Suspected, e.SuspectedThrough = e.Suspected+n, removed[len(removed)-1].Last
		}
	}
	e.Checked = max(e.Checked, s.Removed)
	e.Delivered = s.Delivered
	e.Deliveries = s.Deliveries
	return e
}

// Suspects estimates the offsets of the suspected messages, for a caller that has not observed them.
func (e Expiry) Suspects() geo.Ranges {
	if e.Suspected == 0 {
		return nil
	}
	count := min(geo.Offset(e.Suspected), e.SuspectedThrough)
	return geo.Ranges{}.Add(geo.Range{First: e.SuspectedThrough - count + 1, Last: e.SuspectedThrough})
}

// Narrow returns e with no more suspected messages than there are offsets whose removal is still unexplained.
func (e Expiry) Narrow(unexplained geo.Ranges) Expiry {
	e.Suspected = min(e.Suspected, unexplained.Len())
	if e.Suspected == 0 {
		e.SuspectedThrough = 0
	}
	return e
}

// Confirm counts the suspected messages as lost.
func (e Expiry) Confirm() Expiry {
	e.Lost += e.Suspected
	e.Suspected, e.SuspectedThrough = 0, 0
	return e
}

// compare totally orders the values within one assignment, so that merging is commutative.
func (e Expiry) compare(f Expiry) int {
	return cmp.Or(cmp.Compare(e.Lost, f.Lost), cmp.Compare(e.Version, f.Version), cmp.Compare(e.Checked, f.Checked),
		cmp.Compare(e.Suspected, f.Suspected), cmp.Compare(e.SuspectedThrough, f.SuspectedThrough),
		cmp.Compare(e.Delivered, f.Delivered), cmp.Compare(e.Deliveries, f.Deliveries),
		cmp.Compare(e.Next.First, f.Next.First), cmp.Compare(e.Next.Last, f.Next.Last))
}
