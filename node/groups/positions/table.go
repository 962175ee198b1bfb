package positions

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"geomq/geo"
	"geomq/geo/group"
)

// Key names one part of a group's work.
type Key struct {
	Group string     `json:"group"`
	Part  group.Part `json:"part"`
}

func (k Key) compare(l Key) int {
	return cmp.Or(strings.Compare(k.Group, l.Group), strings.Compare(string(k.Part), string(l.Part)))
}

// Share is what is known of one part. It is not changed in place.
type Share struct {
	Key
	group.Progress
	// Members are the regions that had members at work, or waiting for some, lately.
	Members []geo.Region `json:"members,omitempty"`
	Backlog
}

// Backlog is the working region's report on a part.
type Backlog struct {
	// Left is how many entries are not done yet, as the region whose turn it is counts.
	Left uint64 `json:"left"`
	// Unknown is why Left may be too low, or empty.
	Unknown string `json:"unknown,omitempty"`
	// Stuck is why the group is blocked, or empty.
	Stuck string `json:"stuck,omitempty"`
	// Current is false for a report from an earlier turn or life, or from before this node started.
	Current bool `json:"-"`
}

// backlogFor returns the part of s's report that still holds at p.
func (s *Share) backlogFor(p group.Progress) Backlog {
	if p.Life != s.Life || p.Turn != s.Turn {
		return Backlog{Left: s.Left}
	}
	return s.Backlog
}

// kept is a Share with the numbers of its last changes.
type kept struct {
	Share
	own uint64 // by this node
	any uint64 // by anybody
}

// Table is what a node knows.
type Table struct {
	self geo.Region

	mu          sync.Mutex // guards what follows
	definitions map[string]*group.Definition
	byName      []*group.Definition             // the same, ascending; is replaced, never changed
	shares      map[string]map[group.Part]*kept // by group
	changes     uint64
	changed     chan struct{} // closed when a definition or a turn is another
	stirred     chan struct{} // holds a token when there is news
}

// New is an empty Table of region self.
func New(self geo.Region) *Table {
	return &Table{
		self: self, definitions: map[string]*group.Definition{}, shares: map[string]map[group.Part]*kept{},
		changed: make(chan struct{}), stirred: make(chan struct{}, 1),
	}
}

// Define takes a definition; one that is known, or older, changes nothing.
func (b *Table) Define(d *group.Definition) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if known := b.definitions[d.Name]; known != nil && !d.Newer(known) {
		return
	}
	b.definitions[d.Name] = d
	at, there := slices.BinarySearchFunc(b.byName, d.Name, func(e *group.Definition, name string) int { return strings.Compare(e.Name, name) })
	b.byName = slices.Clone(b.byName)
	if there {
		b.byName[at] = d
	} else {
		b.byName = slices.Insert(b.byName, at, d)
	}
	if d.Deleted {
		delete(b.shares, d.Name)
	}
	b.announce()
}

// announce needs the lock.
func (b *Table) announce() {
	close(b.changed)
	b.changed = make(chan struct{})
	b.stir()
}

func (b *Table) stir() {
	select {
	case b.stirred <- struct{}{}:
	default:
	}
}

// Definitions are all that are known, deleted ones too, by name; the channel is closed
// when there are others, or when a region has got a turn. Nobody may change them.
func (b *Table) Definitions() ([]*group.Definition, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.byName, b.changed
}

// Definition is the one of that name, nil if there is none.
func (b *Table) Definition(name string) *group.Definition {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.definitions[name]
}

// Share is what is known of a part whose work begins with start, in region first.
func (b *Table) Share(k Key, start group.Start, first geo.Region) Share {
	b.mu.Lock()
	defer b.mu.Unlock()
	if s := b.shares[k.Group][k.Part]; s != nil && s.Life >= start.Life {
		return s.Share
	}
	return Share{Key: k, Progress: group.Begin(start, first)}
}

// Shares are all that are known of a group.
func (b *Table) Shares(name string) []Share {
	b.mu.Lock()
	defer b.mu.Unlock()
	var found []Share
	for _, s := range b.shares[name] {
		found = append(found, s.Share)
	}
	slices.SortFunc(found, func(s, t Share) int { return s.compare(t.Key) })
	return found
}

// Note takes what this node has found out or done: its progress, whether this region
// has members, and with its turn how much is left.
func (b *Table) Note(k Key, p group.Progress, members bool, backlog Backlog) {
	b.mu.Lock()
	defer b.mu.Unlock()
	backlog.Current = p.Turn.Region == b.self
	s := Share{Key: k, Progress: p, Backlog: backlog}
	if known := b.shares[k.Group][k.Part]; known != nil {
		s.Members = known.Members
		if p.Turn.Region != b.self {
			s.Backlog = known.backlogFor(p)
		}
	}
	s.Members = with(s.Members, b.self, members)
	b.merge(s, true)
}

// AddProgress merges p into a part, and leaves its members and backlog unchanged.
func (b *Table) AddProgress(k Key, p group.Progress) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := Share{Key: k, Progress: p}
	if known := b.shares[k.Group][k.Part]; known != nil {
		s.Members, s.Backlog = known.Members, known.backlogFor(p)
	}
	b.merge(s, true)
}

// merge needs the lock.
func (b *Table) merge(s Share, own bool) {
	if d := b.definitions[s.Group]; d != nil && d.Deleted {
		return
	}
	known := b.shares[s.Group][s.Part]
	if known == nil {
		known = &kept{Share: Share{Key: s.Key}}
		if b.shares[s.Group] == nil {
			b.shares[s.Group] = map[group.Part]*kept{}
		}
		b.shares[s.Group][s.Part] = known
	} else if s.Life < known.Life || known.Merge(s.Progress).Turn != s.Turn {
		s.Backlog = known.Backlog // counted in a turn that is over
	}
	if known.Knows(s.Progress) && known.Backlog == s.Backlog && slices.Equal(known.Members, s.Members) {
		return
	}
	b.changes++
	known.any = b.changes
	if own {
		known.own = b.changes
	}
	turn := known.Turn
	known.Progress = known.Merge(s.Progress)
	known.Members, known.Backlog = s.Members, s.Backlog
	if known.Turn != turn && (turn.Region != "" || known.Turn.Number > 0) { // the first turn is whose all take it for
		b.announce()
	}
	b.stir()
}

// with is regions with or without one.
func with(regions []geo.Region, region geo.Region, is bool) []geo.Region {
	at, there := slices.BinarySearch(regions, region)
	switch {
	case is == there:
		return regions
	case is:
		return slices.Insert(slices.Clone(regions), at, region)
	}
	return slices.Delete(slices.Clone(regions), at, at+1)
}
