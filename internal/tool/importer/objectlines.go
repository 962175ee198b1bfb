package importer

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// objectLines splits NDJSON, and any multi-line objects and arrays between its lines. A malformed line costs only
// itself. The objects that are nested in a malformed multi-line value are reported, and never imported.
type objectLines struct {
	lines    lineReader
	source   *pushback
	line     int // the last line that was read to its end
	lastLine int // the line of the last piece
	// midLine is set after a multi-line value, whose last line has not been read to its end.
	midLine bool
	array   *documents // the multi-line array that is being read, or nil

	// open is set within a malformed value, and indent is the indentation of the line that opened it. inValue is set if
	// the last line ended where a nested value may follow, whatever its indentation.
	open, inValue bool
	indent        int
}

func newObjectLines(content io.Reader, limit int) *objectLines {
	source := &pushback{from: content}
	return &objectLines{source: source, lines: lineReader{in: bufio.NewReaderSize(source, readBuffer), limit: limit}}
}

func (l *objectLines) ready() bool {
	if l.array != nil {
		return l.array.ready()
	}
	waiting, _ := l.lines.in.Peek(l.lines.in.Buffered())
	if l.midLine {
		_, waiting, _ = bytes.Cut(waiting, []byte{'\n'})
	}
	return bytes.IndexByte(waiting, '\n') >= 0
}

func (l *objectLines) next() (piece, error) {
	for {
		if l.array != nil {
			if p, err := l.array.next(); err != errArrayEnd {
				l.lastLine = p.line
				return p, err
			}
			l.line = l.array.line - 1
			l.array = nil
			l.midLine = true
			l.open = false
		}
		l.line++
		text, length, err := l.lines.next()
		text = skipMark(text) // each of several concatenated files can have a byte-order mark
		p := piece{line: max(l.line, l.lastLine+1), text: text}
		trimmed, midLine := bytes.Trim(text, jsonSpace), l.midLine
		l.midLine = false
		inside := l.open && (midLine || indentOf(text) > l.indent)
		switch {
		case err != nil:
		case length > l.lines.limit:
			p.fault, l.inValue = tooLong(p.line, length, l.lines.limit), false
		case len(trimmed) == 0 && midLine:
			continue
		case len(trimmed) == 0:
		case inside || l.inValue:
			l.examine(&p, inside)
		case isObject(text):
			p.object, l.open = true, false
		case opensArray(trimmed):
			if p.text = bytes.Clone(text); !l.arrayFollows(p.text) { // reading ahead overwrites text
				l.examine(&p, false)
				break
			}
			l.unread(slices.Concat(p.text, []byte{'\n'}))
			l.array = &documents{in: l.lines.in, limit: l.lines.limit, line: l.line, lastLine: l.lastLine, oneArray: true}
			continue
		default:
			l.examine(&p, false)
		}
		l.lastLine = p.line
		return p, err
	}
}

func indentOf(line []byte) int { return len(line) - len(skipSpace(line)) }

// opensArray reports whether a line, without surrounding space, is the first of a multi-line array.
func opensArray(line []byte) bool {
	inner, ok := bytes.CutPrefix(line, []byte{'['})
	if !ok {
		return false
	}
	inner = skipSpace(inner)
	if len(inner) == 0 {
		return true
	}
	unfinished := inner[0] == '{' && isJSONPrefix(line) && !json.Valid(line)
	return unfinished && strings.IndexByte(",{[", line[len(line)-1]) >= 0
}

// arrayFollows reports whether the next lines continue the array that the line first opens: it closes, or has elements
// on later lines and is still intact where the lookahead ends. It consumes nothing.
func (l *objectLines) arrayFollows(first []byte) bool {
	var ahead bytes.Buffer
	defer func() { l.unread(ahead.Bytes()) }()
	rest := &io.LimitedReader{R: l.lines.in, N: indentedLimit(l.lines.limit)}
	in := io.MultiReader(bytes.NewReader(first), strings.NewReader("\n"), io.TeeReader(rest, &ahead))
	array := documents{in: bufio.NewReader(in), limit: l.lines.limit, oneArray: true}
	for continued := false; ; continued = array.line > 0 {
		_, err := array.next()
		if err == errArrayEnd {
			return true
		}
		if err != nil {
			lookaheadEnded := rest.N == 0 && array.in.Buffered() == 0
			return continued && lookaheadEnded
		}
	}
}

// examine completes a piece whose line is no object by itself, or follows a malformed line. inside is set if the
// line is indented within a malformed value.
func (l *objectLines) examine(p *piece, inside bool) {
	p.text = bytes.Clone(p.text) // reading ahead overwrites it
	trimmed := bytes.Trim(p.text, jsonSpace)
	indent := indentOf(p.text)
	p.object = isObject(p.text)
	if !p.object && trimmed[0] == '{' {
		p.object = l.readObject(p) // the object may continue on the next lines
	}
	if p.object && !inside && !(l.inValue && l.valueContinues()) {
		if len(p.text) > l.lines.limit {
			p.fault = tooLong(p.line, len(p.text), l.lines.limit)
		}
		l.open, l.inValue = false, false
		return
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
	case hasSecondObject(trimmed):
		p.fault = &Fault{p.line, NotAnObject, excerpt(p.text) + " has several values; put each object on its own line"}
	}
}

// readObject reads the rest of an object whose first line is p's text, and replaces that with the compacted object.
// It consumes nothing and returns false if the following lines do not complete the object.
func (l *objectLines) readObject(p *piece) bool {
	if !isJSONPrefix(p.text) {
		return false
	}
	first := slices.Concat(p.text, []byte{'\n'})
	var ahead bytes.Buffer
	rest := io.LimitReader(l.lines.in, indentedLimit(l.lines.limit))
	decoder := json.NewDecoder(io.MultiReader(bytes.NewReader(first), io.TeeReader(rest, &ahead)))
	var object json.RawMessage
	if decoder.Decode(&object) != nil {
		l.unread(ahead.Bytes())
		return false
	}
	l.unread(ahead.Bytes()[int(decoder.InputOffset())-len(first):])
	l.line, l.midLine = l.line+bytes.Count(object, []byte{'\n'})-1, true
	var compact bytes.Buffer
	_ = json.Compact(&compact, object) // it is valid
	p.text = compact.Bytes()
	return true
}

// valueContinues reports whether the next token is one that only follows a nested value.
func (l *objectLines) valueContinues() bool {
	for n := 1; ; n++ {
		ahead, err := l.lines.in.Peek(n)
		if err != nil {
			return false
		}
		if c := ahead[n-1]; strings.IndexByte(jsonSpace, c) < 0 {
			return c == ',' || c == ']' || c == '}'
		}
	}
}

// unread makes text the next bytes that are read.
func (l *objectLines) unread(text []byte) {
	buffered, _ := l.lines.in.Peek(l.lines.in.Buffered())
	l.source.pending = slices.Concat(text, buffered, l.source.pending)
	l.lines.in.Reset(l.source)
}

// pushback reads pending, and then from. It repeats from's error, so that reading ahead cannot hide it.
type pushback struct {
	pending []byte
	from    io.Reader
	err     error
}

func (pb *pushback) Read(p []byte) (n int, err error) {
	if len(pb.pending) > 0 {
		n = copy(p, pb.pending)
		pb.pending = pb.pending[n:]
		return n, nil
	}
	if pb.err == nil {
		n, pb.err = pb.from.Read(p)
	}
	return n, pb.err
}
