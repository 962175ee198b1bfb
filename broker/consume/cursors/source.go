package cursors

import (
	"context"
	"errors"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats-server/v2/server/gsl"

	"geomq/broker/log/storage"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
)

const (
	// scanPerReader is the number of new messages for each reader up to which reading their subjects for all readers at
	// once is worthwhile.
	scanPerReader = 512
	// explainInterval is the least time between two queries for the reasons of absent entries, and explainTimeout limits one.
	explainInterval = 100 * time.Millisecond
	explainTimeout  = 500 * time.Millisecond
)

// fillers matches the entries that occupy offsets until they are purged. They are not messages, but a filter such as ">" matches them.
const fillers geo.Topic = storage.FillerPrefix + ">"

func isFiller(subject string) bool { return strings.HasPrefix(subject, storage.FillerPrefix) }

// source reads the leader's copy of a part for all its cursors.
//
// The store's own search for a subject skips missing and corrupt entries without an error. A source therefore loads each
// offset that it cannot rule out.
type source struct {
	id      geo.CommitLog
	store   server.StreamStore
	damage  Damage
	reasons Reasons

	// These are as of the last refresh. removals counts the refreshes that have found entries removed or restored.
	first, end geo.Offset
	deleted    int
	removals   uint64

	readers map[*reader]bool // those that are notified of new messages
	filters *gsl.GenericSublist[*reader]
	// byFilter has a registered reader for each filter, unless another reader with that filter has left since.
	byFilter map[string]*reader

	// unseen is the last offset that was removed before its subject was read.
	unseen geo.Offset

	explained geo.Ranges
	explainAt time.Time // when explained may be queried again
	loaded    server.StoreMsg
}

func newSource(id geo.CommitLog, store server.StreamStore, cfg *Config) *source {
	s := &source{id: id, store: store, damage: cfg.Damage, reasons: cfg.Reasons, readers: map[*reader]bool{}, filters: gsl.NewSublist[*reader]()}
	s.byFilter = map[string]*reader{}
	s.refresh()
	return s
}

// refresh reads the extent of the log, and notifies the readers of the new messages that match their filters.
func (s *source) refresh() {
	var state server.StreamState
	s.store.FastState(&state)
	if first := geo.Offset(state.FirstSeq); first != s.first || state.NumDeleted != s.deleted {
		s.first = first
		s.deleted = state.NumDeleted
		s.removals++
	}
	scanned := s.end
	s.end = geo.Offset(state.LastSeq)
	if s.end < scanned || uint64(s.end-scanned) > uint64(scanPerReader*len(s.readers)) {
		s.resetReaders()
		return
	}
	for offset := scanned + 1; offset <= s.end; offset++ {
		subject, err := s.store.SubjectForSeq(uint64(offset))
		if err == nil && isFiller(subject) {
			continue
		}
		if err == nil {
			s.filters.Match(subject, func(r *reader) { r.add(offset) })
		} else if _, removedThrough := s.load(offset); removedThrough > 0 {
			offset = removedThrough
			s.unseen = max(s.unseen, offset)
		} else {
			s.distrust()
			return
		}
	}
}

// distrust makes each reader find out for itself whether it may pass an unreadable entry.
func (s *source) distrust() {
	for r := range s.readers {
		r.distrust(s.end)
	}
}

// scanSince registers the first readers, and reads the recent subjects after an offset once for all of them.
func (s *source) scanSince(after geo.Offset, readers []*reader) {
	s.end -= min(s.end-after, geo.Offset(scanPerReader*len(readers)/2))
	for _, r := range readers {
		s.register(r)
		r.distrust(s.end)
	}
	s.refresh()
}

func (s *source) resetReaders() {
	for r := range s.readers {
		s.unregister(r)
		r.wake()
	}
}

func (s *source) register(r *reader) {
	s.readers[r] = true
	s.byFilter[r.topics.String()] = r
	for _, topic := range r.topics {
		_ = s.filters.Insert(string(topic), r) // withConfig has validated the topic
	}
}

func (s *source) unregister(r *reader) {
	if !s.readers[r] {
		return
	}
	delete(s.readers, r)
	delete(s.byFilter, r.topics.String())
	for _, topic := range r.topics {
		_ = s.filters.Remove(string(topic), r) // register has inserted it
	}
}

