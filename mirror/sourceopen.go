package mirror

import (
	"fmt"

	"geomq/geo"
)

func (s *Source) open(hello *Hello, held Held) []Action {
	id, err := geo.ParseCommitLog(hello.Log)
	held.Exists = held.Exists && err == nil
	s.hello, s.held = hello, held
	if hello.MinVersion > Version || hello.MaxVersion < Version {
		return s.refuse(nil, CauseVersion, fmt.Sprintf("%s supports link protocol %d to %d, %s supports %d: %s",
			hello.To, hello.MinVersion, hello.MaxVersion, held.Region, Version, upgradeAdvice))
	}
	if !hello.SkipsExpired {
		return s.refuse(nil, CauseVersion, outdated(hello.To))
	}
	s.known = holes{compacted: id.Compacted(), skipped: held.Extent.Epochs.Skipped(), deleted: held.Deleted, gaps: hello.Gaps}
	if cause, text := s.validate(id); cause != "" {
		return s.refuse(nil, cause, text)
	}
	from := hello.From
	if from == 0 {
		from = max(held.Extent.First, 1)
	}
	s.state, s.sent = sourceStreaming, from-1
	s.granted = hello.Credit
	s.credit = hello.Credit
	s.lastDeletion = hello.Deletions
	s.unsent = hello.Unsealed
	if hello.From == 0 {
		s.unsent = geo.BlockOf(from)
	}
	s.noted = s.unsent
	s.skipTrimmedSeals(held.Extent)
	codec := s.codec()
	welcome := &Welcome{
		Session: hello.Session, Version: Version, Holder: held.Region, From: from,
		Head: HeadOf(held.Extent), Codec: codec.String(), Epochs: held.Extent.Epochs, EpochEnd: held.epochEnd, Feedback: true,
		FirstDeletion: hello.Deletions + 1,
	}
	if len(held.Deletions) > 0 {
		welcome.FirstDeletion = held.Deletions[0].Number
	}
	actions := []Action{Send{welcome}, Read{From: from, Codec: codec, Frame: min(max(hello.Frame, minFrame), maxFrame)}}
	s.addDeletions(held.Deletions)
	return s.announce(s.flush(actions))
}

// codec returns the first of the sink's codecs that this build supports.
func (s *Source) codec() Codec {
	for _, name := range s.hello.Codecs {
		if c, known := ParseCodec(name); known {
			return c
		}
	}
	return None
}

// validate returns the reason to refuse the Hello, if any.
func (s *Source) validate(id geo.CommitLog) (Cause, string) {
	h := s.hello
	switch {
	case s.held.Denied != "":
		return CauseDenied, s.held.Denied
	case s.held.Problem != "":
		return CauseLocal, fmt.Sprintf("%s could not look up %s: %s", s.held.Region, h.Log, s.held.Problem)
	case !s.held.Exists:
		return CauseNoLog, fmt.Sprintf("%s has no log %s", s.held.Region, h.Log)
	case h.MaxEntry > 0 && s.held.MaxEntry > h.MaxEntry:
		return CauseRefused, fmt.Sprintf("producers may write entries of %d bytes in %s, but %s accepts only %d: set broker.max_payload to the same value in all regions",
			s.held.MaxEntry, s.held.Region, h.To, h.MaxEntry)
	case h.From == 0:
		return "", ""
	}
	if cause, text := s.validateEpochs(id); cause != "" {
		return cause, text
	}
	return s.validateExtent(id)
}

// validateEpochs compares the epoch tables.
func (s *Source) validateEpochs(id geo.CommitLog) (Cause, string) {
	h, ours := s.hello, s.held.Extent.Epochs
	switch {
	case !ours.Extends(h.Epochs):
		cause := CauseEpochs
		if h.Epochs.Extends(ours) && s.held.Region != id.Origin {
			cause = CauseStale // this relay will learn them through its own link
		}
		return cause, fmt.Sprintf("%s has the epochs %s of %s, %s has %s", s.held.Region, ours.Describe(), h.Log, h.To, h.Epochs.Describe())
	case len(ours) == len(h.Epochs):
		return "", ""
	case h.From > ours[len(h.Epochs)].First:
		return CauseEpochs, beyondEpoch(id, h.To, h.From-1, ours[len(h.Epochs)])
	}
	return "", ""
}

// beyondEpoch returns the advice for a replica that ends at last, beyond the first offset of an epoch e that it does
// not know. Entries of an older epoch then occupy offsets that belong to e.
func beyondEpoch(id geo.CommitLog, to geo.Region, last geo.Offset, e geo.Epoch) string {
	return fmt.Sprintf("epoch %d of %s begins at %d, but %s holds entries of an older epoch up to %d: run `geomq log repair %s --region %s`, which moves them to the ledger and rebuilds the replica",
		e.Number, id, e.First, to, last, id, to)
}

// outdated returns the text of a session with a region whose release is too old.
func outdated(region geo.Region) string {
	return fmt.Sprintf("%s runs a release before 0.5.0: upgrade it to 0.5.0 first", region)
}

// validateExtent compares the first and last offsets of the two copies.
func (s *Source) validateExtent(id geo.CommitLog) (Cause, string) {
	h, extent := s.hello, s.held.Extent
	if h.From > extent.Last+1 {
		return CauseAhead, fmt.Sprintf("%s ends at %d in %s, but %s holds up to %d: %s has lost its tail",
			h.Log, extent.Last, s.held.Region, h.To, h.From-1, s.held.Region)
	}
	if h.Deletions > s.held.LastDeletion && s.held.Region == id.Origin {
		return CauseAhead, fmt.Sprintf("%s has recorded %d deletions of %s, but %s has received %d: %s has lost some of its records",
			s.held.Region, s.held.LastDeletion, h.Log, h.To, h.Deletions, s.held.Region)
	}
	if h.DeletionSum != nil && s.held.DeletionSum != nil && *h.DeletionSum != *s.held.DeletionSum {
		return CauseConflict, fmt.Sprintf("deletion %d of %s differs between %s and %s: compare them with `geomq events --kind log.deleted`, repeat the deletions that %s is missing, then run `geomq log repair %s --region %s`",
			h.Deletions, h.Log, s.held.Region, h.To, s.held.Region, h.Log, h.To)
	}
	if h.From < extent.First {
		if _, left := s.known.explain(geo.Range{First: h.From, Last: extent.First - 1}); left.Len() > 0 {
			s.missing = &left
			return CauseTrimmed, fmt.Sprintf("%s begins at %d in %s: retention removed %s before %s had replicated it", h.Log, extent.First, s.held.Region, left, h.To)
		}
	}
	if h.Last != nil && s.held.Digest != nil && *h.Last != *s.held.Digest {
		return CauseConflict, entryDiffers(id, h.From-1, s.held.Region, h.To)
	}
	return "", ""
}

func entryDiffers(id geo.CommitLog, offset geo.Offset, holder, to geo.Region) string {
	return fmt.Sprintf("the entry at offset %d of %s differs between %s and %s", offset, id, holder, to)
}
