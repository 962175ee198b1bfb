package jsstore

import (
	"errors"
	"math"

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

func (s *store) Last(topics geo.Topics) (last geo.Offset, _ error) {
	for _, topic := range orAll(topics) {
		found, err := s.local.Store.LoadLastMsg(string(topic), &s.loaded)
		if errors.Is(err, server.ErrStoreMsgNotFound) {
			continue
		}
		if err != nil {
			return 0, err
		}
		last = max(last, geo.Offset(private.AsMessage(found).Sequence))
	}
	return last, nil
}

func (s *store) LastOfEach(topics geo.Topics, through geo.Offset) ([]geo.Offset, error) {
	if through == 0 { // the server takes that for no limit
		return nil, nil
	}
	sequences, err := s.local.Store.MultiLastSeqs(orAll(topics).Strings(), uint64(through), 0)
	offsets := make([]geo.Offset, len(sequences))
	for i, sequence := range sequences {
		offsets[i] = geo.Offset(sequence)
	}
	return offsets, err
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
