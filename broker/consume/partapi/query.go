package partapi

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
)

type verb string

const (
	verbExtent     verb = "extent"
	verbState      verb = "state"
	verbCount      verb = "count"
	verbOffsetAt   verb = "offset at"
	verbSearch     verb = "search"
	verbLoad       verb = "load"
	verbLast       verb = "last"
	verbLastOfEach verb = "last of each"
)

// query is a request to a part's leader. Its verb determines which other fields are used.
type query struct {
	Verb    verb
	Part    geo.CommitLog
	Search  Search                        `json:",omitzero"`
	Offsets []geo.Offset                  `json:",omitzero"`
	Time    time.Time                     `json:",omitzero"`
	Info    server.JSApiStreamInfoRequest `json:",omitzero"`
}

type result struct {
	Extent  geo.Range    `json:",omitzero"`
	State   State        `json:",omitzero"`
	Count   uint64       `json:",omitzero"`
	Offset  geo.Offset   `json:",omitzero"`
	Offsets []geo.Offset `json:",omitzero"`
	Page    Page         `json:",omitzero"`
}

// Search selects entries in ascending order.
type Search struct {
	// Topics match every subject if they are empty.
	Topics geo.Topics
	// The entries are after one offset, and up to another unless that is 0.
	After, Through geo.Offset
	// Limit is the most entries on a page. It must be positive.
	Limit int
	Form  part.Form
	// StampsOnly omits the subjects, headers and bodies.
	StampsOnly bool
	// PassDamage treats damaged entries like deleted ones. It is for a reader that delivers nothing.
	PassDamage bool
}

// Page is one step of a search. The time and memory for a step are limited, so it may have no entries although more follow.
type Page struct {
	Entries []entry.Entry
	// Through is the offset after which the search continues.
	Through geo.Offset
	// Complete is set if the search has reached its last offset, or the end of the part.
	Complete bool
}

// State describes the entries of a part.
type State struct {
	server.StreamState
	// MatchingSubjects is the number of subjects that match the request's filter, on all pages.
	MatchingSubjects int
}

func (c *Copy) execute(ctx context.Context, q *query) (res result, err error) {
	if q.Verb == verbLast || q.Verb == verbLastOfEach {
		c.memo.newest.Lock()
		defer c.memo.newest.Unlock()
	}
	switch q.Verb {
	case verbExtent:
		res.Extent = c.Extent()
	case verbState:
		res.State, err = c.state(q.Info)
	case verbCount:
		res.Count, res.Offset, err = c.store.Count(q.Search.Topics, q.Search.After)
	case verbOffsetAt:
		res.Offset, err = withRule(c, func(s *searcher) (geo.Offset, error) { return s.offsetAt(q.Time) })
	case verbSearch:
		res.Page, err = c.search(q.Search)
	case verbLoad:
		res.Page, err = withRule(c, func(s *searcher) (Page, error) { return s.load(q.Offsets, &q.Search) })
	case verbLast:
		res.Page, err = withRule(c, func(s *searcher) (Page, error) { return s.last(ctx, &q.Search) })
	case verbLastOfEach:
		res.Offsets, err = withRule(c, func(s *searcher) ([]geo.Offset, error) { return s.lastOfEach(ctx, &q.Search) })
	default:
		err = fmt.Errorf("unknown query %q", q.Verb)
	}
	return res, err
}

// state lists the absent offsets only if there are at most jsapi.MaxListedGaps.
func (c *Copy) state(request server.JSApiStreamInfoRequest) (State, error) {
	extent := c.store.Extent()
	state := State{
		Msgs: extent.Entries, Bytes: extent.Bytes, NumSubjects: extent.Subjects, NumDeleted: int(extent.Absent),
		FirstTime: extent.FirstTime, LastSeq: uint64(extent.Last), LastTime: extent.LastTime,
	}
	if extent.Last > 0 {
		state.FirstSeq = uint64(extent.First)
	}
	if request.SubjectsFilter != "" {
		counts := c.store.CountBySubject(geo.Topic(request.SubjectsFilter))
		state.MatchingSubjects = len(counts)
		state.Subjects = pageOf(counts, max(request.Offset, 0))
	}
	if !request.DeletedDetails || extent.Absent > jsapi.MaxListedGaps {
		return state, nil
	}
	holes, err := c.store.Holes()
	for _, hole := range holes {
		for offset := hole.First; offset <= hole.Last && len(state.Deleted) < jsapi.MaxListedGaps; offset++ {
			state.Deleted = append(state.Deleted, uint64(offset))
		}
	}
	return state, err
}

// pageOf returns the counts of one page of the sorted subjects.
func pageOf(counts map[string]uint64, skip int) map[string]uint64 {
	if skip == 0 && len(counts) <= server.JSMaxSubjectDetails {
		return counts
	}
	subjects := slices.Sorted(maps.Keys(counts))
	subjects = subjects[min(skip, len(subjects)):]
	page := map[string]uint64{}
	for _, subject := range subjects[:min(server.JSMaxSubjectDetails, len(subjects))] {
		page[subject] = counts[subject]
	}
	return page
}
