package commitlog

import (
	"math"
	"slices"
	"strings"

	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/geo/entry"
)

// subjectTable has the offsets of each subject of a compacted log. Hiding an entry removes it at once. Appended entries are added when
// the table is next used, so that Append does not depend on it.
type subjectTable struct {
	generation uint64     // of the log, when the table was begun
	through    geo.Offset // the last offset that has been added
	history    int
	subjects   map[string]*subjectOffsets
	// excess has every subject with superseded entries, and some that no longer have any, in a deterministic order.
	excess []*subjectOffsets
}

type subjectOffsets struct {
	visible, rollups []geo.Offset // ascending
	queued           bool         // it is in subjectTable.excess
}

// Superseded returns at most limit visible entries that a compacted log no longer needs. These are the entries beyond the History of
// their subject, and those before a visible entry of their subject with the header "Nats-Rollup: sub". The first call reads the whole
// log, and later ones what has been appended since.
func (l *Log) Superseded(limit int) (geo.Ranges, error) {
	l.countMu.Lock()
	defer l.countMu.Unlock()
	t, err := l.currentSubjects()
	if t == nil {
		return nil, l.wrap("compact", err)
	}
	var offsets []geo.Offset
	for i := 0; i < len(t.excess) && len(offsets) < limit; i++ {
		s := t.excess[i]
		superseded := s.superseded(t.history)
		offsets = append(offsets, superseded[:min(len(superseded), limit-len(offsets))]...)
		if len(superseded) == 0 { // replace it with the first one, which has been visited
			s.queued = false
			t.excess[i] = t.excess[0]
			t.excess[0] = nil
			t.excess = t.excess[1:]
			i--
		}
	}
	slices.Sort(offsets)
	return geo.RangesOf(offsets), nil
}

// LastOf returns the offset of the newest visible entry of a subject, or 0. If damage could conceal a newer one, the error is a
// *part.HoleError.
func (l *Log) LastOf(subject string) (last geo.Offset, err error) {
	if l.config.Load().History > 0 {
		last, known, err := l.lookUp(subject)
		if known || err != nil {
			return last, l.wrap("search", err)
		}
	}
	// As a topic the subject matches itself, even if it looks like a wildcard.
	return l.lastWhere(geo.Topic(subject), func(found string) bool { return found == subject })
}

// LastMatching is like LastOf for the subjects that match a topic.
func (l *Log) LastMatching(topic geo.Topic) (geo.Offset, error) {
	return l.lastWhere(topic, topic.Matches)
}

func (l *Log) lastWhere(topic geo.Topic, accepts func(subject string) bool) (last geo.Offset, err error) {
	s := l.newSearch(geo.Topics{topic})
	s.backward = true
	s.strict = true
	note := func(offset geo.Offset, found string) {
		if accepts(found) {
			last = offset
		}
	}
	err = s.each(l.retained(), note, func() bool { return last > 0 })
	return last, err
}

// lookUp answers LastOf from the table, unless there is damage after its answer.
func (l *Log) lookUp(subject string) (last geo.Offset, known bool, err error) {
	l.countMu.Lock()
	defer l.countMu.Unlock()
	t, err := l.currentSubjects()
	if t == nil {
		return 0, false, err
	}
	if s := t.subjects[subject]; s != nil {
		last = s.visible[len(s.visible)-1]
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	concealed := overlaps(l.visibleDamage(), geo.Range{First: last + 1, Last: math.MaxInt64})
	return last, !concealed && l.generation == t.generation, nil
}

// countSubjects returns the number of subjects, if they have been loaded.
func (l *Log) countSubjects() (n int, known bool) {
	l.mu.Lock()
	loaded := l.subjects != nil
	l.mu.Unlock()
	if !loaded {
		return 0, false
	}
	l.countMu.Lock()
	defer l.countMu.Unlock()
	t, _ := l.currentSubjects() // an estimate will do after an error
	if t == nil {
		return 0, false
	}
	return len(t.subjects), true
}

// currentSubjects returns the table with all visible entries, or nil if the log is not compacted. It requires countMu.
func (l *Log) currentSubjects() (*subjectTable, error) {
	history := l.config.Load().History
	l.mu.Lock()
	isOutdated := l.subjects == nil || l.subjects.generation != l.generation
	if isOutdated && history > 0 {
		l.subjects = &subjectTable{generation: l.generation, history: history, subjects: map[string]*subjectOffsets{}}
	}
	t := l.subjects
	l.mu.Unlock()
	if t == nil {
		return nil, nil
	}
	w := walk{log: l, detail: chunk.Entries}
	err := w.run(geo.Range{First: t.through + 1, Last: math.MaxInt64}, func(v *view) bool {
		for i := range v.entries(v.Range) {
			t.add(v.chunk, i)
		}
		t.through = v.Last
		return true
	})
	if err != nil {
		return nil, err
	}
	return t, nil
}

func (t *subjectTable) add(c *chunk.Chunk, i int) {
	s := t.subjects[c.Subject(i)]
	if s == nil {
		s = &subjectOffsets{}
		t.subjects[strings.Clone(c.Subject(i))] = s
	}
	var e entry.Entry
	c.Entry(i, &e)
	s.visible = append(s.visible, e.Offset)
	if e.Header != nil && strings.EqualFold(string(entry.Value(e.Header, "Nats-Rollup")), "sub") {
		s.rollups = append(s.rollups, e.Offset)
	}
	if !s.queued && len(s.superseded(t.history)) > 0 {
		s.queued = true
		t.excess = append(t.excess, s)
	}
}

func (t *subjectTable) remove(c *chunk.Chunk, i int) {
	s := t.subjects[c.Subject(i)]
	if s == nil {
		return
	}
	s.visible = without(s.visible, c.Offset(i))
	s.rollups = without(s.rollups, c.Offset(i))
	if len(s.visible) == 0 {
		delete(t.subjects, c.Subject(i))
	}
}

func (s *subjectOffsets) superseded(history int) []geo.Offset {
	n := max(len(s.visible)-history, 0)
	if len(s.rollups) > 0 {
		beforeRollup, _ := slices.BinarySearch(s.visible, s.rollups[len(s.rollups)-1])
		n = max(n, beforeRollup)
	}
	return s.visible[:n]
}

// without removes an offset from ascending ones. Removing the first takes constant time.
func without(offsets []geo.Offset, offset geo.Offset) []geo.Offset {
	i, found := slices.BinarySearch(offsets, offset)
	switch {
	case !found:
		return offsets
	case i == 0:
		return offsets[1:]
	}
	return slices.Delete(offsets, i, i+1)
}
