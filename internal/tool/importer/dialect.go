package importer

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

const (
	// otherSeparators are the separators that are detected besides the comma.
	otherSeparators = ";\t|"
	// sampleBytes and sampleRows limit how far a sample reads ahead.
	sampleBytes = 1 << 20
	sampleRows  = 100
)

var quotedText = regexp.MustCompile(`"[^"]*"`)

// dialect describes how a CSV file separates its fields and rows.
type dialect struct {
	separator rune
	// forced makes separator apply even after Excel's declaration, a line such as "sep=;".
	forced bool
	// cr is set if a carriage return alone ends a line. Otherwise it is text.
	cr bool
}

// openCSV detects the dialect of content and reads its header. If separator is 0, it is detected too. The error wraps
// ErrFormat or is an I/O error.
func openCSV(content io.Reader, limit int, separator rune) (*rows, error) {
	s := sample{in: bufio.NewReaderSize(content, sampleBytes), limit: limit}
	d, err := s.detect(separator)
	if err == nil && separator == 0 {
		err = s.checkTitle(d)
	}
	if err != nil {
		return nil, err
	}
	if err := s.checkFirstRows(d); err != nil {
		return nil, err
	}
	return newRows(s.in, limit, d)
}

// sample parses the beginning of a CSV file in several dialects without consuming it. It ignores read errors, because
// the import meets them again.
type sample struct {
	in    *bufio.Reader
	limit int
}

func (s sample) rows(d dialect) (*rows, error) {
	return newRows(bufio.NewReader(&peekReader{in: s.in}), s.limit, d)
}

// detect returns the dialect of the file. If none matches, it returns the one in which the header's error is most useful.
func (s sample) detect(explicit rune) (dialect, error) {
	standard := s.withLineEnding(cmp.Or(explicit, ','))
	r, err := s.rows(standard)
	valid := err == nil
	switch {
	case explicit != 0:
		standard.forced = !valid // the file may declare the wrong separator
		return standard, nil
	case r.declared:
		return standard, nil
	case valid && !strings.ContainsAny(r.headerText, otherSeparators):
		return standard, nil
	case valid:
		// Message IDs do not depend on the separator. If commas yield any row, then a log may have that row already, and
		// another separator would give its ID to a different message.
		if matching, malformed := r.count(sampleBytes, 1); matching > 0 || malformed == 0 {
			return standard, nil
		}
	}
	var matching []dialect
	fallback := standard
	for _, separator := range otherSeparators {
		d := s.withLineEnding(separator)
		r, err := s.rows(d)
		unquoted := quotedText.ReplaceAllString(r.headerText, "")
		switch {
		case !strings.ContainsRune(unquoted, separator):
		case err == nil && mostRowsMatch(r):
			matching = append(matching, d)
		case err != nil && !valid && !strings.Contains(unquoted, ","):
			fallback = d
		}
	}
	switch len(matching) {
	case 0:
		return fallback, nil
	case 1:
		return matching[0], nil
	}
	return dialect{}, fmt.Errorf("%w: both %q and %q could separate its columns; choose one with --separator",
		ErrFormat, matching[0].separator, matching[1].separator)
}

// withLineEnding returns the dialect that has the given separator and the header's line ending.
func (s sample) withLineEnding(separator rune) dialect {
	d := dialect{separator: separator, cr: true}
	r, _ := s.rows(d) // an invalid header has a line ending too
	row := &r.in.row
	for r.headerText != "" && !row.endsWithLF { // CR CR LF is one line ending
		var err error
		if row, err = r.in.read(); err != nil || row.length > 0 {
			return d
		}
	}
	return dialect{separator: separator}
}

// checkFirstRows returns an error if the first rows show that the header is a title, or only a part of a line.
func (s sample) checkFirstRows(d dialect) error {
	r, err := s.rows(d)
	if err != nil {
		return nil // the import reports it
	}
	if len(r.keys) > 1 && !d.cr {
		return nil
	}
	sawLF := false
	for range sampleRows {
		_, err := r.next()
		switch {
		case errors.Is(err, ErrFormat):
			return err
		case err != nil:
			return nil
		case d.cr && sawLF && !r.in.row.blank():
			// Appending a column to the lines of a CRLF file leaves a CR in the middle of each row.
			return fmt.Errorf("%w: %w", ErrFormat, errMixedLineEndings)
		}
		sawLF = sawLF || r.in.row.endsWithLF
	}
	return nil
}

// count reads up to n rows that are not blank, and returns how many of them match the header and how many do not. It
// stops early when enough of them match.
func (r *rows) count(n, enough int) (matching, malformed int) {
	for n > 0 && matching < enough {
		p, err := r.next()
		switch {
		case err != nil:
			return matching, malformed
		case p.object:
			matching++
		case p.fault == nil:
			continue // it is blank
		case p.fault.Cause == NoRow:
			malformed++
		}
		n--
	}
	return matching, malformed
}

// mostRowsMatch reports whether at least half of the first rows have the header's columns.
func mostRowsMatch(r *rows) bool {
	matching, malformed := r.count(sampleRows, sampleRows)
	return matching >= malformed
}

// peekReader reads from in without consuming it. It returns bufio.ErrBufferFull at the end of in's buffer.
type peekReader struct {
	in     *bufio.Reader
	offset int
}

func (r *peekReader) Read(p []byte) (int, error) {
	ahead, err := r.in.Peek(max(r.offset+1, r.in.Buffered()))
	n := copy(p, ahead[r.offset:])
	r.offset += n
	return n, err
}
