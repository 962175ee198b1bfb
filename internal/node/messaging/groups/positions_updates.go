package groups

import (
	"encoding/json"
	"slices"

	"geomq/broker/consume/virtual"
	"geomq/geo"
)

// maxUpdateBytes is the approximate size limit of one Update.
const maxUpdateBytes = 256 << 10

// Update is the JSON message by which nodes exchange positions.
type Update struct {
	From   geo.Region `json:"from"`
	Shares []Share    `json:"shares,omitempty"`
	// Want requests all shares after the key After.
	Want  bool         `json:"want,omitempty"`
	After *PositionKey `json:"after,omitempty"`
	// Only restricts that request to one group.
	Only string `json:"only,omitempty"`
	// More reports that further shares follow.
	More bool `json:"more,omitempty"`
	// Lacks requests the whole positions of these parts from the nodes that have more than the sender.
	Lacks []Tally `json:"lacks,omitempty"`
	// Acks are for a part that is assigned to the recipient.
	Acks *ForwardedAcks `json:"acks,omitempty"`
	// Bookmarks are those of the sending node's ordered consumers.
	Bookmarks []virtual.Bookmark `json:"bookmarks,omitempty"`
	// Carries is always set. Without it, a node of 0.5.0 passes on neither pending messages nor acknowledgements.
	Carries bool `json:"carries,omitempty"`
}

// Cursor marks the changes that have been sent to a region.
type Cursor struct {
	own, any uint64
	sent     baselines
}

// recentChanges is the number of changes that changedSince can list.
const recentChanges = 8192

// changedSince returns the groups whose state has changed after a version, and the current version. If there were too many
// changes, complete is false.
func (pos *Positions) changedSince(version uint64, selected func(PositionKey) bool) (groups []string, current uint64, complete bool) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	if pos.changes-version > recentChanges {
		return nil, pos.changes, false
	}
	for ; version < pos.changes; version++ {
		if key := pos.recent[version%recentChanges].PositionKey; selected(key) {
			groups = append(groups, key.Group)
		}
	}
	return groups, pos.changes, true
}

// version returns a number that grows with each change to a part.
func (pos *Positions) version(k PositionKey) uint64 {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	if s := pos.shares[k.Group][k.Part]; s != nil {
		return s.any
	}
	return 0
}

// groupVersion is like version for all parts of a group.
func (pos *Positions) groupVersion(name string) (version uint64) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	for _, s := range pos.shares[name] {
		version = max(version, s.any)
	}
	return version
}

// Dirty signals that there may be changes to send.
func (pos *Positions) Dirty() <-chan struct{} { return pos.dirty }

// Update returns the encoded changes after c, and the cursor to use once they are delivered. It includes changes
// received from other nodes only if all is set.
func (pos *Positions) Update(c Cursor, all bool) (messages [][]byte, next Cursor) {
	changed, next := pos.unsent(c, all)
	changes, sent := c.sent.reduce(changed)
	next.sent = pos.withoutRemoved(sent)
	var fresh []Share
	for _, s := range changes {
		fresh = append(fresh, s.split()...)
	}
	for len(fresh) > 0 {
		page := pos.page(fresh)
		messages = append(messages, encode(page))
		fresh = fresh[len(page.Shares):]
	}
	return messages, next
}

func (pos *Positions) unsent(c Cursor, all bool) (fresh []Share, next Cursor) {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	next = Cursor{own: pos.changes, any: c.any}
	since := c.own
	if all {
		since = c.any
		next.any = pos.changes
	}
	return pos.sortedSince(since, func(s *versionedShare) bool { return s.own > c.own || (all && s.any > c.any) }), next
}

// sortedSince is like sorted for a condition that only holds for parts that have changed after a version.
func (pos *Positions) sortedSince(version uint64, which func(*versionedShare) bool) []Share {
	if version == 0 || pos.changes-version > recentChanges {
		return pos.sorted(which)
	}
	var found []*versionedShare
	for ; version < pos.changes; version++ {
		s := pos.recent[version%recentChanges]
		if s.any == version+1 && which(s) && pos.shares[s.Group][s.Part] == s {
			found = append(found, s)
		}
	}
	return sortedCopies(found)
}

