package batch

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"geomq/geo"
	"geomq/geo/varint"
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

// FrameSize is an upper bound for the bytes of a request besides its messages.
const FrameSize = 3

// Size returns an upper bound for the bytes of a message in a request.
func (m Message) Size() int {
	return 3*binary.MaxVarintLen32 + len(m.Subject) + len(m.Header) + len(m.Body)
}

// AppendMessages appends a request to dst. It must have between 1 and MaxMessages messages.
func AppendMessages(dst []byte, messages []Message) []byte {
	dst = appendFrame(dst, len(messages))
	for _, m := range messages {
		dst = varint.AppendBytes(dst, m.Subject)
		dst = varint.AppendBytes(dst, m.Header)
		dst = varint.AppendBytes(dst, m.Body)
	}
	return dst
}

// DecodeMessages appends the messages of a request to dst. They share the request's memory. The error wraps ErrFormat.
func DecodeMessages(dst []Message, request []byte) ([]Message, error) {
	r := varint.NewReader(request)
	n, err := readFrame(r)
	if err != nil {
		return nil, err
	}
	dst = slices.Grow(dst, n)
	for ; n > 0 && !r.Failed(); n-- {
		dst = append(dst, Message{Subject: readText(r), Header: readText(r), Body: readText(r)})
	}
	if err := checkEnd(r); err != nil {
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
	r := varint.NewReader(reply)
	n, err := readFrame(r)
	if err != nil {
		return nil, err
	}
	results := make([]Result, 0, n)
	var received stringList
	for ; n > 0 && !r.Failed(); n-- {
		results = append(results, Result{
			Status:      Status(r.UpTo(int64(Duplicate))),
			Stream:      received.read(r),
			Offset:      geo.Offset(r.Uint()),
			Code:        uint16(r.UpTo(math.MaxUint16)),
			ErrCode:     uint16(r.UpTo(math.MaxUint16)),
			Description: received.read(r),
		})
	}
	if err := checkEnd(r); err != nil {
		return nil, err
	}
	if len(results) == 1 && results[0].Status == Refused {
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

// stringTable has the number of each string that a reply has sent.
type stringTable map[string]uint64

func (t stringTable) append(dst []byte, s string) []byte {
	if n := t[s]; n > 0 {
		return binary.AppendUvarint(dst, n)
	}
	t[s] = uint64(len(t) + 1)
	return varint.AppendBytes(append(dst, 0), []byte(s))
}

// readFrame returns the number of elements that follow.
func readFrame(r *varint.Reader) (int, error) {
	v := r.Uint()
	count := r.Uint()
	switch {
	case v != version:
		return 0, fmt.Errorf("%w: version %d is not supported", ErrFormat, v)
	case count == 0 || count > MaxMessages:
		return 0, fmt.Errorf("%w: it must have between 1 and %d messages, not %d", ErrFormat, MaxMessages, count)
	}
	return int(count), nil
}

// readText returns nil for an empty text.
func readText(r *varint.Reader) []byte {
	if text := r.Bytes(); len(text) > 0 {
		return text
	}
	return nil
}

// stringList has the strings that a reply has sent, in their order.
type stringList []string

func (l *stringList) read(r *varint.Reader) string {
	if n := r.UpTo(int64(len(*l))); n > 0 {
		return (*l)[n-1]
	}
	s := string(r.Bytes())
	*l = append(*l, s)
	return s
}

func checkEnd(r *varint.Reader) error {
	switch {
	case r.Failed():
		return fmt.Errorf("%w: it is truncated, or a number is too large", ErrFormat)
	case r.Len() > 0:
		return fmt.Errorf("%w: %d bytes follow its end", ErrFormat, r.Len())
	}
	return nil
}
