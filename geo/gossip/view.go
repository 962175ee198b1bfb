package gossip

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// maxEnded is the number of ended incarnations that a view remembers.
const keptLives = 512

// incarnation is one run of a node's process.
type life struct {
	node   Node
	number uint64 // as announced by the node
	// rank is the order of discovery. It is kept after the incarnation ends, so that one that reappears, after a false
	// suspicion or from stale gossip, does not count as newer.
	rank  uint64
	alive bool
	past  past           // only for other incarnations of this node
	addr  netip.AddrPort // its gossip address
}

// newerThan reports whether the view prefers l to another incarnation of the same node.
func (l life) newerThan(other life) bool {
	if l.number != other.number {
		return l.number > other.number
	}
	return l.rank > other.rank
}

// view holds the known incarnations and selects those to show. It is pure, and not safe for concurrent use.
type view struct {
	self  Node
	lives map[string]*life // by member name, excluding self
	ranks uint64
}

func newView(self Node) *view {
	return &view{self: self, lives: make(map[string]*life)}
}

// update records that an incarnation is alive, and its metadata.
func (v *view) heard(n Node, number uint64, addr netip.AddrPort) {
	if n.member() == v.self.member() {
		return
	}
	l, known := v.lives[n.member()]
	if !known {
		v.ranks++
		l = &life{rank: v.ranks}
		v.lives[n.member()] = l
	}
	l.node, l.number, l.addr, l.alive = n, number, addr, true
}

// ended records that an incarnation has ended.
func (v *view) ended(member string) {
	if l, known := v.lives[member]; known {
		l.alive, l.past = false, unasked
		v.forgetOldest()
	}
}

// forgetOldest bounds the number of ended incarnations.
func (v *view) forgetOldest() {
	ended, oldest := 0, ""
	for member, l := range v.lives {
		if l.alive {
			continue
		}
		ended++
		if oldest == "" || l.rank < v.lives[oldest].rank {
			oldest = member
		}
	}
	if ended > keptLives {
		delete(v.lives, oldest)
	}
}

// shown returns the newest live incarnation of every other node.
func (v *view) shown() map[key]life {
	newest := make(map[key]life, len(v.lives))
	for _, l := range v.lives {
		k := l.node.key()
		if !l.alive || k == v.self.key() {
			continue
		}
		if known, ok := newest[k]; !ok || l.newerThan(known) {
			newest[k] = *l
		}
	}
	return newest
}

// nodes returns the shown nodes and self, sorted by region and name.
func (v *view) nodes() []Node {
	nodes := []Node{v.self}
	for l := range maps.Values(v.shown()) {
		nodes = append(nodes, l.node)
	}
	slices.SortFunc(nodes, byRegionAndName)
	return nodes
}

// otherSelves returns the other live incarnations of this node.
func (v *view) otherSelves() (lives []life) {
	for _, l := range v.lives {
		if l.alive && l.node.key() == v.self.key() {
			lives = append(lives, *l)
		}
	}
	return lives
}

// setLiveness records the status of another incarnation of this node, and reports whether it changed.
func (v *view) judge(member string, is past) bool {
	l, known := v.lives[member]
	if !known || !l.alive || l.past == is {
		return false
	}
	l.past = is
	return true
}

// rivals returns the duplicates of this node. sure is false while any incarnation is unprobed.
func (v *view) rivals() (rivals []Rival, sure bool) {
	sure = true
	for _, other := range v.otherSelves() {
		switch other.past {
		case unasked:
			sure = false
		case rival:
			rivals = append(rivals, Rival{Node: other.node, Prevails: other.node.prevails(v.self)})
		}
	}
	slices.SortFunc(rivals, func(a, b Rival) int { return strings.Compare(a.Boot, b.Boot) })
	return rivals, sure
}

// neededNumber returns the incarnation number that this node needs in order to be preferred to its ended incarnations
// and losing duplicates. It is never less than number.
func (v *view) outbid(number uint64) uint64 {
	for _, other := range v.otherSelves() {
		below := other.past == former && other.node.olderThan(v.self) || other.past == rival && v.self.prevails(other.node)
		if below && other.number >= number && other.number < maxLife {
			number = other.number + 1
		}
	}
	return number
}
