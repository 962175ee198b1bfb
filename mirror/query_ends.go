package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
)

const (
	// maxEndsPerQuery limits the logs named in one Query, so that it stays below maxQueryBytes.
	maxEndsPerQuery = 400
	// maxConcurrentQueries limits how many logs are inspected or queried individually at the same time.
	maxConcurrentQueries = 32
)

// Ended is an upper bound on the last offset of a log at its origin, as of Ago before the reply.
type Ended struct {
	Last geo.Offset    `json:"last"`
	Ago  time.Duration `json:"ago,omitempty"`
	// Shut reports that the origin is still recovering the log. Only the origin sets it.
	Shut bool `json:"shut,omitempty"`
	// Starved is the fraction of the last few seconds in which the source had data ready but no credit from the
	// requesting link. It is absent if that link does not pull from this holder.
	Starved *float64 `json:"starved,omitempty"`
}

// ends answers Query.Ends.
func (s *Sources) ends(ctx context.Context, logs []string, to geo.Region) []*Ended {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	found := make([]*Ended, len(logs))
	if s.Ended == nil {
		return found
	}
	inParallel(len(logs), func(i int) {
		id, err := geo.ParseCommitLog(logs[i])
		if err != nil {
			return
		}
		if last, at, ok := s.Ended(ctx, id); ok {
			found[i] = &Ended{Last: last, Ago: time.Since(at), Shut: id.Origin == s.Region && !s.ready(id), Starved: s.starved(logs[i], to)}
		}
	})
	return found
}

// inParallel calls do for 0 to n-1 with bounded concurrency and waits for all calls.
func inParallel(n int, do func(int)) {
	var all sync.WaitGroup
	var started atomic.Int64
	for range min(n, maxConcurrentQueries) {
		all.Go(func() {
			for i := int(started.Add(1)); i <= n; i = int(started.Add(1)) {
				do(i - 1)
			}
		})
	}
	all.Wait()
}

// ageAfter returns the age of the first entry after an offset.
func ageAfter(ctx context.Context, log HeldLog, after geo.Offset) (*time.Duration, error) {
	if cheap, ok := innermost(log).(interface {
		Entry(context.Context, geo.Offset) (entry.Entry, error)
	}); ok {
		if e, err := cheap.Entry(ctx, after+1); err == nil {
			return ageOf(&e), nil
		}
	}
	reader, err := log.Read(ctx, after+1) // the next offset is a hole
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	entries, err := reader.Next(ctx)
	if err != nil || len(entries) == 0 {
		return nil, err
	}
	return ageOf(&entries[0]), nil
}

func ageOf(e *entry.Entry) *time.Duration {
	age := max(0, time.Since(time.Unix(0, e.Time)))
	return &age
}

// QueryEnds queries region to for the origin's last offset of all the links' logs in batches, and updates the links:
// LinkStatus.Lag is relative to that offset. A relay returns the latest value it knows. QueryEnds returns
// the error of the first query that fails.
func QueryEnds(ctx context.Context, a Querier, to geo.Region, links []*Link) error {
	for chunk := range slices.Chunk(links, maxEndsPerQuery) {
		if err := queryEnds(ctx, a, to, chunk); err != nil {
			wakeIfSilent(to, links)
			return err
		}
	}
	return nil
}

