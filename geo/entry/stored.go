package entry

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strconv"

	"geomq/geo"
)

// Headers that the escaped form adds. They cannot collide with a producer's headers, which are escaped.
const (
	ownOffset   = "Geomq-Offset: "
	expectedSeq = "Nats-Expected-Last-Sequence: " // in place of ownOffset, see Expecting
	originTime  = "Geomq-Time: "
	enveloped   = "Geomq-Form: enveloped\r\n"
	whole       = "Geomq-Form: whole\r\n"
)

const (
	// maxHeader is the longest header block that stays a header block when it is escaped. nats-server's limit is 65,535 bytes,
	// including geomq's lines.
	maxHeader = 60 << 10
	// maxGrowth limits the bytes added by escaping. An origin reserves 4 KiB of the replicas' max_payload for all
	// additions.
	maxGrowth = 2 << 10
)

// Stored returns the subject, header block and body of e's escaped form. The header block is appended to dst.
// The subject and body alias e unless the entry has to be enveloped.
func (e *Entry) Stored(dst []byte) (subject, header, body []byte) {
	return e.appendRest(strconv.AppendUint(append(dst, HeaderStart+ownOffset...), uint64(e.Offset), 10))
}

// Expecting is like Stored, but returns the form that releases up to 0.5.0 published to a replica's stream, so that
// JetStream accepted it only at e's offset.
func (e *Entry) Expecting(dst []byte) (subject, header, body []byte) {
	return e.appendRest(strconv.AppendUint(append(dst, HeaderStart+expectedSeq...), uint64(e.Offset)-1, 10))
}

// appendRest appends the headers that follow the offset to dst.
func (e *Entry) appendRest(dst []byte) (subject, header, body []byte) {
	dst = append(dst, crlf+originTime...)
	dst = strconv.AppendInt(dst, e.Time, 10)
	dst = append(dst, crlf...)
	if !regularSubject(e.Subject) {
		return safeSubject(e.Subject), append(dst, whole+crlf...), e.wholeBody()
	}
	if e.Header == nil {
		return e.Subject, append(dst, crlf...), e.Body
	}
	if lines, ok := regular(e.Header); ok {
		ours := len(dst)
		dst = appendEscaped(dst, lines)
		if len(dst)-ours-len(lines) <= maxGrowth {
			return e.Subject, dst, e.Body
		}
		dst = dst[:ours]
	}
	body = binary.AppendUvarint(make([]byte, 0, len(e.Header)+len(e.Body)+binary.MaxVarintLen32), uint64(len(e.Header)))
	body = append(append(body, e.Header...), e.Body...)
	return e.Subject, append(dst, enveloped+crlf...), body
}

// wholeBody encodes the subject, header and body as one body. Subject and header are length-prefixed; the header's
// prefix is its length plus 1, or 0 if it is nil.
func (e *Entry) wholeBody() []byte {
	b := make([]byte, 0, len(e.Subject)+len(e.Header)+len(e.Body)+2*binary.MaxVarintLen32)
	b = append(binary.AppendUvarint(b, uint64(len(e.Subject))), e.Subject...)
	if e.Header == nil {
		b = binary.AppendUvarint(b, 0)
	} else {
		b = append(binary.AppendUvarint(b, uint64(len(e.Header))+1), e.Header...)
	}
	return append(b, e.Body...)
}

// regular returns the lines of a header block, including the final blank line, and reports whether the escaped form
// can have them as headers.
func regular(block []byte) (lines []byte, ok bool) {
	lines, ok = bytes.CutPrefix(block, []byte(HeaderStart))
	return lines, ok && len(block) <= maxHeader && len(lines) > len(crlf) && bytes.HasSuffix(lines, []byte(crlf+crlf))
}

