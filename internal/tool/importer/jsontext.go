package importer

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
)

const jsonSpace = " \t\r\n"

// jsonText is a position in a file of JSON. Its peek methods consume nothing, and their offsets are relative to the
// position. They return bufio.ErrBufferFull at the end of the lookahead.
type jsonText struct {
	in     *bufio.Reader
	limit  int   // the maximum length of an object
	offset int64 // the number of consumed bytes
	line   int   // the line of the position
	number int   // the line number of the last piece
}

// openJSON returns the splitter for the layout with which content begins.
func openJSON(content io.Reader, limit int) splitter {
	// An object may exceed the limit until its indentation is removed.
	lookahead := max(4*limit, readBuffer)
	t := &jsonText{in: bufio.NewReaderSize(content, lookahead), limit: limit, line: 1}
	t.skipMark()
	if t.beginsWithDocument() {
		return &documents{jsonText: t}
	}
	return &objectLines{jsonText: t}
}

// beginsWithDocument reports whether the text begins with an array of objects, or with an object that does not have
// exactly one line to itself. NDJSON whose first line is truncated does not, because its next lines are a syntax error.
func (t *jsonText) beginsWithDocument() bool {
	first, start := t.peekToken(0)
	if first == '[' {
		second, _ := t.peekToken(start + 1)
		return second == '{' || second == ']'
	}
	if first != '{' {
		return false
	}
	line, lineErr := t.peekLine(start)
	if json.Valid(line) {
		return false
	}
	if string(bytes.TrimSpace(line)) == "{" {
		return true
	}
	_, err := t.peekValue(start)
	var syntax *json.SyntaxError
	unfinished := lineErr == nil && !errors.As(err, &syntax) // valid for several lines, but truncated or too long
	return err == nil || unfinished
}

// peekToken returns the first byte at or after from that is not white space, and its offset. The byte is 0 if there is
// none.
func (t *jsonText) peekToken(from int) (c byte, offset int) {
	for offset = from; ; offset++ {
		ahead, err := t.in.Peek(offset + 1)
		if err != nil {
			return 0, offset
		}
		if len(skipSpace(ahead[offset:])) > 0 {
			return ahead[offset], offset
		}
	}
}

// peekLine returns the text from an offset to the end of its line, with the line ending. With an error, it returns the
// incomplete line. The text is valid until the next peek.
func (t *jsonText) peekLine(from int) ([]byte, error) {
	for searched := from; ; {
		ahead, err := t.in.Peek(max(searched+1, t.in.Buffered()))
		if i := bytes.IndexByte(ahead[searched:], '\n'); i >= 0 {
			return ahead[from : searched+i+1], nil
		}
		if err != nil {
			return ahead[from:], err
		}
		searched = len(ahead)
	}
}

// peekValue returns the JSON value that begins at an offset.
func (t *jsonText) peekValue(from int) (json.RawMessage, error) {
	var value json.RawMessage
	err := json.NewDecoder(&peekReader{in: t.in, offset: from}).Decode(&value)
	return value, err
}

// consume moves the position over text, which has been peeked.
func (t *jsonText) consume(text []byte) {
	t.line += bytes.Count(text, []byte{'\n'})
	t.offset += int64(len(text))
	t.in.Discard(len(text))
}

// skipMark consumes a byte-order mark at the position. Each of several concatenated files can have one.
func (t *jsonText) skipMark() {
	if hasAt(t.in, 0, byteOrderMark) {
		t.consume([]byte(byteOrderMark))
	}
}

// newPiece returns a piece that starts at the position. Its number is part of the message ID, so the rule must not
// change.
func (t *jsonText) newPiece() piece {
	t.number = max(t.number+1, t.line)
	return piece{line: t.number}
}

// setObject makes a valid object the piece's text. An object of several lines is compacted.
func (t *jsonText) setObject(p *piece, object []byte) {
	p.text, p.object = object, true
	if bytes.IndexByte(object, '\n') >= 0 || bytes.IndexByte(object, '\r') >= 0 {
		var compact bytes.Buffer
		_ = json.Compact(&compact, object) // it is valid
		p.text = compact.Bytes()
	}
	if len(p.text) > t.limit {
		p.fault = tooLong(p.line, len(p.text), t.limit)
	}
}

// isObject reports whether text is one complete JSON object.
func isObject(text []byte) bool {
	return bytes.HasPrefix(skipSpace(text), []byte{'{'}) && json.Valid(text)
}

// isJSONPrefix reports whether text is the beginning of a JSON value, without its end.
func isJSONPrefix(text []byte) bool {
	return json.NewDecoder(bytes.NewReader(text)).Decode(new(json.RawMessage)) == io.ErrUnexpectedEOF
}

// skipSpace is bytes.TrimLeft(b, jsonSpace), which is too slow to call for every field.
func skipSpace(b []byte) []byte {
	for len(b) > 0 && (b[0] == ' ' || b[0] == '\t' || b[0] == '\r' || b[0] == '\n') {
		b = b[1:]
	}
	return b
}
