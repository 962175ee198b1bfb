package importer

import (
	"bytes"
	"errors"
	"io"
	"strings"
)

// documents splits JSON that is not one object per line: arrays of objects, indented objects and concatenated objects.
// Invalid JSON affects only one object, provided that its brackets balance.
type documents struct {
	*jsonText
	array     bool
	wantComma bool // in an array: a comma or ']' must come next
	// oneArray makes next return errArrayEnd after the closing bracket of the first array.
	oneArray bool
}

var errArrayEnd = errors.New("end of the array")

func (d *documents) next() (piece, error) {
	first, err := d.begin()
	if err == errArrayEnd {
		return piece{}, err
	}
	p := d.newPiece()
	if err != nil {
		return p, err
	}
	if first == '{' {
		if object, err := d.peekValue(0); err == nil {
			d.consume(object)
			d.setObject(&p, object)
			return p, nil
		}
	}
	err = d.skipValue(&p)
	return p, err
}

// begin consumes the punctuation before the next value, and returns the value's first byte.
func (d *documents) begin() (byte, error) {
	for {
		d.skipMark()
		ahead, err := d.in.Peek(1)
		if err == io.EOF && d.array {
			return 0, broken("the file ends within its array")
		}
		if err != nil {
			return 0, err
		}
		switch c := ahead[0]; {
		case strings.IndexByte(jsonSpace, c) >= 0:
		case d.array && c == ']':
			d.array, d.wantComma = false, false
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
		d.consume(ahead)
		if d.oneArray && !d.array {
			return 0, errArrayEnd
		}
	}
}

// skipValue consumes a value that is malformed, too long or no object, and keeps its beginning in p. A json.Decoder
// cannot continue after an error, so skipValue finds the end by counting brackets.
func (d *documents) skipValue(p *piece) error {
	startLine := d.line
	var state nesting
	for length := 1; ; length++ {
		ahead, err := d.in.Peek(1)
		if err == io.EOF {
			return broken("the file ends inside the value that starts at line %d", startLine)
		}
		if err != nil {
			return err
		}
		c := ahead[0]
		d.consume(ahead)
		if length <= d.limit {
			p.text = append(p.text, c)
		}
		if state.step(c) || !d.endsValue(c) {
			continue
		}
		if length > d.limit {
			p.fault = tooLong(p.line, length, d.limit)
		}
		return nil
	}
}

// endsValue reports whether c, which has just been consumed and is not nested, is the last byte of a value.
func (d *documents) endsValue(c byte) bool {
	if c == '}' || c == ']' || c == '"' {
		return true
	}
	next, _ := d.in.Peek(1)
	return len(next) == 0 || bytes.ContainsAny(next, ",]}"+jsonSpace)
}

// nesting follows the strings and brackets of JSON text, without validating it.
type nesting struct {
	depth           int
	quoted, escaped bool
}

// step advances over c, and reports whether a string or a bracket is open after it.
func (n *nesting) step(c byte) bool {
	switch {
	case n.escaped:
		n.escaped = false
	case n.quoted:
		n.quoted, n.escaped = c != '"', c == '\\'
	case c == '"':
		n.quoted = true
	case c == '{', c == '[':
		n.depth++
	case c == '}', c == ']':
		n.depth--
	}
	return n.quoted || n.depth > 0
}
