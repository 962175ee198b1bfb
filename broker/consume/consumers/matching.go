package consumers

import (
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// Matching returns the first offsets in r whose subjects match topics, at most limit for each topic, and the offset through
// which it has searched. It reads this server's copy of the log.
func (l *Log) Matching(topics geo.Topics, r geo.Range, limit int) (found geo.Ranges, through geo.Offset, err error) {
	found, known := l.cursors.Matching(topics, r)
	if known && found.Len() < uint64(limit) {
		return found, r.Last, nil
	}
	if known && len(found) > 0 {
		r.First = found[0].First
	}
	found = nil
	for _, topic := range topics {
		some, end, err := matching(l.manager.api, l.id, topic, r, limit)
		if err != nil {
			return nil, 0, err
		}
		found = geo.Union(found, some)
		r.Last = end
	}
	return found.Intersect(r), r.Last, nil
}

func matching(api *jsapi.Client, id geo.CommitLog, topic geo.Topic, r geo.Range, limit int) (found geo.Ranges, through geo.Offset, err error) {
	store, err := api.LocalStore(id.Stream())
	if err != nil {
		return nil, 0, fmt.Errorf("search %s for %s: %w", id, topic, err)
	}
	var offsets []geo.Offset
	var m server.StoreMsg
	wildcard := !server.IsValidLiteralSubject(string(topic))
	for through = r.First - 1; through < r.Last && len(offsets) < limit; {
		_, next, err := store.LoadNextMsg(string(topic), wildcard, uint64(through)+1, &m)
		pastRange := err == nil && geo.Offset(next) > r.Last
		if pastRange || errors.Is(err, server.ErrStoreEOF) {
			return geo.RangesOf(offsets), r.Last, nil
		}
		if err != nil {
			return nil, 0, fmt.Errorf("search %s for %s: %w", id, topic, err)
		}
		api.Recent.Used(store, next)
		through = geo.Offset(next)
		offsets = append(offsets, through)
	}
	return geo.RangesOf(offsets), through, nil
}
