package controllog

import (
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/control"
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

// Add appends an event. The events of one origin must arrive in offset order.
func (b *Recent) Add(e Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.events) >= b.capacity {
		b.events = append(b.events[:0], b.events[len(b.events)-b.capacity/2:]...)
	}
	b.events = append(b.events, e)
}

// Forget drops the events of a control log that is going to be read again.
func (b *Recent) Forget(origin geo.Region) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.events = slices.DeleteFunc(b.events, func(e Event) bool { return e.Origin == origin })
}

// After returns up to limit events after a cursor, oldest first, and the next cursor. more reports whether further
// events exist.
func (b *Recent) After(c admin.EventCursor, limit int) (found []Event, next admin.EventCursor, more bool) {
	next = admin.EventCursor{}
	maps.Copy(next, c)
	found = b.sortedAfter(c)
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
func (b *Recent) sortedAfter(c admin.EventCursor) (found []Event) {
	type dated struct {
		Event
		at time.Time
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []dated
	latest := map[geo.Region]time.Time{}
	for _, e := range b.events {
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
func (b *Recent) Latest(kind control.Kind) (at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.events {
		if e.Kind == kind && e.At.After(at) {
			at = e.At
		}
	}
	return at
}

// Stopped returns when the last node of a region shut down cleanly. It returns zero if a node is running or has
// crashed.
func (b *Recent) Stopped(region geo.Region) (at time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	last := map[string]control.Record{}
	for _, e := range b.events {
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
