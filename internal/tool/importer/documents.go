package importer

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
)

// documents splits JSON that is not one object per line: arrays of objects, indented objects and concatenated objects.
// Multi-line objects are compacted. Invalid JSON affects only one object, provided that its brackets balance.
type documents struct {
	in        *bufio.Reader
	limit     int
	line      int // the current line
	lastLine  int // the line of the last piece
	array     bool
	wantComma bool // in an array: a comma or ']' must come next
	text      []byte
	// oneArray makes next return errArrayEnd after the closing bracket of the first array.
	oneArray bool
}

var errArrayEnd = errors.New("end of the array")

// indentedLimit is how many bytes an object may have before its indentation is removed.
func indentedLimit(limit int) int64 { return 4 * int64(limit) }

// hasDocuments reports whether content starts with an array of objects or a multi-line object. It reads ahead as far as
// necessary.
func hasDocuments(content *bufio.Reader) bool {
	for {
		seen, _ := content.Peek(max(content.Buffered(), 1))
		if ok, certain := isDocument(bytes.TrimLeft(skipMark(seen), jsonSpace)); certain {
			return ok
		}
		if _, err := content.Peek(len(seen) + 1); err != nil { // end of input, or the buffer is full
			seen = bytes.TrimSpace(skipMark(seen))
			if bytes.IndexByte(seen, '\n') >= 0 {
				return true
			}
			return bytes.HasPrefix(seen, []byte{'{'}) && hasSecondObject(seen)
		}
	}
}

// isDocument classifies a text by its beginning. NDJSON with a truncated first line is not a document, because the
// following lines make it invalid JSON.
func isDocument(text []byte) (ok, certain bool) {
	if len(text) == 0 || bytes.HasPrefix(byteOrderMark, text) {
		return false, false
	}
	if text[0] == '[' {
		inner := bytes.TrimLeft(text[1:], jsonSpace)
		return len(inner) > 0 && (inner[0] == '{' || inner[0] == ']'), len(inner) > 0
	}
	line, _, several := bytes.Cut(text, []byte{'\n'})
	switch {
	case text[0] != '{', several && json.Valid(line):
		return false, true
	case !several:
		return false, false
	case len(bytes.TrimSpace(line)) == 1:
		return true, true
	}
	var first json.RawMessage
	err := json.NewDecoder(bytes.NewReader(text)).Decode(&first)
	return err == nil, !errors.Is(err, io.ErrUnexpectedEOF)
}

func (d *documents) ready() bool {
	waiting, _ := d.in.Peek(d.in.Buffered())
	return bytes.IndexByte(waiting, '}') >= 0
}

func (d *documents) next() (piece, error) {
	first, err := d.begin()
	d.lastLine = max(d.lastLine+1, d.line)
	p := piece{line: d.lastLine}
	if err != nil {
		return p, err
	}
	startLine := d.line
	length, err := d.value(first)
	if err == io.EOF {
		err = broken("the file ends inside the value that starts at line %d", startLine)
	}
	if err != nil {
		return p, err
	}
	p.text = d.text
	if length == len(d.text) && bytes.ContainsAny(d.text, "\r\n") && json.Valid(d.text) {
		var compact bytes.Buffer
		_ = json.Compact(&compact, d.text) // it is valid
		p.text = compact.Bytes()
		length = len(p.text)
	}
	if length > d.limit {
		p.fault = tooLong(p.line, length, d.limit)
	}
	return p, nil
}

// begin skips separators and returns the first byte of the next value.
func (d *documents) begin() (byte, error) {
	for {
		c, err := d.read()
		switch {
		case err == io.EOF && d.array:
			return 0, broken("the file ends within its array")
		case err != nil:
			return 0, err
		case bytes.IndexByte([]byte(jsonSpace), c) >= 0:
		case d.array && c == ']':
			d.array, d.wantComma = false, false
			if d.oneArray {
				return 0, errArrayEnd
			}
		case c == byteOrderMark[0] && d.skip(byteOrderMark[1:]): // each of several concatenated files can have one
		case d.wantComma && c == ',':
			d.wantComma = false
		case d.wantComma:
			return 0, broken("found %q instead of a comma or the end of the array", c)
		case !d.array && c == ':': // its value must not be imported as an object
			return 0, broken("a field at line %d is outside any object: check the brackets before it", d.line)
		case !d.array && c == '[':
			d.array = true
		default:
			d.wantComma = d.array
			return c, nil
		}
	}
}

// skip consumes text if that comes next, and reports whether it did.
func (d *documents) skip(text []byte) bool {
	ahead, _ := d.in.Peek(len(text))
	if !bytes.Equal(ahead, text) {
		return false
	}
	d.in.Discard(len(text))
	return true
}

func (d *documents) read() (byte, error) {
	c, err := d.in.ReadByte()
	if c == '\n' {
		d.line++
	}
	return c, err
}

// value reads the value that starts with c, and returns its length. It buffers several times the limit, because
// indentation may be removed later.
func (d *documents) value(c byte) (length int, err error) {
	d.text = d.text[:0]
	depth := 0
	quoted, escaped := false, false
	for {
		length++
		if int64(len(d.text)) <= indentedLimit(d.limit) {
			d.text = append(d.text, c)
		}
		switch {
		case escaped:
			escaped = false
		case quoted:
			quoted, escaped = c != '"', c == '\\'
		case c == '"':
			quoted = true
		case c == '{', c == '[':
			depth++
		case c == '}', c == ']':
			depth--
		}
		if depth <= 0 && !quoted && d.ends(c) {
			return length, nil
		}
		if c, err = d.read(); err != nil {
			return length, err
		}
	}
}

// ends reports whether c ends a value at nesting depth zero.
func (d *documents) ends(c byte) bool {
	if c == '}' || c == ']' || c == '"' {
		return true
	}
	next, _ := d.in.Peek(1)
	return len(next) == 0 || bytes.IndexByte([]byte(",]}"+jsonSpace), next[0]) >= 0
}
