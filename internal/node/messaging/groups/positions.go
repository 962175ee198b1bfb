package groups

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"geomq/broker/consume/virtual"
	"geomq/configs"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
)

// PositionKey identifies one part of a group.
type PositionKey struct {
	Group string     `json:"group"`
	Part  group.Part `json:"part"`
}

func (k PositionKey) compare(l PositionKey) int {
	return cmp.Or(strings.Compare(k.Group, l.Group), strings.Compare(string(k.Part), string(l.Part)))
}

// Share is the known state of one part. It is never modified in place.
type Share struct {
	PositionKey
	group.Progress
	dedupe.Evidence // of the incarnation in Progress
	// Members lists the regions that recently had active or waiting members.
	Members []geo.Region `json:"members,omitempty"`
	Backlog
	// Total is set in an update whose Done is a subset. It is the number of offsets in the sender's position.
	Total uint64 `json:"total,omitempty"`

	resends uint64 // counts the requests for the whole position
}

// Backlog is the assigned region's report on a part.
type Backlog struct {
	// Lag is the number of unprocessed messages.
	Lag uint64 `json:"left"`
	// Leased is set while a message is within its ack wait, or waits for a delayed redelivery.
	Leased bool `json:"leased,omitempty"`
	// Unknown is why Lag may be too low, or empty.
	Unknown string `json:"unknown,omitempty"`
	// Stuck is why the group is blocked, or empty.
	Stuck string `json:"stuck,omitempty"`
	// Current is false for a report from an earlier assignment or incarnation, or from before this node started.
	Current bool `json:"-"`
}

// backlogFor returns the part of s's report that still holds at p.
func (s *Share) backlogFor(p group.Progress) Backlog {
	if p.Life != s.Life || p.Turn != s.Turn {
		return Backlog{Lag: s.Lag, Leased: s.Leased}
	}
	return s.Backlog
}

// versionedShare is a Share with the sequence numbers of its last changes.
type versionedShare struct {
	Share
	own uint64 // by this node
	any uint64 // by any node
	// largest is the largest position that another node has reported.
	largest Tally
}

// Positions holds a node's view of all groups.
type Positions struct {
	// Logs returns the configured logs. It may be nil, and must be set before the first definition is stored.
	Logs func() []configs.Log
	// AddBookmarks receives the bookmarks in other nodes' updates. It must be set before one of them is handled.
	AddBookmarks func([]virtual.Bookmark)

	self  geo.Region
	saved savedFiles
	// routers has the *ackRouter of each part that this node leads.
	routers sync.Map

	mu          sync.Mutex // guards the fields below
	definitions map[string]*group.Definition
	byName      []*group.Definition                       // sorted by name; copy on write
	shares      map[string]map[group.Part]*versionedShare // keyed by group
	changes     uint64
	recent      [recentChanges]*versionedShare // a ring of the parts that changes has counted
	watchers    map[*watcher]bool
	dirty       sys.Signal // signals changes to send
	urgent      sys.Signal // signals changes that must not wait for syncInterval

	incomplete map[PositionKey]bool // the parts whose whole position may have yet to arrive
	lacking    sys.Signal           // signals that they must be requested

	records          map[string]records // keyed by group
	horizon          group.Horizon
	changesAtHorizon uint64 // changes when the horizon was applied
	deletions        int    // tombstone records read since the last survey

	// reloaded is the last argument of IncludeTopics. It may be newer than the logs that a concurrent Define has read.
	reloaded []configs.Log

	unsaved map[string]bool // groups whose definition has changed since the last save
	rewrite bool            // the next save must replace the snapshot, because the journal cannot express a removal
}

// NewPositions returns empty Positions for region self.
func NewPositions(self geo.Region) *Positions {
	return &Positions{
		self: self, definitions: map[string]*group.Definition{}, shares: map[string]map[group.Part]*versionedShare{},
		dirty: sys.NewSignal(), records: map[string]records{}, unsaved: map[string]bool{},
		watchers: map[*watcher]bool{}, urgent: sys.NewSignal(), incomplete: map[PositionKey]bool{}, lacking: sys.NewSignal(),
	}
}

