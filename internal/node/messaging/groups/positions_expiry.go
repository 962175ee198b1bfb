package groups

import (
	"maps"
	"slices"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/group"
)

// recordID identifies the current record of a key in one region's control log.
type recordID struct {
	log geo.Region
	key string
}

// record is a control record about a group.
type record struct {
	source control.Source
	// definition is nil for an event.
	definition *group.Definition
}

// records holds the control records about one group.
type records map[recordID]record

// lostRecord stands in for the record of a definition that is in none of the control logs. Its source is zero.
var lostRecord = recordID{}

// sourceOf returns the source of a record that holds d.
func (all records) sourceOf(d *group.Definition) (source control.Source, found bool) {
	for _, r := range all {
		if r.definition != nil && !d.Newer(r.definition) && r.source.Offset >= source.Offset {
			source, found = r.source, true
		}
	}
	return source, found
}

// newest returns the newest definition in the records, or nil.
func (all records) newest() (d *group.Definition) {
	for _, r := range all {
		if r.definition != nil && (d == nil || r.definition.Newer(d)) {
			d = r.definition
		}
	}
	return d
}

func definitionKey(name string) string { return string(control.GroupDefined) + "/" + name }

// note remembers a control record about the named group. It returns false if the record is expired.
func (pos *Positions) note(name string, id recordID, r record) (current bool) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	if pos.horizon.Expired(name, r.source) {
		return false
	}
	known, exists := pos.records[name][id]
	if exists && r.source.Offset <= known.source.Offset && !r.source.At.After(known.source.At) {
		return true // the control log is being read again
	}
	if pos.records[name] == nil {
		pos.records[name] = records{}
	}
	pos.records[name][id] = r
	if r.definition != nil {
		pos.unsaved[name] = true
		pos.dirty.Notify()
		if r.definition.Deleted {
			pos.deletions++
		}
	}
	return true
}

// Horizon returns the latest horizon.
func (pos *Positions) Horizon() group.Horizon {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	return pos.horizon
}

// nextRevision returns the revision of the definition that replaces known, which may be nil.
func (pos *Positions) nextRevision(known *group.Definition) uint64 {
	if known != nil {
		return known.Revision + 1
	}
	pos.mu.Lock()
	defer pos.mu.Unlock()
	return pos.horizon.Revision + 1
}

// advance applies h if it is newer than the known horizon, and returns the groups that it has forgotten.
func (pos *Positions) advance(h group.Horizon) (forgotten []string) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	if h.Round <= pos.horizon.Round {
		return nil
	}
	h.Revision = max(h.Revision, pos.horizon.Revision)
	pos.horizon = h
	pos.dropOrphanedShares()
	return pos.expire()
}

// dropOrphanedShares drops the positions of expired groups, which a restored region may have sent. A position can also
// arrive before the definition of its group, so it must have been unchanged for a whole round. mu must be held.
func (pos *Positions) dropOrphanedShares() {
	for name, parts := range pos.shares {
		if pos.definitions[name] != nil || pos.horizon.Kept.Contains(name) {
			continue
		}
		maps.DeleteFunc(parts, func(_ group.Part, s *versionedShare) bool {
			return s.any <= pos.changesAtHorizon && s.Life <= pos.horizon.Revision
		})
		if len(parts) == 0 {
			delete(pos.shares, name)
		}
	}
	pos.changesAtHorizon = pos.changes
}

// expire drops the expired records and the definitions that came from them. It returns the groups that are left without
// a definition. mu must be held.
func (pos *Positions) expire() (forgotten []string) {
	for name, all := range pos.records {
		d := pos.definitions[name]
		recorded := d != nil && all.holds(d)
		maps.DeleteFunc(all, func(id recordID, r record) bool {
			if id == lostRecord && r.definition.Revision > pos.horizon.Revision {
				return false // it is newer than all expired definitions
			}
			return pos.horizon.Expired(name, r.source)
		})
		if len(all) == 0 {
			delete(pos.records, name)
		}
		if !recorded || all.holds(d) {
			continue
		}
		delete(pos.shares, name)
		// A region that did not know the expired group may have used its name again, with a lower revision.
		if later := all.newest(); later != nil {
			pos.definitions[name] = later
			continue
		}
		delete(pos.definitions, name)
		forgotten = append(forgotten, name)
	}
	pos.byName = slices.SortedFunc(maps.Values(pos.definitions), compareNames)
	pos.rewrite = true
	pos.announce(nil)
	return forgotten
}

// holds reports whether one of the records holds d.
func (all records) holds(d *group.Definition) bool {
	_, found := all.sourceOf(d)
	return found
}

// unrecorded returns the definitions whose control record has not been read. They come from an operation that has just
// ended, or from the file of an older version.
func (pos *Positions) unrecorded() (found []*group.Definition) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	for _, d := range pos.byName {
		if !pos.records[d.Name].holds(d) {
			found = append(found, d)
		}
	}
	return found
}

// markLost takes the result of unrecorded after the control logs have been read to their ends. A definition that is still
// unrecorded has outlived its record, so it counts as older than every horizon. markLost returns the groups that it has
// forgotten.
func (pos *Positions) markLost(unrecorded []*group.Definition) (forgotten []string) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	marked := false
	for _, d := range unrecorded {
		if pos.definitions[d.Name] != d || pos.records[d.Name].holds(d) {
			continue
		}
		if pos.records[d.Name] == nil {
			pos.records[d.Name] = records{}
		}
		pos.records[d.Name][lostRecord] = record{definition: d}
		marked = true
	}
	if !marked {
		return nil
	}
	return pos.expire()
}

// tombstones returns the number of deleted groups in the table, and of the deletions read since the last survey.
func (pos *Positions) tombstones() (held, recent int) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	for _, d := range pos.byName {
		if d.Deleted {
			held++
		}
	}
	return held, pos.deletions
}

func (pos *Positions) resetDeletions() {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	pos.deletions = 0
}

// isDefinedIn reports whether the named group exists according to one region's control log alone.
func (pos *Positions) isDefinedIn(region geo.Region, name string) bool {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	d := pos.records[name][recordID{region, definitionKey(name)}].definition
	return d != nil && !d.Deleted
}

// complete adds to h what follows from this node's records. A group with records on both sides of the cut is kept,
// because its tombstone could otherwise expire before a definition that the tombstone has replaced.
func (pos *Positions) complete(h group.Horizon) group.Horizon {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	var split []string
	for name, all := range pos.records {
		covered := 0
		for _, r := range all {
			if !h.Cut.Covers(r.source) {
				continue
			}
			covered++
			if r.definition != nil {
				h.Revision = max(h.Revision, r.definition.Revision)
			}
		}
		if covered > 0 && covered < len(all) {
			split = append(split, name)
		}
	}
	h.Kept = h.Kept.Union(group.NamesOf(split...))
	return h
}