func queryEnds(ctx context.Context, a Querier, to geo.Region, links []*Link) error {
	query := Query{To: links[0].cfg.To}
	for _, l := range links {
		query.Ends = append(query.Ends, l.cfg.Log.Stream())
	}
	request, err := json.Marshal(query)
	if err != nil {
		return fmt.Errorf("query %s for last offsets: %w", to, err)
	}
	asked := time.Now()
	answer, err := a.Ask(ctx, to, request)
	if err != nil {
		return fmt.Errorf("query %s for last offsets: %w", to, err)
	}
	var s HolderState
	if err := json.Unmarshal(answer, &s); err != nil || len(answer) > maxReplyBytes || s.Region != to {
		return fmt.Errorf("query %s for last offsets: %w: %d bytes from region %q", to, ErrMessage, len(answer), s.Region)
	}
	for i, ended := range s.Ends[:min(len(s.Ends), len(links))] {
		links[i].checkRest(to, ended, asked)
		if ended != nil {
			sample := endSample{asked.Add(-max(0, ended.Ago)), ended.Last}
			links[i].ended(sample)
			if !ended.Shut {
				links[i].raiseHighestEnd(sample)
			}
			links[i].setStarved(to, ended.Starved)
		}
		if links[i].cfg.Holders[0] == to {
			links[i].setOriginReady(ended != nil && !ended.Shut)
		}
	}
	links = slices.DeleteFunc(slices.Clone(links), func(l *Link) bool { return l.cfg.Holders[0] != to || !l.needsAgeQuery() })
	inParallel(len(links), func(i int) { links[i].queryAge(ctx, a, to) })
	return nil
}

// queryAge queries the origin for this log's last offset and for the age of the first entry that the replica is missing.
func (l *Link) queryAge(ctx context.Context, a Querier, to geo.Region) {
	l.mu.Lock()
	applied := l.status.Applied
	l.mu.Unlock()
	asked := time.Now()
	s, _, err := queryHolder(ctx, a, to, l.cfg.Log, Query{Log: l.cfg.Log.Stream(), To: l.cfg.To, Behind: &applied})
	if err != nil || !s.Exists || !s.Origin {
		return // the lag stays unknown until the next query
	}
	l.ended(endSample{asked, s.Extent.Last})
	if s.Age != nil {
		l.ended(endSample{asked.Add(-*s.Age), applied})
	}
}

// HasPosition reports whether the replica's last offset is known.
func (l *Link) HasPosition() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasPosition
}

// SetPosition sets the replica's last offset before the link runs; 0 if there is no replica.
func (l *Link) SetPosition(last geo.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasPosition {
		l.status.Applied, l.hasPosition = last, true
	}
}

// recoveringTTL is how long the origin's report that it is still recovering the log remains valid.
const recoveringTTL = 3 * time.Second

// setOriginReady records whether the origin serves the log, and wakes a link that is waiting for it.
func (l *Link) setOriginReady(open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !open {
		l.recoveringAt = time.Now()
		return
	}
	if !l.recoveringAt.IsZero() {
		l.recoveringAt = time.Time{}
		l.originReady.Notify()
	}
}

// OriginRecovering reports whether the origin recently said that it is still recovering the log.
func (l *Link) OriginRecovering() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.recoveringAt) < recoveringTTL
}

// setStarved records the credit starvation that the link's source reported.
func (l *Link) setStarved(from geo.Region, fraction *float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.status.From != from {
		return
	}
	l.meter.flow.Starved = -1
	if fraction != nil {
		l.meter.flow.Starved = *fraction
	}
}

// ended records a sample of the origin's last offset.
func (l *Link) ended(e endSample) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.meter.recordEnd(e)
	l.ends = l.ends.add(e, l.status.Applied)
}

// RestoreEnd sets LinkStatus.End and EndAt to values that an earlier Link has found, unless this one knows higher ones.
func (l *Link) RestoreEnd(last geo.Offset, at time.Time) { l.raiseHighestEnd(endSample{at, last}) }

// raiseHighestEnd keeps the sample with the highest offset. An origin that has lost its disk reports a lower one, which
// must not hide the backlog that it had.
func (l *Link) raiseHighestEnd(e endSample) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if cmp.Or(cmp.Compare(e.last, l.highestEnd.last), e.at.Compare(l.highestEnd.at)) > 0 {
		l.highestEnd = e
	}
}

// needsAgeQuery reports whether the origin must be queried for this log individually. The result is false until the
// replica's last offset is known.
func (l *Link) needsAgeQuery() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasPosition && l.ends.imprecise(l.status.Applied)
}

// Ended returns the most recent sample of the origin's last offset and its time. ok is false if there is none.
func (l *Link) Ended() (last geo.Offset, at time.Time, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.ends) == 0 {
		return 0, time.Time{}, false
	}
	newest := l.ends[len(l.ends)-1]
	return newest.last, newest.at, true
}
