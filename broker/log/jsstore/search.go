package jsstore

import (
	"errors"
	"math"
	"slices"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/gsl"

	"geomq/broker/server/private"
	"geomq/geo"
)

const lastOffset = geo.Offset(math.MaxInt64)

// fillers matches the fillers. They are not entries, but a filter such as ">" matches them.
const fillers geo.Topic = FillerPrefix + ">"

func orAll(topics geo.Topics) geo.Topics {
	if len(topics) == 0 {
		return geo.Topics{">"}
	}
	return topics
}

func (s *store) Span(topics geo.Topics) geo.Range {
	files, err := private.OpenStore(s.local.Store)
	if err != nil || orAll(topics).Covers(">") {
		return geo.Range{First: 1, Last: s.local.End()}
	}
	return files.Span(topics.Strings())
}

func (s *store) NextSpan(topics geo.Topics, r geo.Range) geo.Range {
	return r.Intersect(s.Span(topics))
}

func (s *store) Last(topics geo.Topics) (last geo.Offset, _ error) {
	for _, topic := range orAll(topics) {
		found, err := s.lastOf(string(topic))
		if errors.Is(err, server.ErrStoreMsgNotFound) || errors.Is(err, server.ErrStoreEOF) {
			continue
		}
		if err != nil {
			return 0, err
		}
		last = max(last, geo.Offset(found))
	}
	return last, nil
}

// lastOf returns the newest matching offset in the index, even if its entry is corrupt.
func (s *store) lastOf(filter string) (sequence uint64, err error) {
	sequence = uint64(s.local.End())
	if filter != ">" {
		sequence, err = s.local.Store.LoadLastSeq(filter)
	}
	for err == nil && sequence > 0 {
		subject, failure := s.local.Store.SubjectForSeq(sequence)
		if private.IsCorrupt(failure) || (failure == nil && !fillers.Matches(subject)) {
			return sequence, nil
		}
		if sequence <= uint64(s.Extent().First) {
			return 0, nil
		}
		_, sequence, err = s.local.Store.LoadPrevMsg(filter, !server.IsValidLiteralSubject(filter), sequence-1, &s.loaded)
	}
	return sequence, err
}

func (s *store) LastOfEach(topics geo.Topics, through geo.Offset) ([]geo.Offset, error) {
	if through == 0 { // the server takes that for no limit
		return nil, nil
	}
	sequences, err := s.local.Store.MultiLastSeqs(orAll(topics).Strings(), uint64(through), 0)
	if err != nil {
		return nil, err
	}
	excluded, err := s.local.Store.MultiLastSeqs([]string{string(fillers)}, uint64(through), 0)
	offsets := make([]geo.Offset, 0, len(sequences))
	for _, sequence := range sequences {
		if !slices.Contains(excluded, sequence) {
			offsets = append(offsets, geo.Offset(sequence))
		}
	}
	return offsets, err
}

func (s *store) CountBySubject(topic geo.Topic) map[string]uint64 {
	counts := s.local.Store.SubjectsTotals(string(topic))
	for filler := range s.local.Store.SubjectsTotals(string(fillers)) {
		delete(counts, filler)
	}
	return counts
}

// Visited notes a read at an offset. The server caches the block that has it, and only the most recent of those are kept.
func (s *store) Visited(offset geo.Offset) {
	if api := s.stores.API(); api != nil {
		api.Recent.Used(s.local.Store, uint64(offset))
	}
}

func (s *store) Count(topics geo.Topics, after geo.Offset) (uint64, geo.Offset, error) {
	topics = orAll(topics)
	n, through, err := s.countMessages(topics, after)
	if err != nil || !topics.Overlaps(fillers) || len(s.local.Store.SubjectsTotals(string(fillers))) == 0 {
		return n, through, err
	}
	excluded, _, err := s.countMessages(topics.Intersect(geo.Topics{fillers}), after)
	return n - min(n, excluded), through, err
}

// countMessages is like Count, but includes fillers.
func (s *store) countMessages(topics geo.Topics, after geo.Offset) (uint64, geo.Offset, error) {
	if len(topics) == 1 {
		n, through, err := s.local.Store.NumPending(uint64(after)+1, string(topics[0]), false)
		return n, geo.Offset(through), err
	}
	filters := gsl.NewSimpleSublist()
	for _, topic := range topics {
		_ = filters.Insert(string(topic), struct{}{}) // a topic is a valid subject
	}
	n, through, err := s.local.Store.NumPendingMulti(uint64(after)+1, filters, false)
	return n, geo.Offset(through), err
}
