package vote

import (
	"cmp"
	"slices"

	"geomq/geo"
)

// MinMargin is the minimum gap between all known offsets and a new epoch.
const MinMargin = 10_000

// compare orders positions in one log by epoch, and then by offset.
func (p Position) compare(s Position) int {
	return cmp.Or(cmp.Compare(p.Epochs.Latest().Number, s.Epochs.Latest().Number), cmp.Compare(p.Offset, s.Offset))
}

// Merge combines the offsets that p and s say may have been used. Of two notes, the later wins.
func (p Position) Merge(s Position) Position {
	if s.Note != "" {
		if s.compare(p) > 0 {
			return s
		}
		return p
	}
	switch byNumber := cmp.Compare(s.Epochs.Latest().Number, p.Epochs.Latest().Number); {
	case byNumber > 0, byNumber == 0 && len(s.Epochs) > len(p.Epochs):
		p.Epochs = s.Epochs
	}
	p.Log, p.Offset = s.Log, max(p.Offset, s.Offset)
	return p
}

// planning is a candidate's input for planning one log.
type planning struct {
	log     string
	self    PeerID
	epoch   uint64
	margin  uint64
	sources []Source // the promises
	known   Position // offsets that any writer may have used; zero if none ever wrote
}

func (p planning) plan() Plan {
	slices.SortFunc(p.sources, func(a, b Source) int {
		return cmp.Or(b.Position.compare(a.Position), cmp.Compare(p.distance(a.Peer), p.distance(b.Peer)), cmp.Compare(a.Peer, b.Peer))
	})
	furthest := Position{Log: p.log}
	if len(p.sources) > 0 {
		furthest = p.sources[0].Position
	}
	if len(furthest.Epochs) == 0 {
		furthest.Epochs = geo.FirstEpochs()
	}
	table, end := p.complete(furthest)
	next := geo.Epoch{Number: p.epoch, PrevEnd: end, First: p.first(table, end)}
	return Plan{Log: p.log, Sources: p.sources, Table: newest(append(table, next))}
}

// distance is 0 for the candidate itself, whose entries need no fetching.
func (p planning) distance(peerID PeerID) int {
	if peerID == p.self {
		return 0
	}
	return 1
}

// complete extends the most advanced holder's table with the opened epochs of which it has no entries. It also returns
// where the last of them ended.
func (p planning) complete(furthest Position) (geo.Epochs, geo.Offset) {
	table, end := slices.Clone(furthest.Epochs), max(furthest.Offset, furthest.Epochs.Latest().First-1)
	for _, e := range p.known.Epochs {
		if e.Number > table.Latest().Number {
			table, end = append(table, e), e.First-1
		}
	}
	return table, end
}

// first returns the start of the new epoch, after all offsets that may have been used. A log that was never written
// starts at 1.
func (p planning) first(table geo.Epochs, end geo.Offset) geo.Offset {
	used := max(end, p.known.Offset, table.Latest().First-1)
	for _, s := range p.sources {
		used = max(used, s.Position.Offset)
	}
	if used == 0 {
		return 1
	}
	return used + geo.Offset(max(p.margin, MinMargin)) + 1
}
