package mirror

import (
	"fmt"

	"geomq/geo"
)

// flush appends to actions everything that can be sent now: deletions first, since frames and holes may depend on them,
// then the pending frame and the holes before it.
func (s *Source) flush(actions []Action) []Action {
	if s.state != sourceStreaming {
		return actions
	}
	for len(s.unsentDeletions) > 0 {
		if !s.hasCredit(deletionSize(&s.unsentDeletions[0])) {
			return actions
		}
		actions = append(actions, s.sendDeletion(s.unsentDeletions[0]))
		s.unsentDeletions = s.unsentDeletions[1:]
	}
	if s.more {
		if !s.looking {
			actions = s.look(actions)
		}
		return actions
	}
	if s.pending == nil {
		return actions
	}
	return s.flushFrame(actions)
}

// addDeletions records the deletions that were found after s.lastDeletion.
func (s *Source) addDeletions(deletions []geo.Deletion) {
	s.more = false
	for i := range deletions {
		if deletions[i].Number <= s.lastDeletion {
			continue // already found by an overlapping Look
		}
		s.known.add(&deletions[i])
		// If records expire during the session, the sink notices the skipped numbers and reconnects for a new Welcome.
		s.unsentDeletions = append(s.unsentDeletions, deletions[i])
		s.more = len(deletions) >= deletionPageSize
		s.lastDeletion = deletions[i].Number
	}
}

// hasCredit reports whether size bytes are within the credit. A message larger than the whole credit may be sent alone
// once everything before it has been applied. Otherwise it could never be sent, because the sink grants only the
// applied bytes plus the credit.
func (s *Source) hasCredit(size uint64) bool {
	alone := s.granted >= s.bytes+s.credit
	return alone || s.bytes+size <= s.granted
}

func (s *Source) sendDeletion(d geo.Deletion) Action {
	s.number++
	s.bytes += deletionSize(&d)
	return Send{&DeletionNote{Session: s.hello.Session, Number: s.number, Deletion: d}}
}

// flushFrame sends the pending frame if the credit allows it.
func (s *Source) flushFrame(actions []Action) []Action {
	f := s.pending
	if f.Raw > MaxRaw {
		return s.refuse(actions, CauseRefused, fmt.Sprintf("the entry at offset %d of %s exceeds the link's limit of %d bytes: lower the log's max_msg_size at its origin", f.First, s.hello.Log, MaxRaw))
	}
	if f.First <= s.sent {
		return s.refuse(actions, CauseDone, fmt.Sprintf("entries from offset %d of %s were deleted while they were being read", f.First, s.hello.Log))
	}
	if f.First > s.sent+1 {
		actions = s.bridge(actions, geo.Range{First: s.sent + 1, Last: f.First - 1})
		if s.sent+1 != f.First {
			return actions
		}
	}
	if !s.hasCredit(uint64(f.Raw)) {
		return actions
	}
	s.pending = nil
	s.number++
	s.bytes += uint64(f.Raw)
	s.sent = f.Last()
	f.Session, f.Number = s.hello.Session, s.number
	return append(actions, Send{f})
}

// bridge sends the offsets that the reader skipped as holes, if all are known holes. Otherwise it first issues a Look,
// because deletions and retention run concurrently, and refuses if they are still unexplained.
func (s *Source) bridge(actions []Action, jump geo.Range) []Action {
	known, left := s.known.explain(jump)
	if s.known.compacted && jump.Last >= s.held.Extent.Last && !s.gapChecked {
		left = jump // it may end at the start of an epoch that this session does not know
	}
	switch {
	case left.Len() == 0:
		s.recheck = false
		s.checkingGap = false
		s.gapChecked = false
		return s.sendHoles(actions, known)
	case s.gapChecked:
		return s.refuseMissing(actions, left)
	case s.checkingGap || s.recheck:
	case s.looking: // started before the skipped offsets were found
		s.recheck = true
	default:
		s.checkingGap = true
		actions = s.look(actions)
	}
	return actions
}

// refuseMissing ends the session because of unexplained missing offsets.
func (s *Source) refuseMissing(actions []Action, missing geo.Range) []Action {
	s.missing = &missing
	if first := s.held.Extent.First; first > missing.First {
		return s.refuse(actions, CauseTrimmed, fmt.Sprintf("retention removed %s of %s before it was sent; %s now begins at %d", missing, s.hello.Log, s.held.Region, first))
	}
	return s.refuse(actions, CauseGap, fmt.Sprintf("offsets %s of %s are missing in %s for no recorded reason: compare its holders with `geomq verify %s`",
		missing, s.hello.Log, s.held.Region, s.hello.Log))
}

// sendHoles sends consecutive holes that start at s.sent+1.
func (s *Source) sendHoles(actions []Action, known []Hole) []Action {
	for _, hole := range known {
		s.number++
		s.sent = hole.Last
		hole.Session, hole.Number = s.hello.Session, s.number
		actions = append(actions, Send{&hole})
	}
	return actions
}

// announce sends the holes at the end of the log, which no later entry would reveal. A control log always has its last
// entry, except for offsets that its last epoch skips.
func (s *Source) announce(actions []Action) []Action {
	rest := geo.Range{First: s.sent + 1, Last: s.held.Extent.Last}
	if s.state != sourceStreaming || s.pending != nil || len(s.unsentDeletions) > 0 || s.more || rest.Len() == 0 {
		return actions
	}
	if s.known.compacted && !s.known.skipped.Covers(rest) { // its entries may still be in the reader
		return actions
	}
	known, left := s.known.explain(rest)
	if left.Len() > 0 {
		return actions
	}
	return s.sendHoles(actions, known)
}