// FromStored decodes the escaped form of the entry at offset. The header block is newly allocated; the subject and
// body alias the arguments. The error wraps ErrStored.
func FromStored(offset geo.Offset, subject, header, body []byte) (Entry, error) {
	e := Entry{Offset: offset, Subject: subject, Body: body}
	rest, ok := cutOffset(header, offset)
	if !ok {
		return e, fmt.Errorf("%w: the message at offset %d was written for another offset", ErrStored, offset)
	}
	if rest, ok = bytes.CutPrefix(rest, []byte(originTime)); !ok {
		return e, fmt.Errorf("%w: offset %d has no origin time", ErrStored, offset)
	}
	if e.Time, rest, ok = cutNumber(rest); !ok {
		return e, fmt.Errorf("%w: offset %d has a corrupt origin time", ErrStored, offset)
	}
	switch {
	case string(rest) == crlf:
		return e, nil
	case string(rest) == enveloped+crlf:
		return fromEnvelope(e)
	case string(rest) == whole+crlf:
		return fromWhole(e)
	}
	e.Header, ok = appendUnescaped(append(make([]byte, 0, len(HeaderStart)+len(rest)), HeaderStart...), rest)
	if !ok {
		return e, fmt.Errorf("%w: offset %d has a header that was not escaped", ErrStored, offset)
	}
	if _, ok = regular(e.Header); !ok {
		return e, fmt.Errorf("%w: offset %d has a truncated header", ErrStored, offset)
	}
	return e, nil
}

// MayBeStored reports whether a header block starts as Stored or Expecting would write it for offset. A replica's
// message that a reader republished has a different offset, and does not match.
func MayBeStored(header []byte, offset geo.Offset) bool {
	_, ok := cutOffset(header, offset)
	return ok
}

// cutOffset consumes the first header line, and reports whether it matches offset in either form.
func cutOffset(header []byte, offset geo.Offset) (rest []byte, ok bool) {
	want := uint64(offset)
	rest, ok = bytes.CutPrefix(header, []byte(HeaderStart+ownOffset))
	if !ok {
		want--
		if rest, ok = bytes.CutPrefix(header, []byte(HeaderStart+expectedSeq)); !ok {
			return nil, false
		}
	}
	named, rest, ok := cutNumber(rest)
	return rest, ok && uint64(named) == want
}

func fromEnvelope(e Entry) (Entry, error) {
	length, n := binary.Uvarint(e.Body)
	if n <= 0 || length > uint64(len(e.Body)-n) {
		return e, fmt.Errorf("%w: offset %d has a corrupt envelope", ErrStored, e.Offset)
	}
	end := n + int(length)
	e.Header, e.Body = e.Body[n:end:end], e.Body[end:]
	return e, nil
}

func fromWhole(e Entry) (Entry, error) {
	damaged := fmt.Errorf("%w: offset %d has a corrupt envelope", ErrStored, e.Offset)
	stored := e.Subject
	length, n := binary.Uvarint(e.Body)
	if n <= 0 || length > uint64(len(e.Body)-n) {
		return e, damaged
	}
	e.Subject, e.Body = e.Body[n:n+int(length)], e.Body[n+int(length):]
	if length, n = binary.Uvarint(e.Body); n <= 0 || length > uint64(len(e.Body)-n)+1 {
		return e, damaged
	}
	e.Body = e.Body[n:]
	if length > 0 {
		e.Header, e.Body = e.Body[:length-1:length-1], e.Body[length-1:]
	}
	if regularSubject(e.Subject) || !bytes.Equal(stored, safeSubject(e.Subject)) {
		return e, fmt.Errorf("%w: offset %d is stored under the wrong subject", ErrStored, e.Offset)
	}
	return e, nil
}

// cutNumber consumes a decimal number and the following line ending.
func cutNumber(b []byte) (n int64, rest []byte, ok bool) {
	digits, rest, ok := bytes.Cut(b, []byte(crlf))
	if !ok {
		return 0, b, false
	}
	n, err := strconv.ParseInt(string(digits), 10, 64)
	return n, rest, err == nil
}
