package controllog

import (
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
)

// Event is one record of a control log.
type Event struct {
	control.Record
	// Origin and Offset locate the record in a region's control log.
	Origin geo.Region
	Offset geo.Offset
}

// Recent holds the newest events in order of arrival.
type Recent struct {
	capacity int

	mu     sync.Mutex // guards events
	events []Event
}

// NewRecent returns a Recent that holds up to capacity events.
func NewRecent(capacity int) *Recent { return &Recent{capacity: capacity} }

// hasPublicPayload reports whether the API shows the payloads of a kind of events.
func hasPublicPayload(kind control.Kind) bool {
	return kind == control.RegionOperation || kind == control.OperationRequested || kind == control.LogRepaired
}

// Add appends an event, without an internal payload. The events of one origin must arrive in offset order.
func (rec *Recent) Add(e Event) {
	if !hasPublicPayload(e.Kind) {
		e.Payload = ""
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if len(rec.events) >= rec.capacity {
		rec.events = slices.Delete(rec.events, 0, len(rec.events)-rec.capacity/2)
	}
	rec.events = append(rec.events, e)
}

// Forget drops the events of a control log that is going to be read again.
func (rec *Recent) Forget(origin geo.Region) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.events = slices.DeleteFunc(rec.events, func(e Event) bool { return e.Origin == origin })
}

// After returns up to limit events after a cursor, oldest first, and the next cursor. more reports whether further
// events exist.
func (rec *Recent) After(c api.EventCursor, limit int) (found []Event, next api.EventCursor, more bool) {
	next = api.EventCursor{}
	maps.Copy(next, c)
	found = rec.sortedAfter(c)
	if more = len(found) > limit; more {
		found = found[:limit]
	}
	for _, e := range found {
		next[e.Origin] = max(next[e.Origin], e.Offset)
	}
	return found, next, more
}

// sortedAfter returns the events after a cursor, sorted by time, because a starting node reads the control logs one by
// one. Events of one origin keep their order even if its clock went backwards.
func (rec *Recent) sortedAfter(c api.EventCursor) (found []Event) {
	type dated struct {
		Event
		at time.Time
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	var all []dated
	latest := map[geo.Region]time.Time{}
	for _, e := range rec.events {
		if e.Offset <= c[e.Origin] {
			continue
		}
		if e.At.After(latest[e.Origin]) {
			latest[e.Origin] = e.At
		}
		all = append(all, dated{e, latest[e.Origin]})
	}
	slices.SortStableFunc(all, func(a, b dated) int { return a.at.Compare(b.at) })
	for _, e := range all {
		found = append(found, e.Event)
	}
	return found
}

// Latest returns the time of the newest event of a kind, or zero if there is none.
func (rec *Recent) Latest(kind control.Kind) (at time.Time) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	for _, e := range rec.events {
		if e.Kind == kind && e.At.After(at) {
			at = e.At
		}
	}
	return at
}

// Stopped returns when the last node of a region shut down cleanly. It returns zero if a node is running or has
// crashed.
func (rec *Recent) Stopped(region geo.Region) (at time.Time) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	last := map[string]control.Record{}
	for _, e := range rec.events {
		if e.Origin == region && (e.Kind == control.NodeStarted || e.Kind == control.NodeStopped) {
			last[e.Node] = e.Record
		}
	}
	for _, r := range last {
		if r.Kind == control.NodeStarted {
			return time.Time{}
		}
		if r.At.After(at) {
			at = r.At
		}
	}
	return at
}
