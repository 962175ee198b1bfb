package mirror

import (
	"slices"

	"geomq/geo"
)

// skipTrimmedSeals skips the seals of blocks that the holder no longer has. They may never have been sealed, and the
// search would stop at the first gap.
func (s *Source) skipTrimmedSeals(extent geo.Extent) {
	s.unsent = max(s.unsent, geo.BlockOf(max(extent.First, 1)))
}

// seek requests the seals of the blocks that have been sent completely.
func (s *Source) seek() []Action {
	whole := geo.Block(s.sent / geo.BlockSize) // number of completely sent blocks
	s.unsent = s.known.skipped.BlockOutside(s.unsent)
	if s.seeking || s.unsent >= whole {
		return nil
	}
	s.seeking = true
	// The window must reach a block that can have a seal, or one without a seal before a large gap is never passed.
	last := s.known.skipped.BlockOutside(s.unsent + sealsPerSeek - 1)
	return []Action{Seek{First: s.unsent, Last: min(whole-1, last)}}
}

// sealed forwards seals to the sink. A block without a seal is skipped only once a later block is sealed: the origin
// seals in order, and never seals a block that retention has truncated or that lies entirely between two epochs.
func (s *Source) sealed(seals []geo.Seal) []Action {
	s.seeking = false
	if s.state != sourceStreaming {
		return nil
	}
	var actions []Action
	for _, seal := range seals {
		if seal.Block < s.unsent || seal.Block.Range().Last > s.sent {
			continue
		}
		seal.Absent = slices.Clone(seal.Absent)
		actions = append(actions, Send{&SealNote{Session: s.hello.Session, From: s.noted, Seal: seal}})
		s.unsent, s.noted = seal.Block+1, seal.Block+1
	}
	return actions
}
