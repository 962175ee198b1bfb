package importer

import (
	"bufio"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// csvReader splits CSV into rows and fields. Unlike encoding/csv, it keeps CRLF within quotes, bounds the memory for
// a row, and accepts a quote in an unquoted field without also accepting text after a closing quote.
type csvReader struct {
	dialect
	in    *bufio.Reader
	limit int
	line  int // the last one that was read

	row   csvRow
	state csvState
	field []byte
}

type csvState int

const (
	fieldStart csvState = iota // the field has only spaces so far
	unquoted
	quoted
	afterQuote  // the last character closed the quotes, unless another quote follows
	afterQuotes // spaces have followed the closing quote
)

// csvRow is valid until the next read. If length exceeds the limit, text and fields are incomplete.
type csvRow struct {
	line       int // starting line number
	length     int
	text       []byte // without the line end
	fields     []string
	bareCR     bool // a carriage return outside quotes is not part of the line end
	endsWithLF bool
	err        error // why the fields are ambiguous
}

// blank reports whether the row is empty or has only separators, as spreadsheets write empty rows.
func (r *csvRow) blank() bool {
	return r.length == len(r.text) && (len(bytes.TrimSpace(r.text)) == 0 || strings.Join(r.fields, "") == "")
}

// read returns the next row. With an error, io.EOF at the end, only the row's line is set.
func (r *csvReader) read() (*csvRow, error) {
	r.line++
	r.row = csvRow{line: r.line, text: r.row.text[:0], fields: r.row.fields[:0]}
	r.state, r.field = fieldStart, r.field[:0]
	for returns := 0; ; { // carriage returns that may belong to the line end
		c, size, err := r.in.ReadRune()
		lineEnd := r.endsLine(c)
		switch {
		case err == io.EOF && r.state == quoted:
			return &r.row, broken("a quote that opens at line %d is not closed", r.row.line)
		case err == io.EOF && r.row.length > 0, lineEnd && r.state != quoted:
			r.row.endsWithLF = c == '\n'
			r.endField()
			return &r.row, nil
		case err != nil:
			return &r.row, err
		case lineEnd && r.row.length > r.limit:
			return &r.row, broken("a quote that opens at line %d is not closed within %d bytes", r.row.line, r.limit)
		case c == '\r' && r.state != quoted:
			returns++
			continue
		case c == '\ufeff' && r.row.length == 0: // each of several concatenated files can have a byte-order mark
			continue
		case lineEnd:
			r.line++
		}
		for ; returns > 0; returns-- {
			r.row.bareCR = true
			r.add('\r', []byte{'\r'})
		}
		var raw [utf8.UTFMax]byte
		if utf8.EncodeRune(raw[:], c) != size { // keep the invalid byte
			_ = r.in.UnreadRune() // cannot fail after ReadRune
			raw[0], _ = r.in.ReadByte()
		}
		r.add(c, raw[:size])
	}
}

// endsLine reports whether c, which has just been read, is the last character of a line.
func (r *csvReader) endsLine(c rune) bool {
	if c == '\r' && r.cr {
		next, _ := r.in.Peek(1)
		return string(next) != "\n"
	}
	return c == '\n'
}

// add advances the state by one character, whose encoding is raw.
func (r *csvReader) add(c rune, raw []byte) {
	r.row.length += len(raw)
	if r.row.length <= r.limit {
		r.row.text = append(r.row.text, raw...)
	}
	switch {
	case r.state == quoted && c == '"':
		r.state = afterQuote
		return
	case r.state == quoted:
	case c == r.separator:
		r.endField()
		return
	case r.state == fieldStart && c == '"':
		r.state, r.field = quoted, r.field[:0]
		return
	case r.state == afterQuote && c == '"':
		r.state = quoted
	case r.state >= afterQuote && c == ' ':
		r.state = afterQuotes
		return
	case r.state >= afterQuote:
		r.row.err = cmp.Or(r.row.err, fmt.Errorf(`field %d has text after its closing quote; write a quote within quotes as ""`, len(r.row.fields)+1))
		r.state = unquoted
	case c != ' ':
		r.state = unquoted
	}
	if r.row.length <= r.limit {
		r.field = append(r.field, raw...)
	}
}

func (r *csvReader) endField() {
	if r.row.length <= r.limit {
		r.row.fields = append(r.row.fields, string(r.field))
	}
	r.state, r.field = fieldStart, r.field[:0]
}
