package chunk

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"geomq/geo/varint"
)

// Summary is a bounded description of the subjects of some entries. It counts each entry in one class, which is a subject, or
// all subjects that begin with some tokens. The summary of a chunk with such prefixes also has a Bloom filter.
//
//	depth | Bloom filter | classes in ascending order
//	class: bytes shared with the previous name | the rest of the name | count << 1 + is a prefix
//
// A prefix has depth tokens, and ends with a dot unless it is empty. A Summary that is empty or invalid answers no question.
type Summary []byte

const (
	// chunkClasses limits the classes of a chunk's summary.
	chunkClasses = 128
	// bytesPerClass is the average length of the classes' names at which a summary is full too.
	bytesPerClass = 64
	// maxDepth limits the tokens of a prefix.
	maxDepth = 16
)

// Count returns the number of entries that match f, if the summary determines it.
func (s Summary) Count(f *Filter) (n uint64, known bool) {
	known = s.classify(f, func(_ []byte, _ bool, count uint64) bool {
		n += count
		return true
	})
	return n, known
}

// Excludes reports whether it is certain that no entry matches f.
func (s Summary) Excludes(f *Filter) bool {
	return s.classify(f, func([]byte, bool, uint64) bool { return false })
}

// Subjects returns the number of entries of each subject that matches f, if the summary determines them.
func (s Summary) Subjects(f *Filter) (counts map[string]uint64, known bool) {
	counts = map[string]uint64{}
	known = s.classify(f, func(name []byte, isPrefix bool, count uint64) bool {
		counts[string(name)] = count
		return !isPrefix
	})
	return counts, known
}

// classify yields the classes all of whose entries match f. It returns false as soon as yield does, or a class may match in part.
func (s Summary) classify(f *Filter, yield func(name []byte, isPrefix bool, count uint64) bool) bool {
	r := varint.NewReader(s)
	depth := int(r.UpTo(maxDepth))
	filter := bloom(r.Bytes())
	name := make([]byte, 0, bytesPerClass)
	for r.Len() > 0 {
		shared := r.UpTo(int64(len(name)))
		name = append(name[:shared], r.Bytes()...)
		count := r.Uint()
		isPrefix := count&1 == 1
		match := none
		switch {
		case isPrefix:
			match = f.matchPrefix(string(name), depth, filter)
		case f.Matches(string(name)):
			match = all
		}
		if match == some || (match == all && !yield(name, isPrefix, count>>1)) {
			return false
		}
	}
	return r.Done()
}

// Tally builds a Summary in bounded memory. When it has too many classes, it replaces them with shorter prefixes.
type Tally struct {
	limit     int
	depth     int // of the prefixes, or more than maxDepth while all classes are subjects
	counts    map[string]uint64
	nameBytes int
}

// NewTally returns a Tally that has at most limit classes.
func NewTally(limit int) *Tally {
	return &Tally{limit: limit, depth: maxDepth + 1, counts: map[string]uint64{}}
}

// Add counts n entries of a subject.
func (t *Tally) Add(subject string, n uint64) {
	t.count(subject, n)
	for len(t.counts) > t.limit || t.nameBytes > t.limit*bytesPerClass {
		t.shorten()
	}
}

// AddSummary counts the entries of a summary, unless that has shorter prefixes than t, or is invalid. It reports whether it has.
func (t *Tally) AddSummary(s Summary) bool {
	everything := NewFilter(nil)
	isDeepEnough := func(name []byte, isPrefix bool, _ uint64) bool {
		return !isPrefix || bytes.Count(name, []byte(".")) >= t.depth
	}
	if !s.classify(everything, isDeepEnough) {
		return false
	}
	return s.classify(everything, func(name []byte, _ bool, n uint64) bool {
		t.Add(string(name), n)
		return true
	})
}

// Summary returns the counts, without a Bloom filter.
func (t *Tally) Summary() Summary { return t.encode(nil) }

func (t *Tally) count(subject string, n uint64) {
	name, _ := t.classOf(subject)
	classes := len(t.counts)
	t.counts[name] += n
	if len(t.counts) > classes {
		t.nameBytes += len(name)
	}
}

func (t *Tally) classOf(subject string) (name string, isPrefix bool) {
	if t.depth > maxDepth {
		return subject, false
	}
	end := 0
	for range t.depth {
		dot := strings.IndexByte(subject[end:], '.')
		if dot < 0 {
			return subject, false
		}
		end += dot + 1
	}
	return subject[:end], true
}

// shorten reduces the depth to the next one that changes a class.
func (t *Tally) shorten() {
	counts := t.counts
	deepest := 0
	for name := range counts {
		deepest = max(deepest, strings.Count(name, "."))
	}
	t.depth = min(t.depth-1, deepest)
	t.counts = map[string]uint64{}
	t.nameBytes = 0
	for name, n := range counts {
		t.count(name, n)
	}
}

func (t *Tally) encode(filter bloom) Summary {
	b := binary.AppendUvarint(nil, uint64(min(t.depth, maxDepth)))
	b = varint.AppendBytes(b, filter)
	previous := ""
	for _, name := range slices.Sorted(maps.Keys(t.counts)) {
		shared := 0
		for shared < min(len(name), len(previous)) && name[shared] == previous[shared] {
			shared++
		}
		_, isPrefix := t.classOf(name)
		b = binary.AppendUvarint(b, uint64(shared))
		b = varint.AppendBytes(b, []byte(name[shared:]))
		b = binary.AppendUvarint(b, t.counts[name]<<1+bit(isPrefix))
		previous = name
	}
	return b
}

func summarize(c *Chunk) Summary {
	t := NewTally(chunkClasses)
	for i := range c.Len() {
		t.Add(c.Subject(i), 1)
	}
	if t.depth > maxDepth {
		return t.encode(nil)
	}
	keys := make([]uint64, 0, 2*c.Len())
	for i := range c.Len() {
		subject := c.Subject(i)
		prefix, isPrefix := t.classOf(subject)
		if !isPrefix {
			continue
		}
		keys = append(keys, subjectKey(subject))
		position := t.depth
		for token := range strings.SplitSeq(subject[len(prefix):], ".") {
			keys = append(keys, tokenKey(position, token))
			position++
		}
	}
	return t.encode(newBloom(keys))
}