// Define stores a definition if it is newer than the known one. It first extends d to the topics that its log or alias has gained.
func (pos *Positions) Define(d *group.Definition) {
	var configured []configs.Log
	if pos.Logs != nil && !d.Deleted {
		configured = pos.Logs()
	}
	pos.mu.Lock()
	defer pos.mu.Unlock()
	includeTopics(d, configured)
	includeTopics(d, pos.reloaded)
	known := pos.definitions[d.Name]
	if known != nil && !d.Newer(known) {
		return
	}
	pos.definitions[d.Name] = d
	pos.unsaved[d.Name] = true
	at, found := slices.BinarySearchFunc(pos.byName, d, compareNames)
	pos.byName = slices.Clone(pos.byName)
	if found {
		pos.byName[at] = d
	} else {
		pos.byName = slices.Insert(pos.byName, at, d)
	}
	if d.Deleted {
		maps.DeleteFunc(pos.shares[d.Name], func(_ group.Part, s *versionedShare) bool { return ends(d, s.Life) })
	}
	if len(pos.shares[d.Name]) == 0 {
		delete(pos.shares, d.Name)
	}
	pos.announce(d)
	if known != nil {
		pos.announce(known)
	}
}

// ends reports whether d deletes that incarnation of its group. The claim of an ephemeral group's next incarnation
// precedes its definition, and may also overtake the tombstone.
func ends(d *group.Definition, life uint64) bool {
	return d.Deleted && (!d.Ephemeral() || life <= d.Revision)
}

func compareNames(d, e *group.Definition) int { return strings.Compare(d.Name, e.Name) }

// watcher is signalled when a group that concerns it gets another definition, assignment, or members in another region.
type watcher struct {
	// concerns is called with Positions.mu held.
	concerns func(*group.Definition) bool
	changed  sys.Signal
}

// watch adds a watcher until stop is called.
func (pos *Positions) watch(concerns func(*group.Definition) bool) (changed <-chan struct{}, stop func()) {
	w := &watcher{concerns: concerns, changed: sys.NewSignal()}
	pos.mu.Lock()
	defer pos.mu.Unlock()
	pos.watchers[w] = true
	return w.changed, func() {
		pos.mu.Lock()
		defer pos.mu.Unlock()
		delete(pos.watchers, w)
	}
}

// announce signals a change of a group, or of any group if d is nil. mu must be held.
func (pos *Positions) announce(d *group.Definition) {
	for w := range pos.watchers {
		if d == nil || w.concerns(d) {
			w.changed.Notify()
		}
	}
	pos.dirty.Notify()
}

// Definitions returns all definitions sorted by name, including deleted ones that have not expired. The caller must not modify them.
func (pos *Positions) Definitions() []*group.Definition {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	return pos.byName
}

// Definition returns the named definition, or nil.
func (pos *Positions) Definition(name string) *group.Definition {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	return pos.definitions[name]
}

// Share returns the state of a part. If none is known for start's incarnation, the part begins at start and is assigned to
// region first.
func (pos *Positions) Share(k PositionKey, start group.Start, first geo.Region) Share {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	if s := pos.shares[k.Group][k.Part]; s != nil && s.Life >= start.Life {
		share := s.Share
		if share.Life == start.Life && len(share.Done) == 0 { // a claim has no position
			share.Done = group.UpTo(start.Floor)
		}
		return share
	}
	return Share{PositionKey: k, Progress: group.Begin(start, first)}
}

// shareOf returns the state of a group with the scope once on a part.
func (pos *Positions) shareOf(g *group.Definition, id geo.CommitLog) Share {
	part := g.PartOf(id, pos.self)
	return pos.Share(PositionKey{Group: g.Name, Part: part}, g.Start(part), id.Origin)
}

// Shares returns the known parts of a group.
func (pos *Positions) Shares(name string) []Share {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	return sortedCopies(slices.Collect(maps.Values(pos.shares[name])))
}

// Report records this node's progress, whether this region has members, and the backlog if the part is assigned to this
// region. It returns the part's versions before and after that.
func (pos *Positions) Report(k PositionKey, p group.Progress, members bool, backlog Backlog) (before, after uint64) {
	return pos.reportWith(k, p, dedupe.Evidence{}, members, backlog)
}

