package importer

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// checkTitle returns an error if the header in dialect d is a title above a table with another separator.
func (s sample) checkTitle(d dialect) error {
	r, err := s.rows(d)
	if err != nil || r.declared || d.separator != ',' {
		return nil
	}
	oneColumn := len(r.keys) == 1
	if matching, _ := r.count(1, 1); matching == 1 && !oneColumn {
		return nil
	}
	matching, malformed := r.count(sampleRows, sampleRows)
	for _, separator := range otherSeparators {
		widths, hasComma := s.widthsBelowHeader(d, separator)
		switch {
		case len(widths) == 0:
			continue
		case !oneColumn && hasComma && matching > malformed:
			continue // a comma-separated table with a malformed first row, and lists in one of its columns
		case slices.Min(widths) == 1 && !(oneColumn && containsTable(widths)):
			continue
		}
		advice := ','
		if !oneColumn && strings.ContainsRune(r.headerText, separator) {
			advice = separator
		}
		return fmt.Errorf("%w: %s looks like a title, because a table below it is separated by %q; remove the lines above "+
			"the column names, or give --separator %q if it is the header", ErrFormat, excerpt([]byte(r.headerText)), separator, advice)
	}
	return nil
}

// widthsBelowHeader splits the first rows below the header at another separator, and returns the number of fields of
// each. hasComma is set if the first row with several fields contains a comma.
func (s sample) widthsBelowHeader(d dialect, separator rune) (widths []int, hasComma bool) {
	r, _ := s.rows(d) // the caller has checked it
	r.in.separator = separator
	for len(widths) < sampleRows {
		row, err := r.in.read()
		if err != nil {
			break
		}
		if row.blank() || row.length > s.limit {
			continue
		}
		if !slices.ContainsFunc(widths, isWide) {
			hasComma = bytes.ContainsRune(row.text, ',')
		}
		widths = append(widths, len(row.fields))
	}
	return widths, hasComma
}

func isWide(fields int) bool { return fields > 1 }

// containsTable reports whether rows with these numbers of fields contain a table, rather than values that happen to
// contain the separator. Rows above the first wide one may be further lines of the title.
func containsTable(widths []int) bool {
	header := slices.IndexFunc(widths, isWide)
	if header < 0 {
		return false
	}
	table := widths[header:]
	if slices.Min(table) > 1 {
		return len(table) > 1
	}
	// A table can also have captions and a footer. Most of its rows are then as wide as its header, and some are adjacent.
	same, adjacent := 0, false
	for i, width := range table {
		if width == table[0] {
			same++
			adjacent = adjacent || (i > 0 && table[i-1] == width)
		}
	}
	return adjacent && 2*same > len(table)
}
