package positions

import (
	"encoding/json"
	"slices"

	"geomq/geo"
)

// atOnce is how long news may be, in bytes, before the rest waits for the next.
const atOnce = 256 << 10

// News is what one node tells another, as JSON.
type News struct {
	From   geo.Region `json:"from"`
	Shares []Share    `json:"shares,omitempty"`
	// Want asks for all that the other one knows behind After.
	Want  bool `json:"want,omitempty"`
	After *Key `json:"after,omitempty"`
	// More tells that there are more behind the last of Shares.
	More bool `json:"more,omitempty"`
}

// Cursor is how much another region has been told.
type Cursor struct{ own, any uint64 }

// Stirred holds a token when there may be news to tell.
func (b *Table) Stirred() <-chan struct{} { return b.stirred }

// News is what is new behind c, in one message or several, and the cursor for when all
// of them were told: what this node has found out itself, or with all also what it has
// heard.
func (b *Table) News(c Cursor, all bool) (messages [][]byte, next Cursor) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next = Cursor{own: b.changes, any: c.any}
	if all {
		next.any = b.changes
	}
	fresh := b.sorted(func(s *kept) bool { return s.own > c.own || all && s.any > c.any })
	for len(fresh) > 0 {
		n := b.some(fresh)
		messages, fresh = append(messages, encode(n)), fresh[len(n.Shares):]
	}
	return messages, next
}

// sorted needs the lock.
func (b *Table) sorted(which func(*kept) bool) []Share {
	var found []Share
	for _, parts := range b.shares {
		for _, s := range parts {
			if which(s) {
				found = append(found, s.Share)
			}
		}
	}
	slices.SortFunc(found, func(s, t Share) int { return s.compare(t.Key) })
	return found
}

// some is the beginning of shares, as much as goes at once.
func (b *Table) some(shares []Share) News {
	size := 0
	for i, s := range shares {
		if size > atOnce {
			return News{From: b.self, Shares: shares[:i], More: true}
		}
		size += 450 + len(s.Unknown) + len(s.Stuck) + 10*len(s.Done)
		if s.Interim != nil {
			size += 10 * (len(s.Interim.Given) + len(s.Interim.Worked))
		}
	}
	return News{From: b.self, Shares: shares}
}

func encode(n News) []byte {
	b, _ := json.Marshal(n) // names and numbers: can't fail
	return b
}

// Ask is the question for all that another node knows; Hear gives the answer to it.
func (b *Table) Ask(after *Key) []byte { return encode(News{From: b.self, Want: true, After: after}) }

// Hear takes news and answers them. What can't be read is passed over.
func (b *Table) Hear(news []byte) (answer []byte) {
	n, err := b.Take(news)
	if err != nil || !n.Want {
		return encode(News{From: b.self})
	}
	return encode(b.after(n.After))
}

// Take takes news, or the answer to Ask.
func (b *Table) Take(news []byte) (News, error) {
	var n News
	if err := json.Unmarshal(news, &n); err != nil {
		return n, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range n.Shares {
		b.hear(n.From, s)
	}
	return n, nil
}

// hear takes a Share of region from. Who has members is that region's own word, and so
// is how much is left where it has the turn. Needs the lock.
func (b *Table) hear(from geo.Region, s Share) {
	has, backlog := slices.Contains(s.Members, from), s.Backlog
	s.Members, s.Backlog = nil, Backlog{}
	if known := b.shares[s.Group][s.Part]; known != nil {
		s.Members, s.Backlog = known.Members, known.backlogFor(s.Progress)
	}
	s.Members = with(s.Members, from, has)
	if s.Turn.Region == from {
		s.Backlog = backlog
		s.Current = true
	}
	b.merge(s, false)
}

// after is what follows a key, as much as goes at once.
func (b *Table) after(k *Key) News {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.some(b.sorted(func(s *kept) bool { return k == nil || s.compare(*k) > 0 }))
}
