package batch

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"geomq/geo"
)

// A request and a reply have the same frame. Every number is an unsigned varint, and a text is its length followed by its bytes.
//
//	request: | version | count | message ... |    message: | subject | header | body |
//	reply:   | version | count | result ...  |    result:  | status | stream | offset | code | error code | description |
//
// The stream and the description are strings, which are sent once: 0 precedes a text, and n refers to the reply's nth text.
//
// The count is between 1 and MaxMessages, and nothing follows the last element. A reply has a result for each message, or a single
// refusal of the whole request. A broker refuses an unknown version in that way, in version 1.
const version = 1

// AppendMessages appends a request to dst. It must have between 1 and MaxMessages messages.
func AppendMessages(dst []byte, messages []Message) []byte {
	dst = appendFrame(dst, len(messages))
	for _, m := range messages {
		dst = appendText(dst, m.Subject)
		dst = appendText(dst, m.Header)
		dst = appendText(dst, m.Body)
	}
	return dst
}

// DecodeMessages appends the messages of a request to dst. They share the request's memory. The error wraps ErrFormat.
func DecodeMessages(dst []Message, request []byte) ([]Message, error) {
	d := decoder{rest: request}
	for n := d.frame(); n > 0 && d.err == nil; n-- {
		dst = append(dst, Message{Subject: d.text(), Header: d.text(), Body: d.text()})
	}
	if err := d.end(); err != nil {
		return nil, err
	}
	return dst, nil
}

// AppendResults appends a reply to dst.
func AppendResults(dst []byte, results []Result) []byte {
	dst = appendFrame(dst, len(results))
	sent := stringTable{}
	budget := descriptionBudget
	for _, r := range results {
		switch {
		case sent[r.Description] > 0:
		case len(r.Description) > budget:
			r.Description = ""
		default:
			budget -= len(r.Description)
		}
		dst = binary.AppendUvarint(dst, uint64(r.Status))
		dst = sent.append(dst, r.Stream)
		dst = binary.AppendUvarint(dst, uint64(r.Offset))
		dst = binary.AppendUvarint(dst, uint64(r.Code))
		dst = binary.AppendUvarint(dst, uint64(r.ErrCode))
		dst = sent.append(dst, r.Description)
	}
	return dst
}

// DecodeResults returns one result for each of a request's count messages. The error wraps ErrFormat.
func DecodeResults(reply []byte, count int) ([]Result, error) {
	d := decoder{rest: reply}
	var results []Result
	var r Result
	for n := d.frame(); n > 0 && d.err == nil; n-- {
		r.Status = Status(d.number(uint64(Duplicate)))
		r.Stream = d.string()
		r.Offset = geo.Offset(d.number(math.MaxUint64))
		r.Code = uint16(d.number(math.MaxUint16))
		r.ErrCode = uint16(d.number(math.MaxUint16))
		r.Description = d.string()
		results = append(results, r)
	}
	if err := d.end(); err != nil {
		return nil, err
	}
	if len(results) == 1 && r.Status == Refused {
		return slices.Repeat(results, count), nil
	}
	if len(results) != count {
		return nil, fmt.Errorf("%w: %d results for %d messages", ErrFormat, len(results), count)
	}
	return results, nil
}

func appendFrame(dst []byte, count int) []byte {
	return binary.AppendUvarint(append(dst, version), uint64(count))
}

func appendText[T string | []byte](dst []byte, text T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

// stringTable has the number of each string that a reply has sent.
type stringTable map[string]uint64

func (t stringTable) append(dst []byte, s string) []byte {
	if n := t[s]; n > 0 {
		return binary.AppendUvarint(dst, n)
	}
	t[s] = uint64(len(t) + 1)
	return appendText(append(dst, 0), s)
}

// decoder reads fields. After an error, it returns zero values.
type decoder struct {
	rest    []byte
	strings []string
	err     error
}

func (d *decoder) fail(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: %s", ErrFormat, fmt.Sprintf(format, args...))
	}
	d.rest = nil
}

// frame returns the number of elements that follow.
func (d *decoder) frame() int {
	if v := d.number(math.MaxUint64); v != version {
		d.fail("version %d is not supported", v)
	}
	count := d.number(math.MaxUint64)
	if count == 0 || count > MaxMessages {
		d.fail("it must have between 1 and %d messages, not %d", MaxMessages, count)
		return 0
	}
	return int(count)
}

func (d *decoder) number(limit uint64) uint64 {
	value, n := binary.Uvarint(d.rest)
	if n <= 0 || value > limit {
		d.fail("a number is truncated or too large")
		return 0
	}
	d.rest = d.rest[n:]
	return value
}

// text returns nil for an empty text.
func (d *decoder) text() []byte {
	length := d.number(math.MaxUint64)
	if length > uint64(len(d.rest)) {
		d.fail("it is truncated")
		return nil
	}
	if length == 0 {
		return nil
	}
	text := d.rest[:length:length]
	d.rest = d.rest[length:]
	return text
}

func (d *decoder) string() string {
	if n := d.number(uint64(len(d.strings))); n > 0 {
		return d.strings[n-1]
	}
	s := string(d.text())
	d.strings = append(d.strings, s)
	return s
}

func (d *decoder) end() error {
	if len(d.rest) > 0 {
		d.fail("%d bytes follow its end", len(d.rest))
	}
	return d.err
}
