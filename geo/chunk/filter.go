package chunk

import (
	"slices"
	"strings"

	"geomq/geo"
)

// Filter is a set of topics, prepared for querying summaries and indexes.
type Filter struct {
	topics   geo.Topics
	patterns []pattern
}

type pattern struct {
	tokens []string // those before ">"
	open   bool     // the topic has ">"
	// keys has the Bloom key of each literal token, and that of the subject if all tokens are literal.
	keys []patternKey
	// signature has the bits in mask of every subject that matches.
	signature, mask uint64
}

type patternKey struct {
	position int
	key      uint64
}

// match is how many entries of a class a filter matches.
type match int

const (
	none match = iota
	some       // any number
	all
)

// NewFilter returns the Filter of some topics. Without topics, it matches every subject.
func NewFilter(topics geo.Topics) *Filter {
	if len(topics) == 0 {
		topics = geo.Topics{">"}
	}
	f := &Filter{topics: topics}
	for _, topic := range topics {
		p := pattern{tokens: strings.Split(string(topic), ".")}
		if i := slices.Index(p.tokens, ">"); i >= 0 {
			p.tokens = p.tokens[:i]
			p.open = true
		}
		for position, token := range p.tokens {
			if token != "*" {
				p.keys = append(p.keys, patternKey{position, tokenKey(position, token)})
				value, mask := signatureByte(position, token)
				p.signature |= value
				p.mask |= mask
			}
		}
		if p.isLiteral() {
			p.keys = append(p.keys, patternKey{len(p.tokens), subjectKey(string(topic))})
		}
		f.patterns = append(f.patterns, p)
	}
	return f
}

// Matches reports whether f matches a subject.
func (f *Filter) Matches(subject string) bool {
	for i := range f.patterns {
		topic := f.topics[i]
		if string(topic) == subject || (!f.patterns[i].isLiteral() && topic.Matches(subject)) {
			return true
		}
	}
	return false
}

// mayMatch reports whether f may match a subject with that signature.
func (f *Filter) mayMatch(signature uint64) bool {
	for i := range f.patterns {
		if p := &f.patterns[i]; signature&p.mask == p.signature {
			return true
		}
	}
	return false
}

// MatchesAll reports whether f matches every subject.
func (f *Filter) MatchesAll() bool { return slices.Contains(f.topics, ">") }

// IsLiteral reports whether f has no wildcards.
func (f *Filter) IsLiteral() bool {
	return !slices.ContainsFunc(f.patterns, func(p pattern) bool { return !p.isLiteral() })
}

func (p *pattern) isLiteral() bool { return !p.open && len(p.keys) >= len(p.tokens) }

// matchPrefix returns how many subjects with a prefix of depth tokens f matches, if they all were added to a Bloom filter.
func (f *Filter) matchPrefix(prefix string, depth int, filter bloom) match {
	best := none
	for i := range f.patterns {
		p := &f.patterns[i]
		m := p.matchPrefix(prefix)
		if m == some && p.isAbsent(depth, filter) {
			continue
		}
		best = max(best, m)
	}
	return best
}

func (p *pattern) matchPrefix(prefix string) match {
	for _, wanted := range p.tokens {
		token, rest, found := strings.Cut(prefix, ".")
		if !found {
			return some
		}
		if wanted != "*" && wanted != token {
			return none
		}
		prefix = rest
	}
	if p.open {
		return all
	}
	return none // each subject has at least one more token
}

func (p *pattern) isAbsent(depth int, filter bloom) bool {
	return slices.ContainsFunc(p.keys, func(k patternKey) bool { return k.position >= depth && filter.excludes(k.key) })
}
