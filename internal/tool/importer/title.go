package importer

import (
	"fmt"
	"regexp"
	"slices"
)

var numericField = regexp.MustCompile(`^\s*[-+]?\d`)

// checkTitle returns an error if the header in dialect d is a title above a table with another separator.
func (s sample) checkTitle(d dialect) error {
	r, err := s.rows(d)
	if err != nil || r.declared || d.separator != ',' {
		return nil
	}
	first, err := r.next()
	for err == nil && r.in.row.blank() {
		first, err = r.next()
	}
	if first.object && len(r.keys) > 1 {
		return nil
	}
	// If the file is also a valid table of one column, then only names above numbers show that it has a title.
	validColumn := len(r.keys) == 1 && s.checkFirstRows(d) == nil
	for _, separator := range otherSeparators {
		isTable, namesAboveNumbers := s.tableBelowHeader(d, separator)
		if isTable && (namesAboveNumbers || !validColumn) {
			return fmt.Errorf("%w: %s looks like a title, because a table below it is separated by %q; remove that line, "+
				"or give --separator , if it is the header", ErrFormat, excerpt([]byte(r.headerText)), separator)
		}
	}
	return nil
}

// tableBelowHeader reports whether the first lines after the header form a table with a header of its own, and whether
// one of its columns has a name above numbers only.
func (s sample) tableBelowHeader(d dialect, separator rune) (isTable, namesAboveNumbers bool) {
	title, _ := s.rows(d) // the caller has checked it
	r, err := newRows(title.in.in, s.limit, dialect{separator: separator, cr: d.cr})
	if err != nil || len(r.keys) < 2 || slices.ContainsFunc(r.header, numericField.MatchString) {
		return false, false
	}
	hasText := make([]bool, len(r.keys))
	for range sampleRows {
		p, err := r.next()
		if err != nil {
			break
		}
		if p.fault != nil {
			return false, false
		}
		if !p.object {
			continue
		}
		isTable = true
		for i, field := range r.in.row.fields[:len(r.keys)] {
			hasText[i] = hasText[i] || !numericField.MatchString(field)
		}
	}
	return isTable, slices.Contains(hasText, false)
}
