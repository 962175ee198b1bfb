package main

import (
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
	"geomq/internal/tool/copies"
)

const (
	// maxExcerpt is the maximum number of characters shown of a header or body.
	maxExcerpt = 48
	// excerptLead is the number of common bytes shown before the first difference.
	excerptLead = 12
)

// sideBySide has a row for each part of an entry and a column for each side.
func sideBySide(sides []copies.Side) *term.Table {
	columns := []term.Column{{Title: ""}}
	for _, s := range sides {
		title := joined(s.Regions)
		if s.Origin {
			title += " (origin)"
		}
		columns = append(columns, term.Column{Title: title})
	}
	t := term.NewTable(columns...)
	for _, part := range entryParts {
		row := []term.Cell{{Text: part.name, Style: term.Faint}}
		values := part.values(sides)
		for _, value := range values {
			row = append(row, term.Cell{Text: value, Style: differs(values)})
		}
		t.Row(row...)
	}
	return t
}

// differs highlights a row whose values differ.
func differs(values []string) term.Style {
	for _, v := range values {
		if v != values[0] {
			return term.Bad
		}
	}
	return term.Plain
}

// entryPart is one row of the comparison: a field of an entry, as text or bytes.
type entryPart struct {
	name  string
	text  func(*api.EntryView) string
	bytes func(*api.EntryView) []byte
}

var entryParts = []entryPart{
	{name: "subject", text: func(e *api.EntryView) string { return e.Subject }},
	{name: "time", text: func(e *api.EntryView) string { return e.Time.UTC().Format(time.RFC3339Nano) }},
	{name: "header", bytes: func(e *api.EntryView) []byte { return e.Header }},
	{name: "body", bytes: func(e *api.EntryView) []byte { return e.Body }},
	{name: "body size", text: func(e *api.EntryView) string { return term.Count(uint64(len(e.Body))) }},
	{name: "digest", text: func(e *api.EntryView) string { return e.Digest }},
}

// values returns the field of each side. A side without an entry shows the reason in the first row.
func (p entryPart) values(sides []copies.Side) []string {
	from := p.shared(sides)
	values := make([]string, len(sides))
	for i, s := range sides {
		switch {
		case s.Entry == nil && p.name == entryParts[0].name:
			values[i] = s.Problem
		case s.Entry == nil:
			values[i] = term.None
		case p.bytes != nil:
			values[i] = excerpt(p.bytes(s.Entry), from)
		default:
			values[i] = p.text(s.Entry)
		}
	}
	return values
}

// shared returns the length of the common prefix of all sides, so that an excerpt can start near the first difference.
func (p entryPart) shared(sides []copies.Side) int {
	var first []byte
	shared := -1
	for _, s := range sides {
		if p.bytes == nil || s.Entry == nil {
			continue
		}
		data := p.bytes(s.Entry)
		if shared < 0 {
			first, shared = data, len(data)
			continue
		}
		shared = min(shared, len(data))
		for i := range shared {
			if data[i] != first[i] {
				shared = i
				break
			}
		}
	}
	return max(shared, 0)
}

// excerpt returns the part of data around index at, or its beginning if that includes at.
func excerpt(data []byte, at int) string {
	if data == nil {
		return term.None
	}
	before := ""
	if len(data) > maxExcerpt && at > excerptLead && at < len(data) {
		start := at - excerptLead
		for start > 0 && !utf8.RuneStart(data[start]) {
			start--
		}
		before, data = "…", data[start:]
	}
	if !utf8.Valid(data) {
		return before + "not text: " + strconv.Quote(string(data[:min(len(data), excerptLead)]))
	}
	text := before + strings.ReplaceAll(strings.TrimRight(string(data), "\r\n"), "\r\n", " | ")
	if utf8.RuneCountInString(text) > maxExcerpt {
		text = string([]rune(text)[:maxExcerpt]) + "…"
	}
	return text
}
