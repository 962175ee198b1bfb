package dedupe

import (
	"maps"
	"slices"

	"geomq/geo"
)

// keys holds the keys of one slice.
type keys struct {
	ids  map[keyID]struct{}
	used uint64 // the last lookup that needed them
	// partial means that keys were dropped for lack of memory, and no more are added.
	partial bool
}

func newKeys() *keys { return &keys{ids: map[keyID]struct{}{}} }

// readAhead is the number of later slices that are loaded along with the needed ones if they are in the same ranges.
// After an outage, a region delivers hours of entries in time order.
const readAhead = 30

// recall starts reloading the wanted slices and returns the ranges to read.
func (h *Horizon) recall(wanted []slice) []Span {
	h.abandon()
	h.recalling = map[slice]*keys{}
	ranges := make([]geo.Ranges, len(h.trails))
	for _, s := range wanted {
		h.recalling[s] = newKeys()
		h.recalling[s].used = h.lookups
		for n := range h.trails {
			for _, r := range h.where(n, s) {
				ranges[n] = ranges[n].Add(r)
			}
		}
	}
	for s := wanted[len(wanted)-1] + 1; s <= wanted[len(wanted)-1]+readAhead; s++ {
		if h.memory[s] == nil && h.covered(s, ranges) {
			h.recalling[s] = newKeys()
		}
	}
	var read []Span
	for n := range ranges {
		for _, r := range ranges[n] {
			read = append(read, Span{Log: h.logs[n], Range: r})
		}
	}
	return read
}

// covered reports whether ranges include every possible key of slice s.
func (h *Horizon) covered(s slice, ranges []geo.Ranges) bool {
	for n := range h.trails {
		if slices.ContainsFunc(h.where(n, s), func(r geo.Range) bool { return !ranges[n].Covers(r) }) {
			return false
		}
	}
	return true
}

// abandon discards an unfinished reload.
func (h *Horizon) abandon() {
	for _, k := range h.recalling {
		h.count -= len(k.ids)
	}
	h.recalling = nil
}

// Recall loads an entry that a Finding requested.
func (h *Horizon) Recall(c Copy) {
	n := h.numberOf(c.Log)
	if h.comparing {
		h.clocks[n].See(c.Stored, c.Here)
		return
	}
	if c.Key == "" {
		return
	}
	k := identify(c.Key, c.Stored)
	if into := h.recalling[h.common(n, k)]; into != nil {
		h.remember(into, k.id)
	}
}

// Recalled signals that all requested entries were passed to Recall.
func (h *Horizon) Recalled() {
	h.comparing = false
	maps.Copy(h.memory, h.recalling)
	h.recalling = nil
}

// remember stores a key, evicting others if necessary.
func (h *Horizon) remember(into *keys, id keyID) {
	if _, known := into.ids[id]; known || into.partial {
		return
	}
	for h.count >= h.cfg.Room {
		if !h.evict(into) && !h.shed(into) {
			into.partial = true
			return
		}
	}
	into.ids[id] = struct{}{}
	h.count++
}

// evict removes the least recently used slice that the current lookup does not need.
func (h *Horizon) evict(into *keys) bool {
	var from map[slice]*keys
	var oldest slice
	used := h.lookups
	for _, held := range []map[slice]*keys{h.memory, h.recalling} {
		for s, k := range held {
			if k != into && k.used < used {
				from = held
				oldest = s
				used = k.used
			}
		}
	}
	if from == nil {
		return false
	}
	h.count -= len(from[oldest].ids)
	delete(from, oldest)
	return true
}

// shed drops the keys of the needed slice that is furthest in time from the current key, because most duplicates are
// close together. It returns false if that slice is into.
func (h *Horizon) shed(into *keys) bool {
	var furthest *keys
	maxDistance := slice(0)
	for _, held := range []map[slice]*keys{h.memory, h.recalling} {
		for s, k := range held {
			if distance := max(s, h.center) - min(s, h.center); len(k.ids) > 0 && (furthest == nil || distance > maxDistance) {
				furthest, maxDistance = k, distance
			}
		}
	}
	if furthest == nil || furthest == into {
		return false
	}
	h.count -= len(furthest.ids)
	furthest.ids, furthest.partial = map[keyID]struct{}{}, true
	return true
}