// load returns the message at an offset, which is valid until the next call. If there is none, it returns the offset through
// which entries were removed for a recorded reason. If that is 0 too, the entry is missing or corrupt.
func (s *source) load(offset geo.Offset) (m *private.Message, removedThrough geo.Offset) {
	found, err := s.store.LoadMsg(uint64(offset), &s.loaded)
	switch {
	case err == nil:
		return private.AsMessage(found), 0
	case private.IsCorrupt(err):
		s.damage.Suspect(s.id.Stream(), offset)
		if s.reasons != nil && !s.id.Compacted() && s.explainedThrough(offset) > 0 {
			return nil, offset
		}
		return nil, 0
	case errors.Is(err, server.ErrStoreClosed) || errors.Is(err, server.ErrStoreEOF):
		return nil, 0
	}
	if floor := s.floor(); offset < floor {
		return nil, floor - 1
	}
	through := s.explainedThrough(offset)
	if through == 0 {
		s.damage.Suspect(s.id.Stream(), offset)
	}
	if through > offset { // a reason may also cover entries that exist
		if _, next, err := s.store.LoadNextMsg("", false, uint64(offset), &s.loaded); err == nil {
			through = min(through, geo.Offset(next)-1)
		} else if !errors.Is(err, server.ErrStoreEOF) {
			through = offset
		}
	}
	if through < offset {
		return nil, 0
	}
	return nil, through
}

// stored returns the offsets that have an entry according to the store's index, or none if that cannot be read.
func (s *source) stored() geo.Ranges {
	extent, gaps, err := jsapi.StoredOffsets(s.store)
	if err != nil {
		return nil
	}
	return gaps.Without(extent)
}

// floor returns the lowest offset that retention has not removed.
func (s *source) floor() geo.Offset {
	var state server.StreamState
	s.store.FastState(&state)
	first := geo.Offset(state.FirstSeq)
	if lost := s.damage.LostFront(s.id, first); lost.Len() > 0 {
		return lost.First
	}
	return first
}

// explainedThrough returns the end of the range from offset on in which entries may be absent, or 0.
func (s *source) explainedThrough(offset geo.Offset) geo.Offset {
	if s.reasons == nil || s.id.Compacted() {
		return s.end
	}
	if !s.explained.Contains(offset) && time.Now().After(s.explainAt) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(context.Background(), explainTimeout)
		defer cancel()
		if explained, err := s.reasons.Explained(ctx, s.id); err == nil { // otherwise the cursor waits, which its group reports
			s.explained = explained
		}
		s.explainAt = time.Now().Add(max(explainInterval, 10*time.Since(began))) // the query blocks all cursors of the part
	}
	at := sort.Search(len(s.explained), func(i int) bool { return s.explained[i].Last >= offset })
	if at == len(s.explained) || s.explained[at].First > offset {
		return 0
	}
	return min(s.explained[at].Last, s.end)
}

// mayMatch reports whether the log may have a message for topics after an offset. The store's index also has a subject's first
// and last offset, but derives them from entries whose checksums it has not verified.
func (s *source) mayMatch(topics geo.Topics, after geo.Offset) bool {
	if after+scanPerReader >= s.end || s.hasHoleAfter(after) { // the index does not know the subjects of lost entries
		return true
	}
	for _, topic := range topics {
		if state, err := s.store.FilteredState(0, string(topic)); err != nil || state.Msgs > 0 {
			return true
		}
	}
	return s.hasHoleAfter(after) // a repair may have begun meanwhile
}

func (s *source) hasHoleAfter(after geo.Offset) bool {
	var state server.StreamState
	s.store.FastState(&state)
	if s.damage.LostFront(s.id, geo.Offset(state.FirstSeq)).Last > after {
		return true
	}
	if state.NumDeleted == 0 {
		return false
	}
	_, gaps, err := jsapi.StoredOffsets(s.store)
	unexplained := func(gap geo.Range) bool { return s.explainedThrough(gap.First) < gap.Last }
	return err != nil || slices.ContainsFunc(gaps.Intersect(geo.Range{First: after + 1, Last: s.end}), unexplained)
}

// count returns the number of messages for topics after an offset, and the last offset that it has considered.
func (s *source) count(topics geo.Topics, after geo.Offset) (uint64, geo.Offset, error) {
	n, through, err := s.countEntries(topics, after)
	if err != nil || !topics.Overlaps(fillers) || len(s.store.SubjectsTotals(string(fillers))) == 0 {
		return n, through, err
	}
	excluded, _, err := s.countEntries(topics.Intersect(geo.Topics{fillers}), after)
	return n - min(n, excluded), through, err
}

// countEntries is like count, but includes fillers.
func (s *source) countEntries(topics geo.Topics, after geo.Offset) (uint64, geo.Offset, error) {
	if len(topics) == 1 {
		n, through, err := s.store.NumPending(uint64(after)+1, string(topics[0]), false)
		return n, geo.Offset(through), err
	}
	filters := gsl.NewSimpleSublist()
	for _, topic := range topics {
		_ = filters.Insert(string(topic), struct{}{}) // as in register
	}
	n, through, err := s.store.NumPendingMulti(uint64(after)+1, filters, false)
	return n, geo.Offset(through), err
}
