package view

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"geomq/geo"
	"geomq/geo/entry"
)

// Header is the header that holds a view entry's source and merge position.
const Header = "Merged"

// ErrVector reports a view entry that a Builder did not write.
var ErrVector = errors.New("invalid vector in a merged view")

// At is a position in a CommitLog.
type At struct {
	Epoch  uint64
	Offset geo.Offset
}

// Vector holds the merge position in each CommitLog.
type Vector map[geo.CommitLog]At

// Text writes v with one CommitLog in front, that of the entry which carries it:
//
//	ORDERS@us-east=1:17 ORDERS@ap-south=1:4 ORDERS@eu-west=2:60020
func (v Vector) Text(first geo.CommitLog) string {
	logs := slices.SortedFunc(maps.Keys(v), func(a, b geo.CommitLog) int {
		if a == first || b == first {
			return cmp.Compare(btoi(b == first), btoi(a == first))
		}
		return cmp.Compare(a.Stream(), b.Stream())
	})
	var b strings.Builder
	for i, log := range logs {
		if i > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(log.Stream() + "=" + strconv.FormatUint(v[log].Epoch, 10) + ":" + strconv.FormatUint(uint64(v[log].Offset), 10))
	}
	return b.String()
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// ParseVector parses the result of Text, and returns the CommitLog that is listed first. The error wraps ErrVector.
func ParseVector(text string) (v Vector, first geo.CommitLog, err error) {
	v = Vector{}
	for part := range strings.SplitSeq(text, " ") {
		stream, place, _ := strings.Cut(part, "=")
		epoch, offset, _ := strings.Cut(place, ":")
		log, err := geo.ParseCommitLog(stream)
		number, bad := strconv.ParseUint(epoch, 10, 64)
		at, worse := strconv.ParseUint(offset, 10, 64)
		if err != nil || bad != nil || worse != nil {
			return nil, first, fmt.Errorf("%w: %q is not LOG@REGION=epoch:offset", ErrVector, part)
		}
		if len(v) == 0 {
			first = log
		}
		v[log] = At{Epoch: number, Offset: geo.Offset(at)}
	}
	return v, first, nil
}

const start = "NATS/1.0\r\n"

// put appends a header block that has the vector before the producer's headers. A status in the first line, which no
// client sends, is lost.
func put(dst []byte, vector string, header []byte) []byte {
	dst = append(dst, start+Header+": "...)
	dst = append(append(dst, vector...), "\r\n"...)
	if _, lines, ok := bytes.Cut(header, []byte("\r\n")); ok {
		return append(dst, lines...)
	}
	return append(dst, "\r\n"...)
}

// of returns the vector of a view entry.
func of(e *entry.Entry) (Vector, geo.CommitLog, error) {
	return ParseVector(string(entry.Value(e.Header, Header)))
}
