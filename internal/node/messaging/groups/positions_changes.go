package groups

import (
	"maps"
	"slices"
	"strings"

	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/group"
)

// A position only grows within an incarnation, and is merged by union. Any subset of it is therefore a valid update, also for a
// node of 0.5.0. A long position is sent, and written to the journal, as the offsets that were added since the last time.
//
// A node can miss such an update, because only one node of a cluster confirms it. The update therefore has the size of the whole
// position. A node that has fewer offsets after the merge asks all others, and those that have more send their whole position.

const (
	// shortRanges is the number of ranges up to which a position is always sent whole.
	shortRanges = 64
	// maxShareRanges limits the ranges of a position in one Share of an update.
	maxShareRanges = 4096
	// pieceRanges replaces it for a Share that has nothing else. Each one takes a merge of the whole position.
	pieceRanges = 16384
	// maxTallies limits the parts in one request for whole positions.
	maxTallies = 100
)

// Tally is the number of offsets in a node's position.
type Tally struct {
	PositionKey
	Life    uint64 `json:"life"`
	Offsets uint64 `json:"offsets"`
}

func (s *Share) tally() Tally {
	return Tally{PositionKey: s.PositionKey, Life: s.Life, Offsets: geo.Ranges(s.Done).Len()}
}

// baselines holds the long shares as a recipient or the journal last received them. It is immutable.
type baselines map[PositionKey]Share

// reduce returns the shares without what b already has, and the baselines to use once they are delivered.
func (b baselines) reduce(shares []Share) (changes []Share, next baselines) {
	next = baselines{}
	maps.Copy(next, b)
	for _, s := range shares {
		base, known := b[s.PositionKey]
		delete(next, s.PositionKey)
		if s.isLong() {
			next[s.PositionKey] = s
		}
		if known && base.Life == s.Life && base.resends == s.resends {
			s = s.since(&base)
		}
		changes = append(changes, s)
	}
	return changes, next
}

// withoutRemoved deletes the baselines of deleted and expired groups from a result of reduce.
func (pos *Positions) withoutRemoved(b baselines) baselines {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	maps.DeleteFunc(b, func(k PositionKey, _ Share) bool { return pos.shares[k.Group][k.Part] == nil })
	return b
}

func (s *Share) isLong() bool {
	ranges := len(s.Done)
	if s.Interim != nil {
		ranges += len(s.Interim.Given) + len(s.Interim.Worked)
	}
	return ranges > shortRanges
}

// since returns s without the offsets in base, which is an earlier state of the same incarnation.
func (s Share) since(base *Share) Share {
	s.Total = s.tally().Offsets
	s.Done = added(s.Done, base.Done)
	s.SkippedCopies = added(s.SkippedCopies, base.SkippedCopies)
	s.Processed = slices.Clone(s.Processed)
	for i, p := range s.Processed {
		at := slices.IndexFunc(base.Processed, func(q dedupe.Processed) bool { return slices.Equal(p.Topics, q.Topics) })
		if at >= 0 {
			s.Processed[i].Offsets = added(p.Offsets, base.Processed[at].Offsets)
		}
	}
	if s.Turn == base.Turn && s.Interim != nil && base.Interim != nil {
		interim := *s.Interim
		interim.Given = added(interim.Given, base.Interim.Given)
		interim.Worked = added(interim.Worked, base.Interim.Worked)
		s.Interim = &interim
	}
	return s
}

// added returns the offsets of p that are not in base, and its first range. With that, a node that has missed earlier updates
// still has the committed offset.
func added(p, base group.Position) group.Position {
	if len(p) <= shortRanges {
		return p
	}
	return p.Prefix(1).Union(p.Without(base))
}

// truncated returns s with at most maxShareRanges in each of its positions.
func (s Share) truncated() Share {
	if len(s.Done) > maxShareRanges {
		s.Total = max(s.Total, s.tally().Offsets)
		s.Done = s.Done.Prefix(maxShareRanges)
	}
	if s.Interim != nil { // it only serves to count duplicates, and that count may be too low
		interim := *s.Interim
		interim.Worked = interim.Worked.Prefix(maxShareRanges)
		if given := interim.Given; len(given) > maxShareRanges {
			interim.Given = append(given.Prefix(maxShareRanges), geo.Range{First: given[maxShareRanges].First, Last: given.Last()})
		}
		s.Interim = &interim
	}
	return s
}

// split returns shares that each fit into an update, and merge to s. Only the last has the assignment, so that a region does not
// start before it has the whole position.
func (s Share) split() (pieces []Share) {
	for done := range slices.Chunk(s.Done[min(len(s.Done), maxShareRanges):], pieceRanges) {
		progress := group.Progress{Life: s.Life, Turn: firstTurn(s.Part), Seek: s.Seek, Done: s.Done.Prefix(1).Union(done)}
		pieces = append(pieces, Share{PositionKey: s.PositionKey, Progress: progress, Members: s.Members, Backlog: s.Backlog})
	}
	return append(pieces, s.truncated())
}

// firstTurn returns the assignment that all regions assume for a part of which they know nothing.
func firstTurn(part group.Part) group.Turn {
	stream, region, isLocal := strings.Cut(string(part), "/")
	if isLocal {
		return group.Turn{Region: geo.Region(region)}
	}
	id, _ := geo.ParseCommitLog(stream) // a node has formatted it
	return group.Turn{Region: id.Origin}
}

// checkTotal notes whether this node still lacks offsets after it has merged s. mu must be held.
func (pos *Positions) checkTotal(s *Share) {
	known := pos.shares[s.Group][s.Part]
	if s.Total == 0 || known == nil || known.Life != s.Life || known.tally().Offsets >= s.Total {
		return
	}
	if known.largest.Life != s.Life || known.largest.Offsets < s.Total {
		known.largest = Tally{Life: s.Life, Offsets: s.Total}
	}
	pos.incomplete[s.PositionKey] = true
	pos.lacking.Notify()
}

func (s *versionedShare) isIncomplete() bool {
	return s != nil && s.largest.Life == s.Life && s.largest.Offsets > s.tally().Offsets
}

// requestIfIncomplete reports whether another node has more offsets in a part's position, and if so has them requested.
func (pos *Positions) requestIfIncomplete(k PositionKey) bool {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	incomplete := pos.shares[k.Group][k.Part].isIncomplete()
	if incomplete {
		pos.lacking.Notify()
	}
	return incomplete
}

// resendRequests returns the updates that request the positions which have been found incomplete, and still are.
func (pos *Positions) resendRequests() (requests [][]byte) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	var lacks []Tally
	for k := range pos.incomplete {
		if known := pos.shares[k.Group][k.Part]; known.isIncomplete() {
			lacks = append(lacks, known.tally())
		} else {
			delete(pos.incomplete, k)
		}
	}
	for some := range slices.Chunk(lacks, maxTallies) {
		requests = append(requests, encode(Update{From: pos.self, Lacks: some}))
	}
	return requests
}

// resend makes the next updates carry a whole position, if it has more offsets than that of another node. mu must be held.
func (pos *Positions) resend(other Tally) {
	known := pos.shares[other.Group][other.Part]
	if known == nil || known.Life != other.Life || known.tally().Offsets <= other.Offsets {
		return
	}
	known.resends++
	pos.noteChange(known, true)
	pos.dirty.Notify()
}
