package mirror

import (
	"fmt"

	"geomq/geo"
)

func (s *Sink) frame(f *Frame) []Action {
	span := geo.Range{First: f.First, Last: f.Last()}
	between := s.known.skipped.Intersect(span)
	switch {
	case f.Number != s.nextFrame:
		return s.misnumbered(f, f.Number)
	case f.Raw > MaxRaw:
		return s.end(CauseDamaged, fmt.Sprintf("frame %d claims %d bytes, at most %d are allowed", f.Number, f.Raw, MaxRaw))
	case f.First > s.handed+1:
		return s.end(CauseOffset, fmt.Sprintf("frame %d begins at %d, the replica needs %d", f.Number, f.First, s.handed+1))
	case len(between) > 0:
		return s.end(CauseConflict, fmt.Sprintf("%s has entries at offsets %s of %s, which lie between two epochs", s.holder, between[0], s.cfg.Log))
	case !s.hasCredit(uint64(f.Raw)):
		return s.creditExceeded(f, f.Number, uint64(f.Raw))
	}
	s.nextFrame++
	skip := uint32(min(s.handed+1-f.First, geo.Offset(f.Count)))
	without := s.known.deleted.in(geo.Range{First: f.First + geo.Offset(skip), Last: f.Last()})
	s.handed = max(s.handed, f.Last())
	s.addPending(pendingBytes{last: f.Last(), raw: uint64(f.Raw)})
	actions := []Action{Apply{Frame: f, Skip: skip, Without: without}}
	return s.maybeSendCredit(s.maybeSendReceipt(actions))
}

// maybeSendReceipt lets the source measure the path's queue. Under a rate limit, bytes are scarcer than CPU time.
func (s *Sink) maybeSendReceipt(actions []Action) []Action {
	if !s.cfg.adaptive || s.allowed.PerSec > 0 || s.received-s.receipted < receiptInterval {
		return actions
	}
	s.receipted = s.received
	return append(actions, Send{&receipt{session: s.cfg.Session, received: s.received}})
}

// hole accepts only holes that the replica's own epochs and deletions explain.
func (s *Sink) hole(m *Hole) []Action {
	switch {
	case m.Number != s.nextFrame:
		return s.misnumbered(m, m.Number)
	case m.First != s.handed+1:
		return s.end(CauseOffset, fmt.Sprintf("hole %d begins at %d, the replica needs %d", m.Number, m.First, s.handed+1))
	}
	known, left := s.known.explain(m.Range())
	if left.Len() > 0 {
		return s.end(CauseGap, fmt.Sprintf("%s reports no entries at offsets %s of %s (%s), but no epoch or deletion known here explains that: the holder is missing them or is wrong",
			s.holder, left, s.cfg.Log, m.Why))
	}
	s.nextFrame++
	s.handed = m.Last
	var actions []Action
	for _, hole := range known {
		actions = append(actions, Leave{First: hole.First, Last: hole.Last, Why: hole.Why})
	}
	return actions
}

func (s *Sink) deletion(m *DeletionNote) []Action {
	size := deletionSize(&m.Deletion)
	switch {
	case m.Number != s.nextFrame:
		return s.misnumbered(m, m.Number)
	case m.Deletion.Number != max(s.deletions+1, s.firstDeletion):
		return s.end(CauseNumber, fmt.Sprintf("received deletion %d of the log, expected %d", m.Deletion.Number, max(s.deletions+1, s.firstDeletion)))
	case !s.hasCredit(size):
		return s.creditExceeded(m, m.Number, size)
	}
	s.nextFrame++
	m.Deletion.AfterExpired, s.deletions = m.Deletion.Number > s.deletions+1, m.Deletion.Number
	s.known.add(&m.Deletion)
	s.addPending(pendingBytes{deletion: m.Deletion.Number, raw: size})
	return []Action{Delete{m.Deletion}}
}

func (s *Sink) misnumbered(m Message, number uint64) []Action {
	return s.end(CauseNumber, fmt.Sprintf("received %s %d, expected %d", m.Kind(), number, s.nextFrame))
}

