package mirror

import (
	"fmt"
	"slices"

	"geomq/geo"
)

func (s *Sink) start(initial ReplicaState) []Action {
	s.state, s.initial = sinkConnecting, initial
	hello := &Hello{
		Session: s.cfg.Session, MinVersion: Version, MaxVersion: Version,
		Log: s.cfg.Log.Stream(), To: s.cfg.To, Credit: s.first, Frame: s.size,
		Codecs: offered(s.cfg.Codecs), Heartbeat: s.cfg.Heartbeat, Stretch: s.cfg.Stretch, Unsealed: initial.Unsealed, MaxEntry: s.cfg.MaxEntry,
		Deletions: initial.Deletions, DeletionSum: initial.DeletionSum, SkipsExpired: true, Flushed: s.cfg.Flushed, Standby: s.cfg.Confirm == ConfirmStandby,
		Chunks: s.cfg.adaptive, Prompt: s.cfg.adaptive && s.cfg.Confirm == ConfirmPromptly,
	}
	if initial.Exists {
		hello.From = initial.Last + 1
		hello.Last = initial.Digest
		hello.Epochs = initial.Epochs
		hello.Gaps = initial.Gaps
		if !s.cfg.readOnly {
			hello.Gaps = initial.Gaps.Intersect(geo.Range{First: hello.From, Last: ^geo.Offset(0)})
		}
		hello.Gaps = hello.Gaps[:min(len(hello.Gaps), maxGaps)]
	}
	return []Action{Send{hello}}
}

func (s *Sink) welcome(m *Welcome) []Action {
	s.holder = m.Holder
	if cause, text := s.validate(m); cause != "" {
		return s.end(cause, text)
	}
	if s.initial.Exists && len(m.Epochs) > len(s.initial.Epochs) && !s.cfg.readOnly {
		return s.renew(m)
	}
	s.state = sinkStreaming
	s.from = m.From
	s.handed = m.From - 1
	s.applied = m.From - 1
	s.deletions, s.recorded = s.initial.Deletions, s.initial.Deletions
	s.firstDeletion = m.FirstDeletion
	s.granted, s.noted = s.first, s.initial.Unsealed
	if !s.initial.Exists {
		s.noted, s.trimmed = geo.BlockOf(m.From), m.From
	}
	s.known = holes{compacted: s.cfg.Log.Compacted(), skipped: m.Epochs.Skipped(), deleted: s.initial.Deleted, gaps: s.initial.Gaps}
	s.head, s.headAt = m.Head, s.now
	s.sample = tickSample{at: s.now, full: s.handed < s.head.Last, wireBytes: s.wireBytes}
	// The source measures the round trip by the sink's first message, so the Credit goes first.
	actions := []Action{s.sendCredit(), Adopt{From: m.From, Epochs: m.Epochs, Exists: s.initial.Exists, Mend: s.initial.Surplus}}
	return append(actions, s.trim()...)
}

// validate returns the reason to reject the Welcome, if any.
func (s *Sink) validate(m *Welcome) (Cause, string) {
	if m.Version != Version {
		return CauseVersion, fmt.Sprintf("%s replied with link protocol %d, but this node supports %d: %s", m.Holder, m.Version, Version, upgradeAdvice)
	}
	if !m.Feedback {
		return CauseVersion, outdated(m.Holder)
	}
	if m.Codec != None.String() && !slices.Contains(offered(s.cfg.Codecs), m.Codec) {
		return CauseProtocol, fmt.Sprintf("%s chose the unsupported codec %q", m.Holder, m.Codec)
	}
	if err := m.Epochs.Validate(); err != nil {
		return CauseEpochs, fmt.Sprintf("%s: %v", m.Holder, err)
	}
	if s.initial.Exists {
		if cause, text := s.validateEpochs(m); cause != "" {
			return cause, text
		}
	}
	// An existing replica may resume before the holder's first offset, because the offsets in between may be holes.
	// The source sends these holes, and they are verified as they arrive.
	tooEarly := m.From < m.Head.First && !s.initial.Exists
	if m.From == 0 || tooEarly {
		return CauseProtocol, fmt.Sprintf("%s would start at offset %d, but its log starts at %d", m.Holder, m.From, m.Head.First)
	}
	if m.From-1 > m.Head.Last {
		return CauseAhead, fmt.Sprintf("%s would resume at offset %d, but ends at %d", m.Holder, m.From, m.Head.Last)
	}
	return "", ""
}

// validateEpochs compares the holder's epochs with the replica's.
func (s *Sink) validateEpochs(m *Welcome) (Cause, string) {
	ours := s.initial.Epochs
	if m.From != s.initial.Last+1 || !m.Epochs.Extends(ours) {
		cause := CauseEpochs
		if m.From == s.initial.Last+1 && ours.Extends(m.Epochs) && m.Holder != s.cfg.Log.Origin {
			cause = CauseStale
		}
		return cause, fmt.Sprintf("%s has epochs %s and would resume at %d; the replica has epochs %s and ends at %d",
			m.Holder, m.Epochs.Describe(), m.From, ours.Describe(), s.initial.Last)
	}
	if len(m.Epochs) > len(ours) && s.initial.Last >= m.Epochs[len(ours)].First {
		return CauseEpochs, beyondEpoch(s.cfg.Log, s.cfg.To, s.initial.Last, m.Epochs[len(ours)])
	}
	return "", ""
}

// renew adopts the holder's new epochs. Entries of the replica beyond the end of the previous epoch are not part of the
// log, because no reachable holder had them when the new epoch started. The next session starts with the updated
// replica and streams the rest.
func (s *Sink) renew(m *Welcome) []Action {
	first := m.Epochs[len(s.initial.Epochs)]
	last := min(s.initial.Last, first.PrevEnd)
	renew := Renew{Epochs: m.Epochs, Retire: geo.Range{First: last + 1, Last: s.initial.Last}, Last: last, digest: m.EpochEnd}
	s.state, s.initial.Epochs = sinkRenewing, m.Epochs
	return []Action{renew}
}
