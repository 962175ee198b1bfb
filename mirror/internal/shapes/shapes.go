package shapes

import (
	"bytes"
	"encoding/binary"
)

const (
	stepText = iota
	stepNewShape
	stepShape
)

// separator is the placeholder for a value in a shape, and terminates a value in the texts. JSON never contains it.
const separator = 0

// maxShapes limits the shapes in a plan.
const maxShapes = 4096

// Splitter splits texts into shapes and values. The zero Splitter is ready for Begin.
type Splitter struct {
	first, plan, texts []byte
	plain              int // bytes that no step covers yet
	known              map[string]int
	shape, front       []byte // scratch
}

// Begin resets the Splitter. first is placed unchanged before the texts, and is retained until End.
func (s *Splitter) Begin(first []byte) {
	if s.known == nil {
		s.known = map[string]int{}
	}
	clear(s.known)
	s.first = first
	s.plan = s.plan[:0]
	s.texts = s.texts[:0]
	s.plain = len(first)
}

// Add appends a text, whose first lead bytes are treated as a value.
func (s *Splitter) Add(text []byte, lead int) {
	start, end := nextValue(text, lead)
	if start < 0 || len(s.known) == maxShapes || bytes.IndexByte(text, separator) >= 0 {
		s.texts, s.plain = append(s.texts, text...), s.plain+len(text)
		return
	}
	s.takePlain()
	shape := append(s.shape[:0], separator)
	texts := append(append(s.texts, text[:lead]...), separator)
	done := lead
	for ; start >= 0; start, end = nextValue(text, done) {
		shape = append(append(shape, text[done:start]...), separator)
		texts, done = append(append(texts, text[start:end]...), separator), end
	}
	s.shape, s.texts = append(shape, text[done:]...), texts
	if i, known := s.known[string(s.shape)]; known {
		s.plan = binary.AppendUvarint(s.plan, uint64(stepShape+i))
		return
	}
	s.known[string(s.shape)] = len(s.known)
	s.plan = append(binary.AppendUvarint(append(s.plan, stepNewShape), uint64(len(s.shape))), s.shape...)
}

// End returns the result in two consecutive parts that compress better separately: the plan with the argument of Begin,
// and the texts. They are valid until the next Begin.
func (s *Splitter) End() (front, back []byte) {
	s.takePlain()
	s.front = binary.AppendUvarint(s.front[:0], uint64(len(s.plan)))
	s.front = append(append(s.front, s.plan...), s.first...)
	return s.front, s.texts
}

// MaxLen returns the maximum size of the result for an input of the given length.
func MaxLen(length int) int { return 3*length + 16 }

func (s *Splitter) takePlain() {
	if s.plain > 0 {
		s.plan, s.plain = binary.AppendUvarint(append(s.plan, stepText), uint64(s.plain)), 0
	}
}

// nextValue heuristically finds the next string or number after a field name. start is -1 if there is none.
func nextValue(text []byte, from int) (start, end int) {
	for start = from; ; {
		colon := bytes.IndexByte(text[start:], ':')
		if colon < 0 {
			return -1, 0
		}
		start += colon + 1
		if colon < 2 || text[start-2] != '"' {
			continue
		}
		if start < len(text) && text[start] == ' ' {
			start++
		}
		switch {
		case start == len(text):
		case text[start] == '"':
			return start + 1, endOfString(text, start+1)
		case numeric(text[start]):
			for end = start + 1; end < len(text) && numeric(text[end]); {
				end++
			}
			return start, end
		}
	}
}

func numeric(c byte) bool { return (c >= '0' && c <= '9') || c == '-' || c == '.' }

func endOfString(text []byte, end int) int {
	for ; ; end++ {
		quote := bytes.IndexByte(text[end:], '"')
		if quote < 0 {
			return len(text)
		}
		end += quote
		if text[end-1] != '\\' {
			return end
		}
	}
}
