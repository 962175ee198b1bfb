package vfstest

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// sectorSize is the unit that a disk writes atomically.
const sectorSize = 512

// inode is a file, or a directory if dir is set.
type inode struct {
	content
	dir        *directory
	references int // its name, and its open files
}

func newDir() *inode {
	return &inode{dir: &directory{cached: map[string]*inode{}, stored: map[string]*inode{}}}
}

// clone returns a deep copy. An inode may have a cached name and a different stored one, so clones records the copies made.
func (n *inode) clone(clones map[*inode]*inode) *inode {
	if n == nil || clones[n] != nil {
		return clones[n]
	}
	c := &inode{}
	if n.dir != nil {
		c = newDir()
		for name, child := range n.dir.cached {
			c.dir.cached[name] = child.clone(clones)
		}
		for name, child := range n.dir.stored {
			c.dir.stored[name] = child.clone(clones)
		}
		for _, change := range n.dir.unsynced {
			change.node = change.node.clone(clones)
			c.dir.unsynced = append(c.dir.unsynced, change)
		}
	}
	c.content = content{slices.Clone(n.cached), slices.Clone(n.stored), slices.Clone(n.dirty), n.untruncated}
	clones[n] = c
	return c
}

// powerCut stores some unsynced changes of the tree below n, and discards the others.
func (n *inode) powerCut(disk survival) {
	if n.dir == nil {
		n.store(disk.narrow())
		n.cached = append(n.cached[:0], n.stored...)
		return
	}
	n.dir.store(disk.narrow())
	n.dir.cached = maps.Clone(n.dir.stored)
	for _, name := range slices.Sorted(maps.Keys(n.dir.cached)) {
		n.dir.cached[name].powerCut(disk)
	}
}

// walk visits the files below n, in no particular order.
func (n *inode) walk(prefix string, visit func(name string, file *inode)) {
	for name, child := range n.dir.cached {
		if child.dir == nil {
			visit(prefix+name, child)
		} else {
			child.walk(prefix+name+"/", visit)
		}
	}
}

// content is the bytes of a file.
type content struct {
	cached, stored []byte
	dirty          []span // the sectors that the next sync stores
	untruncated    int64  // the length of the prefix of stored that no unsynced truncation has removed
}

// span is the bytes from start up to end, excluding end. Both are at sector boundaries.
type span struct{ start, end int64 }

func (c *content) size() int64 { return int64(len(c.cached)) }

func (c *content) write(p []byte, offset int64) {
	if len(p) == 0 {
		return
	}
	end := offset + int64(len(p))
	c.cached = resize(c.cached, max(end, c.size()))
	copy(c.cached[offset:], p)

	written := span{offset / sectorSize * sectorSize, (end + sectorSize - 1) / sectorSize * sectorSize}
	if len(c.dirty) > 0 {
		last := &c.dirty[len(c.dirty)-1]
		if last.start <= written.start && written.start <= last.end {
			last.end = max(last.end, written.end)
			return
		}
	}
	c.dirty = append(c.dirty, written)
}

func (c *content) truncate(size int64) {
	c.cached = resize(c.cached, size)
	c.untruncated = min(c.untruncated, size)
}

// store applies the unsynced changes that survive: first truncations, then growth, then writes.
func (c *content) store(s survival) {
	size := s.between(int64(len(c.stored)), c.untruncated)
	c.stored = c.stored[:size]
	size = s.between(size, max(size, c.size()))
	c.stored = resize(c.stored, size)

	limit := min(size, c.size())
	for _, dirty := range c.dirty {
		for start := dirty.start; start < min(dirty.end, limit); start += sectorSize {
			if s.keeps() {
				copy(c.stored[start:], c.cached[start:min(start+sectorSize, limit)])
			}
		}
	}
	c.dirty = c.dirty[:0]
	c.untruncated = size
}

// resize truncates data, or extends it with zeros.
func resize(data []byte, size int64) []byte {
	if growth := size - int64(len(data)); growth > 0 {
		return append(data, make([]byte, growth)...)
	}
	return data[:size]
}

// directory is the names in a directory.
type directory struct {
	cached, stored map[string]*inode
	unsynced       []nameChange
}

// nameChange is a creation if from is empty, a removal if to is empty, and otherwise a rename.
type nameChange struct {
	from, to string
	node     *inode // nil for a removal
}

func (d *directory) change(c nameChange) {
	delete(d.cached, c.from)
	if c.to != "" {
		d.cached[c.to] = c.node
	}
	d.unsynced = append(d.unsynced, c)
}

// store applies the unsynced changes that survive.
func (d *directory) store(s survival) {
	for _, c := range d.unsynced {
		if !s.keeps() {
			continue
		}
		if c.from != "" && c.to != "" {
			// If an earlier rename was lost, the inode is stored under another name than from.
			maps.DeleteFunc(d.stored, func(_ string, node *inode) bool { return node == c.node })
		}
		delete(d.stored, c.from)
		if c.to != "" {
			d.stored[c.to] = c.node
		}
	}
	d.unsynced = nil
}

// survival decides which unsynced changes reach the disk: a random subset if random is set, and otherwise all or none.
type survival struct {
	random *rand.Rand
	all    bool
}

var keepAll = survival{all: true}

// narrow sometimes replaces a random subset by all or none, which independent choices would hardly ever produce.
func (s survival) narrow() survival {
	if s.random != nil && s.random.IntN(3) == 0 {
		return survival{all: s.keeps()}
	}
	return s
}

func (s survival) keeps() bool {
	if s.random == nil {
		return s.all
	}
	return s.random.IntN(2) == 0
}

// between returns the size that survives a change from before to after.
func (s survival) between(before, after int64) int64 {
	if s.random != nil && s.random.IntN(3) == 0 {
		return min(before, after) + s.random.Int64N(max(before-after, after-before)+1)
	}
	if s.keeps() {
		return after
	}
	return before
}