// hasCredit reports whether a message of size bytes is within the credit, by the same rule as the source: an oversized
// message is allowed once the Hello's full credit is available.
func (s *Sink) hasCredit(size uint64) bool {
	return s.received+size <= s.granted || s.granted >= s.received+s.lowestFirst
}

func (s *Sink) creditExceeded(m Message, number, size uint64) []Action {
	return s.end(CauseCredit, fmt.Sprintf("%s %d exceeds the credit by %d bytes", m.Kind(), number, s.received+size-s.granted))
}

func (s *Sink) addPending(h pendingBytes) {
	s.received += h.raw
	s.waiting = append(s.waiting, h)
}

func (s *Sink) advance(last geo.Offset, deletions uint64) []Action {
	if s.state != sinkStreaming {
		return nil
	}
	if last > s.handed {
		return s.end(CauseConflict, fmt.Sprintf("the replica has offset %d, but this link wrote only up to %d: another writer is active", last, s.handed))
	}
	awaited := s.cfg.Confirm == ConfirmPromptly && last > s.applied
	s.applied, s.recorded = max(s.applied, last), max(s.recorded, deletions)
	done := 0
	for done < len(s.waiting) && s.waiting[done].last <= s.applied && s.waiting[done].deletion <= s.recorded {
		s.freed += s.waiting[done].raw
		done++
	}
	s.waiting = s.waiting[done:]
	if awaited {
		return append(s.readyChecks(), s.sendCredit())
	}
	return s.maybeSendCredit(s.readyChecks())
}

// maybeSendCredit grants new credit immediately if it amounts to a quarter of the window, or if the source may be
// waiting for the full window because its next frame is too large for the remainder.
func (s *Sink) maybeSendCredit(actions []Action) []Action {
	newCredit := s.grant() - s.granted
	if newCredit == 0 {
		return actions
	}
	remainder := s.granted - min(s.received, s.granted)
	sourceMayWait := s.InFlight() == 0 && remainder < MaxRaw
	if newCredit >= s.window()/4 || sourceMayWait {
		actions = append(actions, s.sendCredit())
	}
	return actions
}

// seal queues a seal until its block has been applied.
func (s *Sink) seal(m *SealNote) []Action {
	block, last := m.Seal.Block, m.Seal.Block.Range().Last
	if m.From != s.noted || block < m.From {
		return s.end(CauseNumber, fmt.Sprintf("the seal of block %d follows the seals before block %d, but those before block %d have arrived", block, m.From, s.noted))
	}
	if block > maxBlock || last > s.handed {
		return s.end(CauseProtocol, fmt.Sprintf("the seal of block %d arrived before offset %d", block, last))
	}
	s.noted = block + 1
	s.seals = append(s.seals, m.Seal)
	return s.readyChecks()
}

func (s *Sink) readyChecks() []Action {
	var actions []Action
	for len(s.seals) > 0 && s.seals[0].Block.Range().Last <= s.applied {
		actions = append(actions, Check{s.seals[0]})
		s.seals = s.seals[1:]
	}
	return actions
}

func (s *Sink) beat(m *Beat) []Action {
	head := m.Head
	if m.Frames != s.nextFrame-1 || m.Sealed != s.noted {
		return s.end(CauseNumber, fmt.Sprintf("the source has sent %d frames and the seals before block %d, but %d frames and the seals before block %d have arrived",
			m.Frames, m.Sealed, s.nextFrame-1, s.noted))
	}
	if head.Last < s.handed {
		return s.end(CauseAhead, fmt.Sprintf("the holder reports last offset %d, but has already sent offset %d", head.Last, s.handed))
	}
	s.head, s.headAt = head, s.now
	return s.trim()
}

// trim follows the origin's retention, up to the replica's end. A relay's first offset is ignored, since the relay may
// have lost entries.
func (s *Sink) trim() []Action {
	first := min(s.head.First, s.applied+1)
	if s.holder != s.cfg.Log.Origin || first <= max(s.trimmed, 1) {
		return nil
	}
	s.trimmed = first
	return []Action{Trim{First: first}}
}
