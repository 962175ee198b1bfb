package retention

import (
	"context"
	"fmt"

	"geomq/broker/log/part"
	"geomq/geo"
	"geomq/internal/node/service/logs"
)

var allTopics = geo.Topics{">"}

// searcher finds entries by their subjects; see part.Store.
type searcher interface {
	Matching(topics geo.Topics, r geo.Range, limit int) (part.Matches, error)
}

// searches finds the first entries that are needed. The position of an idle group does not pass the messages of other subjects, so
// it remembers for each filter a range without a match. The zero value is ready for use.
type searches struct {
	previous, current map[string]geo.Range
}

// firstNeeded returns the first offset in due that a need covers, or 0. A damaged entry may match, so it counts.
func (s *searches) firstNeeded(ctx context.Context, log searcher, need logs.Need, due geo.Range) (geo.Offset, error) {
	topics := need.Topics
	if len(topics) == 0 {
		topics = allTopics
	}
	key := fmt.Sprint(need.By, need.Name, need.In, topics)
	empty := s.previous[key]
	defer func() { s.remember(key, empty) }()
	for _, r := range need.Done.Without(due) {
		if empty.Contains(r.First) {
			r.First = empty.Last + 1
		} else {
			empty = geo.Range{First: r.First, Last: r.First - 1}
		}
		for r.Len() > 0 && ctx.Err() == nil {
			found, err := log.Matching(topics, r, 1)
			switch {
			case err != nil:
				return 0, err
			case found.Corrupt:
				return found.Holes[0].First, nil
			case len(found.Offsets) > 0:
				empty.Last = found.Through - 1
				return found.Through, nil
			case found.Through < r.First: // the end of the log
				return 0, nil
			}
			empty.Last = found.Through
			r.First = found.Through + 1
		}
	}
	return 0, context.Cause(ctx)
}

func (s *searches) remember(key string, empty geo.Range) {
	if s.current == nil {
		s.current = map[string]geo.Range{}
	}
	s.current[key] = empty
}

// forgetUnused drops the ranges of the filters that were not searched since its last call.
func (s *searches) forgetUnused() {
	s.previous = s.current
	s.current = nil
}
