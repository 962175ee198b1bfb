package importer

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// arrayOpening matches the first line of a multi-line array, without surrounding space.
var arrayOpening = regexp.MustCompile(`^\[\s*(\{(.*[,{\[])?)?$`)

// objectLines splits NDJSON, and any multi-line objects and arrays between its lines. A malformed line costs only
// itself. The objects that are nested in a malformed multi-line value are reported, and never imported.
type objectLines struct {
	*jsonText
	// midLine is set after a multi-line value, whose last line has not been read to its end.
	midLine bool
	array   *documents // the multi-line array that is being read, or nil
	// unclosed has the offsets, in ascending order, of the brackets that were open where the last lookahead failed.
	unclosed []int64
	// arrayFailure is the offset at which the last search for the end of an array failed.
	arrayFailure int64

	// open is set within a malformed value, and indent is the indentation of the line that opened it. inValue is set if
	// the last line ended where a nested value may follow, whatever its indentation.
	open, inValue bool
	indent        int
}

func (l *objectLines) next() (piece, error) {
	for {
		if l.array != nil {
			if p, err := l.array.next(); err != errArrayEnd {
				return p, err
			}
			l.array = nil
			l.midLine = true
			l.open = false
		}
		l.skipMark()
		line, err := l.peekLine(0)
		if err != nil && err != bufio.ErrBufferFull && (err != io.EOF || len(line) == 0) {
			return l.newPiece(), err
		}
		text := trimLineEnding(line)
		trimmed := bytes.Trim(text, jsonSpace)
		indent := len(text) - len(skipSpace(text))
		midLine := l.midLine
		l.midLine = false
		inside := l.open && (midLine || indent > l.indent)
		suspect := inside || l.inValue
		switch {
		case len(text) > l.limit:
			return l.skipLongLine(text)
		case len(trimmed) == 0 && midLine:
			l.consume(line)
			continue
		case len(trimmed) == 0, !suspect && isObject(text):
			p := l.newPiece()
			p.text, p.object = text, len(trimmed) > 0
			l.open = l.open && !p.object
			l.consume(line)
			return p, nil
		}
		opensArray := !suspect && arrayOpening.Match(trimmed) && isJSONPrefix(trimmed)
		line = bytes.Clone(line) // reading ahead overwrites it
		if opensArray && l.arrayFollows(indent) {
			l.consume(line[:indent])
			l.array = &documents{jsonText: l.jsonText, oneArray: true}
			continue
		}
		return l.examine(line, indent, inside), nil
	}
}

func trimLineEnding(line []byte) []byte {
	return bytes.TrimSuffix(bytes.TrimSuffix(line, []byte{'\n'}), []byte{'\r'})
}

// skipLongLine consumes a line that exceeds the limit, and may exceed the lookahead. The piece keeps its beginning.
func (l *objectLines) skipLongLine(text []byte) (piece, error) {
	p := l.newPiece()
	p.text = bytes.Clone(text[:l.limit])
	l.inValue = false
	for length := 0; ; {
		part, err := l.peekLine(0)
		l.consume(part)
		switch err {
		case bufio.ErrBufferFull:
			length += len(part)
		case nil, io.EOF:
			p.fault = tooLong(p.line, length+len(trimLineEnding(part)), l.limit)
			return p, nil
		default:
			return p, err
		}
	}
}

// arrayFollows reports whether the next lines continue the array that begins at an offset of the current line: it
// closes, or has elements on later lines and is still intact where the lookahead ends.
func (l *objectLines) arrayFollows(from int) bool {
	if l.offset < l.arrayFailure {
		// Searching the same text for a closing bracket again would take quadratic time, so only a valid array counts.
		return bytes.IndexByte(l.lookAhead(from), '\n') >= 0
	}
	ahead := &peekReader{in: l.in, offset: from}
	array := documents{jsonText: &jsonText{in: bufio.NewReader(ahead), limit: l.limit}, oneArray: true}
	for continued := false; ; continued = array.line > 0 {
		_, err := array.next()
		switch {
		case err == nil:
		case err == errArrayEnd:
			return true
		case err == bufio.ErrBufferFull && continued:
			return true
		default:
			l.arrayFailure = l.offset + array.offset
			return false
		}
	}
}

// examine consumes a line that is no object by itself, or follows a malformed line. If an object begins on the line and
// ends on a later one, it consumes that object instead. inside is set if the line is indented within a malformed value.
func (l *objectLines) examine(line []byte, indent int, inside bool) piece {
	p := l.newPiece()
	p.text = trimLineEnding(line)
	p.object = isObject(p.text)
	trimmed := bytes.Trim(p.text, jsonSpace)
	var object []byte
	if !p.object && trimmed[0] == '{' {
		object = l.lookAhead(indent)
	}
	if len(object) > len(trimmed) {
		l.consume(line[:indent])
		l.consume(object)
		l.setObject(&p, object)
		l.midLine = true
	} else {
		l.consume(line)
	}
	if p.object && !inside && !(l.inValue && l.valueContinues()) {
		l.open, l.inValue = false, false
		return p
	}
	l.inValue = p.object || strings.IndexByte("[,:", trimmed[len(trimmed)-1]) >= 0
	opens := l.inValue || bytes.LastIndexAny(trimmed, "{[") > bytes.LastIndexAny(trimmed, "}]")
	if !inside && (opens || trimmed[0] == '}' || trimmed[0] == ']') {
		l.open, l.indent = opens, indent
	}
	switch {
	case !utf8.Valid(p.text): // the parser reports that
	case p.object:
		p.fault = &Fault{p.line, NotAnObject, excerpt(skipSpace(p.text)) + " is nested in a malformed value"}
	case object != nil && bytes.HasPrefix(skipSpace(trimmed[len(object):]), []byte{'{'}):
		p.fault = &Fault{p.line, NotAnObject, excerpt(p.text) + " has several values; put each object on its own line"}
	}
	return p
}

// lookAhead returns the value that begins at an offset, or nil if it is malformed or truncated.
//
// Lines that are cut off after a colon nest in each other, so the lookahead from the first one reads them all before it
// fails. The lookahead from each of the others would fail at the same place, and the total work would be quadratic.
// lookAhead therefore remembers which brackets were open at the failure, and does not try those again.
func (l *objectLines) lookAhead(from int) []byte {
	start := l.offset + int64(from)
	if _, known := slices.BinarySearch(l.unclosed, start); known {
		return nil
	}
	if value, err := l.peekValue(from); err == nil {
		return value
	}
	l.unclosed = l.unclosed[:0]
	decoder := json.NewDecoder(&peekReader{in: l.in, offset: from})
	decoder.UseNumber()
	for {
		token, err := decoder.Token()
		switch token {
		case json.Delim('{'), json.Delim('['):
			l.unclosed = append(l.unclosed, start+decoder.InputOffset()-1)
		case json.Delim('}'), json.Delim(']'):
			l.unclosed = l.unclosed[:len(l.unclosed)-1]
		}
		if err != nil || len(l.unclosed) == 0 {
			return nil
		}
	}
}

// valueContinues reports whether the next token is one that only follows a nested value.
func (l *objectLines) valueContinues() bool {
	c, _ := l.peekToken(0)
	return c == ',' || c == ']' || c == '}'
}
