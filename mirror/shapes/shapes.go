// Package shapes takes out of texts what JSON repeats, before they are compressed.
//
// Most bodies are JSON, and most of that is the same in each: names, quotes, true, false and null. That
// is a text's shape. A Splitter writes each shape once, and of each text only the values. So a
// compressor has a third of the bytes to look at, and leaves fewer.
//
//	s.Begin(numbers)
//	s.Add(text, len(subject)) // for each entry
//	front, back := s.End()
//	whole, err := shapes.Join(nil, append(front, back...), length)
//
// # Guarantees
//
// Nothing is parsed or checked: whatever the texts are, Join gives the same bytes again. Texts that are
// no JSON stay as they are.
//
// # Format
//
// The length of a plan, the plan, and texts. The plan is steps, which take from the front of the texts.
// Numbers are uvarints, a mark is the byte 0.
//
//	0, n           n bytes of the texts as they are
//	1, n, n bytes  a new shape: its bytes, but for each mark the texts up to their next mark
//	2 + i          the same with shape i, counted from 0
//
// # Concurrency and failure
//
// A Splitter is used by one goroutine at a time. Join refuses what is damaged, and never writes more than
// it was told to expect.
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

// mark stands in a shape for a value, and in the texts behind one. JSON has no such byte.
const mark = 0

// maxShapes is how many shapes a plan has at most.
const maxShapes = 4096

// Splitter splits texts into shapes and values. The zero Splitter is ready for Begin.
type Splitter struct {
	first, plan, texts []byte
	plain              int // bytes that no step takes yet
	known              map[string]int
	shape, front       []byte // scratch
}

// Begin forgets all texts and shapes. first stands in front of the texts as it is; it is kept until End.
func (s *Splitter) Begin(first []byte) {
	if s.known == nil {
		s.known = map[string]int{}
	}
	clear(s.known)
	s.first, s.plan, s.texts, s.plain = first, s.plan[:0], s.texts[:0], len(first)
}

// Add takes the next text, whose first lead bytes count as a value.
func (s *Splitter) Add(text []byte, lead int) {
	start, end := nextValue(text, lead)
	if start < 0 || len(s.known) == maxShapes || bytes.IndexByte(text, mark) >= 0 {
		s.texts, s.plain = append(s.texts, text...), s.plain+len(text)
		return
	}
	s.takePlain()
	shape, texts, done := append(s.shape[:0], mark), append(append(s.texts, text[:lead]...), mark), lead
	for ; start >= 0; start, end = nextValue(text, done) {
		shape = append(append(shape, text[done:start]...), mark)
		texts, done = append(append(texts, text[start:end]...), mark), end
	}
	s.shape, s.texts = append(shape, text[done:]...), texts
	if i, known := s.known[string(s.shape)]; known {
		s.plan = binary.AppendUvarint(s.plan, uint64(stepShape+i))
		return
	}
	s.known[string(s.shape)] = len(s.known)
	s.plan = append(binary.AppendUvarint(append(s.plan, stepNewShape), uint64(len(s.shape))), s.shape...)
}

// End returns the result in two parts that follow each other, and that compress better apart: the plan
// with what Begin got, and the texts. They are valid until the next Begin.
func (s *Splitter) End() (front, back []byte) {
	s.takePlain()
	s.front = binary.AppendUvarint(s.front[:0], uint64(len(s.plan)))
	s.front = append(append(s.front, s.plan...), s.first...)
	return s.front, s.texts
}

// Longest is how long the result for so many bytes gets at most.
func Longest(length int) int { return 3*length + 16 }

func (s *Splitter) takePlain() {
	if s.plain > 0 {
		s.plan, s.plain = binary.AppendUvarint(append(s.plan, stepText), uint64(s.plain)), 0
	}
}

// nextValue finds what looks like the next string or number behind a name; start is -1 without one.
func nextValue(text []byte, from int) (start, end int) {
	for start = from; ; {
		colon := bytes.IndexByte(text[start:], ':')
		if colon < 0 {
			return -1, 0
		}
		if start += colon + 1; colon < 2 || text[start-2] != '"' {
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

func numeric(c byte) bool { return c >= '0' && c <= '9' || c == '-' || c == '.' }

func endOfString(text []byte, end int) int {
	for ; ; end++ {
		quote := bytes.IndexByte(text[end:], '"')
		if quote < 0 {
			return len(text)
		}
		if end += quote; text[end-1] != '\\' {
			return end
		}
	}
}