// reportWith is like Report, and adds evidence for the incarnation of p.
func (pos *Positions) reportWith(k PositionKey, p group.Progress, evidence dedupe.Evidence, members bool, backlog Backlog) (before, after uint64) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	backlog.Current = p.Turn.Region == pos.self
	s := Share{PositionKey: k, Progress: p, Evidence: evidence, Backlog: backlog}
	if known := pos.shares[k.Group][k.Part]; known != nil {
		before = known.any
		s.Members = known.Members
		if p.Turn.Region != pos.self {
			s.Backlog = known.backlogFor(p)
		}
	}
	s.Members = with(s.Members, pos.self, members)
	pos.merge(s, true)
	if known := pos.shares[k.Group][k.Part]; known != nil {
		after = known.any
	}
	return before, after
}

// AddProgress merges p into a part, and leaves its members and backlog unchanged.
func (pos *Positions) AddProgress(k PositionKey, p group.Progress) {
	pos.addWith(k, p, dedupe.Evidence{})
}

// addWith is like AddProgress, and adds evidence for the incarnation of p.
func (pos *Positions) addWith(k PositionKey, p group.Progress, evidence dedupe.Evidence) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	s := Share{PositionKey: k, Progress: p, Evidence: evidence}
	if known := pos.shares[k.Group][k.Part]; known != nil {
		s.Members, s.Backlog = known.Members, known.backlogFor(p)
	}
	pos.merge(s, true)
}

// addSkippedCopy counts an offset as a skipped copy. It returns false if it is counted already, or the part has been reset.
func (pos *Positions) addSkippedCopy(k PositionKey, life uint64, offset geo.Offset) bool {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	known := pos.shares[k.Group][k.Part]
	if known == nil || known.Life != life || known.SkippedCopies.Contains(offset) {
		return false
	}
	s := known.Share
	s.Repeats++
	s.Evidence = dedupe.Evidence{SkippedCopies: group.Position{{First: offset, Last: offset}}}
	pos.merge(s, true)
	return true
}

// evidenceWith returns the evidence of s after a merge with other, and whether that has changed it.
func (s *Share) evidenceWith(other *Share) (dedupe.Evidence, bool) {
	switch {
	case other.Life > s.Life:
		return other.Evidence, true
	case other.Life < s.Life:
		return s.Evidence, false
	}
	return s.Combine(other.Evidence, max(s.Done.Floor(), other.Done.Floor()))
}

// merge requires mu to be held.
func (pos *Positions) merge(s Share, own bool) {
	if d := pos.definitions[s.Group]; d != nil && ends(d, s.Life) {
		return
	}
	known := pos.shares[s.Group][s.Part]
	if known == nil {
		known = &versionedShare{Share: Share{PositionKey: s.PositionKey}}
		if pos.shares[s.Group] == nil {
			pos.shares[s.Group] = map[group.Part]*versionedShare{}
		}
		pos.shares[s.Group][s.Part] = known
	} else if s.Life < known.Life || (s.Life == known.Life && s.Turn.Compare(known.Turn) < 0) {
		s.Backlog = known.Backlog // counted under an earlier assignment
	}
	evidence, newEvidence := known.evidenceWith(&s)
	if !newEvidence && known.Knows(s.Progress) && known.Backlog == s.Backlog && slices.Equal(known.Members, s.Members) {
		return
	}
	pos.noteChange(known, own)
	if own && len(pos.definitions) <= fewGroups && !known.Done.Covers(s.Done) {
		pos.urgent.Notify()
	}
	known.Evidence = evidence
	turn := known.Turn
	otherMembers := !own && !slices.Equal(known.Members, s.Members)
	known.Progress = known.Merge(s.Progress)
	known.Members, known.Backlog = s.Members, s.Backlog
	reassigned := known.Turn != turn && (turn.Region != "" || known.Turn.Number > 0) // all regions already assume the first assignment
	if d := pos.definitions[s.Group]; d != nil && (reassigned || otherMembers) {     // without a definition, Define announces it
		pos.announce(d)
	}
	if reassigned && own {
		pos.urgent.Notify()
	}
	pos.dirty.Notify()
}

// noteChange gives a part a new version. mu must be held.
func (pos *Positions) noteChange(s *versionedShare, own bool) {
	pos.recent[pos.changes%recentChanges] = s
	pos.changes++
	s.any = pos.changes
	if own {
		s.own = pos.changes
	}
}

// with returns regions with region added or removed.
func with(regions []geo.Region, region geo.Region, is bool) []geo.Region {
	at, found := slices.BinarySearch(regions, region)
	switch {
	case is == found:
		return regions
	case is:
		return slices.Insert(slices.Clone(regions), at, region)
	}
	return slices.Delete(slices.Clone(regions), at, at+1)
}