// sorted requires mu to be held.
func (pos *Positions) sorted(which func(*versionedShare) bool) []Share {
	var found []*versionedShare
	for _, parts := range pos.shares {
		for _, s := range parts {
			if which(s) {
				found = append(found, s)
			}
		}
	}
	return sortedCopies(found)
}

func sortedCopies(shares []*versionedShare) (copies []Share) {
	slices.SortFunc(shares, func(s, t *versionedShare) int { return s.compare(t.PositionKey) })
	copies = slices.Grow(copies, len(shares))
	for _, s := range shares {
		copies = append(copies, s.Share)
	}
	return copies
}

// page returns the prefix of shares that fits into one Update.
func (pos *Positions) page(shares []Share) Update {
	size := 0
	for i, s := range shares {
		if size > maxUpdateBytes {
			return Update{From: pos.self, Shares: shares[:i], More: true}
		}
		size += 450 + len(s.Unknown) + len(s.Stuck) + 10*len(s.Done) + 200*len(s.Fingerprints) + s.EncodedSize()
		if s.Carried != nil {
			size += 20 * len(s.Carried.Pending)
		}
		if s.Interim != nil {
			size += 10 * (len(s.Interim.Given) + len(s.Interim.Worked))
		}
	}
	return Update{From: pos.self, Shares: shares}
}

func encode(n Update) []byte {
	n.Carries = true
	b, _ := json.Marshal(n) // cannot fail
	return b
}

// Request returns a request for all positions of another node, which Handle answers.
func (pos *Positions) Request(after *PositionKey) []byte {
	return encode(Update{From: pos.self, Want: true, After: after})
}

// Handle applies an update and returns the reply. Invalid updates are ignored.
func (pos *Positions) Handle(update []byte) (answer []byte) {
	n, err := pos.Apply(update)
	if err == nil && len(n.Bookmarks) > 0 {
		pos.AddBookmarks(n.Bookmarks)
	}
	if err != nil || !n.Want {
		return encode(Update{From: pos.self})
	}
	return encode(pos.after(n.After, n.Only))
}

// Apply merges an update, or the reply to a Request.
func (pos *Positions) Apply(update []byte) (Update, error) {
	var n Update
	if err := json.Unmarshal(update, &n); err != nil {
		return n, err
	}
	if n.Acks != nil {
		if router, leads := pos.routers.Load(n.Acks.Part); leads {
			router.(*ackRouter).addForwarded(n.Acks)
		}
	}
	pos.mu.Lock()
	defer pos.mu.Unlock()
	for _, s := range n.Shares {
		pos.mergeRemote(n.From, s)
		pos.checkTotal(&s)
	}
	for _, t := range n.Lacks {
		pos.resend(t)
	}
	return n, nil
}

// mergeRemote merges a Share from a region. A region is authoritative for its own membership, and for the backlog of
// the parts assigned to it. mu must be held.
func (pos *Positions) mergeRemote(from geo.Region, s Share) {
	has, backlog := slices.Contains(s.Members, from), s.Backlog
	s.Members, s.Backlog = nil, Backlog{}
	if known := pos.shares[s.Group][s.Part]; known != nil {
		s.Members, s.Backlog = known.Members, known.backlogFor(s.Progress)
	}
	s.Members = with(s.Members, from, has)
	if s.Turn.Region == from {
		s.Backlog = backlog
		s.Current = true
	}
	pos.merge(s, false)
}

// after returns one page of the shares after a key, of one group unless only is empty.
func (pos *Positions) after(k *PositionKey, only string) Update {
	pos.mu.Lock()
	defer pos.mu.Unlock()
	shares := pos.sorted(func(s *versionedShare) bool {
		if only != "" {
			return s.Group == only
		}
		return k == nil || s.compare(*k) > 0
	})
	for i := range shares {
		shares[i] = shares[i].truncated() // the recipient requests the rest
	}
	return pos.page(shares)
}
