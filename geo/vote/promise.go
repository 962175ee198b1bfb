package vote

import "slices"

// holderState is a Machine's state as a holder of the target's logs. Its durable part is its own promise.
type holderState struct {
	freezing  *Record  // the claim for which a Freeze is in progress
	promising *pending // a promise that is being written
}

// promise freezes the logs for an elected claim, unless a later term was promised. Votes for later terms are
// irrelevant: such a term requests its own promise if it wins.
func (m *Machine) promise() {
	if m.promising != nil || !slices.Contains(m.cfg.Holders, m.cfg.Self) {
		return
	}
	var best *Record
	for _, at := range m.peers {
		if c := at.claim; c != nil && (c.Stage == Elected || c.Stage == Open) && m.mayPromise(*c) &&
			(best == nil || c.Term.Compare(best.Term) > 0) {
			best = c
		}
	}
	if best == nil {
		return
	}
	if m.freezing != nil && m.freezing.Term == best.Term {
		return // its Freeze is already in progress
	}
	m.freezing = best
	m.do(Freeze{Term: best.Term, Epoch: best.Epoch})
}

func (m *Machine) mayPromise(c Record) bool {
	own := m.own().promise
	if own == nil {
		return true
	}
	return own.Term.Compare(c.Term) < 0 && own.Epoch < c.Epoch
}

// frozen writes the promise, now that the logs reject older epochs.
func (m *Machine) frozen(e Frozen) {
	if m.freezing == nil || m.freezing.Term != e.Term || checkPositions(e.Positions) != "" {
		return
	}
	m.promising = m.write(Record{Kind: KindPromise, Term: e.Term, Epoch: m.freezing.Epoch, Positions: e.Positions})
	m.freezing = nil
}

// Accepts reports whether the local logs may accept entries from a holder whose table ends with this epoch. Check it
// before each batch, or after each Freeze. Entries fetched by an Opening are exempt.
func (m *Machine) Accepts(epoch uint64) bool { return epoch >= m.floor() }

// floor returns the lowest epoch that durable and pending promises allow.
func (m *Machine) floor() (floor uint64) {
	if own := m.own().promise; own != nil {
		floor = own.Epoch
	}
	if m.freezing != nil {
		floor = max(floor, m.freezing.Epoch)
	}
	if m.promising != nil {
		floor = max(floor, m.promising.record.Epoch)
	}
	return floor
}
