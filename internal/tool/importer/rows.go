package importer

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// indexColumn names a first column that has no name, as pandas and R write their index.
const indexColumn = "column_1"

const titleAdvice = "if it is a title, remove the lines above the column names"

// rows makes an object of each row of a CSV file, with the header's names as keys and strings as values.
type rows struct {
	in     csvReader
	header []string // as it was read
	keys   []string // as JSON, colon included
	object bytes.Buffer

	headerText string // the header's line, even if it is invalid
	declared   bool   // the file declares its separator
}

// newRows reads the header. The error wraps ErrFormat or is an I/O error. With an error, the result only
// describes what was read.
func newRows(content *bufio.Reader, limit int, d dialect) (*rows, error) {
	r := &rows{in: csvReader{in: content, limit: limit, dialect: d}}
	for {
		header, err := r.in.read()
		if err == io.EOF {
			return r, nil // it is empty
		}
		if err != nil {
			return r, err
		}
		mark, ok := bytes.CutPrefix(header.text, []byte("sep="))
		switch {
		case ok && utf8.RuneCount(mark) == 1: // Excel's separator declaration
			r.declared = true
			if !d.forced {
				r.in.separator, _ = utf8.DecodeRune(mark)
			}
		case !header.blank():
			r.headerText = string(header.text)
			if err := r.setHeader(header); err != nil {
				return r, fmt.Errorf("%w: its header, line %d: %w", ErrFormat, header.line, err)
			}
			return r, nil
		}
	}
}

// setHeader takes the columns' names from the header.
func (r *rows) setHeader(header *csvRow) error {
	text := bytes.TrimSpace(header.text)
	switch {
	case isBinary(text), header.length <= r.in.limit && !utf8.Valid(text):
		return errNotText
	case bytes.HasPrefix(text, []byte("{")), bytes.HasPrefix(text, []byte("[{")),
		bytes.HasPrefix(text, []byte("[")) && (json.Valid(text) || isJSONPrefix(text)):
		return fmt.Errorf("%s is JSON, not CSV; to import JSON objects, leave out --format csv", excerpt(text))
	case header.bareCR:
		return errMixedLineEndings
	case header.length > r.in.limit:
		return errors.New(tooLong(header.line, header.length, r.in.limit).Detail)
	case len(header.fields) == 1 && strings.ContainsAny(header.fields[0], ","+otherSeparators):
		return fmt.Errorf("%s is a single column; %s, or else give the file's separator, e.g. --separator ';'", excerpt(text), titleAdvice)
	case header.err != nil:
		return header.err
	}
	r.header = slices.Clone(trimEmptyFields(0, header.fields))
	seen := map[string]int{}
	for i, name := range r.header {
		// Empty cells on both sides of a text are a spreadsheet's title, not an index column.
		if name = strings.TrimSpace(name); name == "" && i == 0 && len(r.header) == len(header.fields) {
			name = indexColumn
		}
		if name == "" {
			return fmt.Errorf("column %d has no name; name it, or remove the rows above the header", i+1)
		}
		if seen[name] > 0 {
			return fmt.Errorf("column %d has the name of column %d, %q; rename one", i+1, seen[name], name)
		}
		seen[name] = i + 1
		r.keys = append(r.keys, asJSON(name)+":")
	}
	return nil
}

func (r *rows) next() (piece, error) {
	row, err := r.in.read()
	p := piece{line: row.line}
	switch {
	case err != nil:
		return p, err
	case row.length > r.in.limit:
		p.fault = tooLong(p.line, row.length, r.in.limit)
		return p, nil
	case !utf8.Valid(row.text):
		p.fault = &Fault{p.line, NotUTF8, excerpt(row.text)}
		return p, nil
	case row.blank():
		return p, nil
	}
	fields := trimEmptyFields(len(r.keys), row.fields)
	switch err = row.err; {
	case err != nil:
	case len(r.keys) == 1 && len(fields) > 1:
		return p, fmt.Errorf("%w: line %d has %d fields, but the header %s has one; %s, or else put line %d in quotes",
			ErrFormat, p.line, len(fields), excerpt([]byte(r.header[0])), titleAdvice, p.line)
	case len(fields) != len(r.keys):
		err = fmt.Errorf("%d fields, the header has %d", len(fields), len(r.keys))
	case len(fields) > 1 && slices.Equal(fields, r.header):
		err = errors.New("it repeats the header")
	}
	if err != nil {
		p.fault = &Fault{Line: p.line, Cause: NoRow, Detail: err.Error()}
		if r.in.line > p.line {
			p.fault.Detail = fmt.Sprintf("up to line %d: %s", r.in.line, err)
		}
		return p, nil
	}
	r.object.Reset()
	for i, field := range fields {
		r.object.WriteByte("{,"[min(i, 1)])
		r.object.WriteString(r.keys[i])
		r.object.WriteString(asJSON(field))
	}
	r.object.WriteByte('}')
	if p.text, p.object = r.object.Bytes(), true; len(p.text) > r.in.limit {
		p.fault = tooLong(p.line, len(p.text), r.in.limit)
	}
	return p, nil
}

// trimEmptyFields removes trailing empty fields beyond minFields, because many programs end rows with a separator.
func trimEmptyFields(minFields int, fields []string) []string {
	for len(fields) > minFields && fields[len(fields)-1] == "" {
		fields = fields[:len(fields)-1]
	}
	return fields
}

func asJSON(text string) string {
	var b strings.Builder
	out := json.NewEncoder(&b)
	out.SetEscapeHTML(false)
	_ = out.Encode(text) // encoding a string cannot fail
	return strings.TrimSuffix(b.String(), "\n")
}
