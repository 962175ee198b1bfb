package master

import (
	"geomq/geo/vote"
)

// A party without records cannot distinguish a first start from a lost disk. It can only have voted for claims, and
// candidates store their claims. Once all other voters have sent their records, it therefore knows every term in which
// it may have voted.

// collect stores a voter's records during bootstrap. mu must be held.
func (e *Election) collect(from vote.PeerID, records []vote.Record) {
	if e.memory.Whole {
		return
	}
	e.peer(from).records = append([]vote.Record{}, records...)
	for _, p := range e.cfg.Options.Voters {
		if p != e.cfg.Self && e.peer(p).records == nil {
			return
		}
	}
	if e.writing != nil {
		return // the file is being replaced; the next message tries again
	}
	if err := e.bootstrap(); err != nil {
		e.cfg.Log.Error("could not record that this node may vote", "target", e.cfg.Target, "error", err)
	}
}

// bootstrap makes this party a voter.
func (e *Election) bootstrap() error {
	forgotten := vote.Record{Kind: vote.KindVote, Format: 1, Target: e.cfg.Target, Peer: e.cfg.Self, Voters: e.machine.Status().Voters}
	known := map[string]vote.Position{}
	for _, r := range e.allRecords() {
		forgotten.Term.N, forgotten.Epoch = max(forgotten.Term.N, r.Term.N), max(forgotten.Epoch, r.Epoch)
		if r.Voters.Version > forgotten.Voters.Version {
			forgotten.Voters = r.Voters
		}
		for _, reach := range r.Positions {
			forgotten.Epoch = max(forgotten.Epoch, reach.Epochs.Latest().Number)
			if r.Kind != vote.KindPromise {
				known[reach.Log] = known[reach.Log].Merge(reach)
			}
		}
	}
	var records []vote.Record
	if forgotten.Term.N > 0 {
		// Vote in a term that this party never claimed, so that the vote counts for no candidate.
		forgotten.Term = vote.Term{N: forgotten.Term.N + 1, Candidate: e.cfg.Self}
		for _, reach := range known {
			forgotten.Positions = append(forgotten.Positions, reach)
		}
		records = append(records, forgotten)
	}
	if err := e.memory.replace(e.cfg.Save, e.cfg.File, true, records...); err != nil {
		return err
	}
	e.cfg.Log.Info("this node can now vote: all other voters have sent their records", "target", e.cfg.Target, "term", forgotten.Term.N)
	return e.begin()
}

// allRecords returns the records of all voters.
func (e *Election) allRecords() []vote.Record {
	all := e.memory.records()
	for _, p := range e.peers {
		all = append(all, p.records...)
	}
	return all
}
