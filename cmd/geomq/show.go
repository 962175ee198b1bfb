package main

import (
	"bytes"
	"fmt"
	"strings"

	"geomq/cmd/geomq/internal/term"
)

// detailView formats a detail view: titled sections of name-value pairs.
type detailView struct {
	out   term.Output
	lines []string
	pairs [][2]string
}

func newDetailView(out term.Output) *detailView { return &detailView{out: out} }

// title starts a section.
func (s *detailView) title(style term.Style, format string, args ...any) {
	s.flush()
	if len(s.lines) > 0 {
		s.lines = append(s.lines, "")
	}
	s.lines = append(s.lines, s.out.Paint(style, term.Clean(fmt.Sprintf(format, args...))))
}

// pair adds a name and its value, unless the value is empty.
func (s *detailView) pair(name, format string, args ...any) {
	if value := term.Clean(fmt.Sprintf(format, args...)); value != "" {
		s.pairs = append(s.pairs, [2]string{name, value})
	}
}

// headers adds a pair for each field of a NATS header block.
func (s *detailView) headers(block []byte) {
	_, fields, _ := bytes.Cut(block, []byte("\r\n"))
	for field := range bytes.Lines(fields) {
		s.pair("header", "%s", bytesText(bytes.TrimSpace(field)))
	}
}

// table adds preformatted lines.
func (s *detailView) table(lines []string) {
	s.flush()
	for _, line := range lines {
		s.lines = append(s.lines, "  "+line)
	}
}

func (s *detailView) flush() {
	width := 0
	for _, p := range s.pairs {
		width = max(width, term.Length(p[0]))
	}
	for _, p := range s.pairs {
		s.lines = append(s.lines, "  "+s.out.Paint(term.Faint, p[0])+strings.Repeat(" ", width-term.Length(p[0]))+"  "+p[1])
	}
	s.pairs = nil
}

// end returns the whole sheet.
func (s *detailView) end() []string {
	s.flush()
	return s.lines
}
