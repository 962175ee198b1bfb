package view

import (
	"bytes"

	"geomq/geo"
	"geomq/geo/entry"
)

// Source returns the part and the offset from which an entry of a view was merged. The error wraps ErrVector.
func Source(e *entry.Entry) (geo.CommitLog, geo.Offset, error) {
	first, _, _ := bytes.Cut(entry.Value(e.Header, Header), []byte(" "))
	v, log, err := ParseVector(string(first))
	return log, v[log].Offset, err
}

// PositionAfter returns the merge position that a view must store if its entry at an offset is removed, and has no successor. header is
// the value of that entry's Header, and stored the view's position so far.
func PositionAfter(stored string, offset geo.Offset, header string) (string, error) {
	kept, err := parsePosition(stored)
	if err != nil || kept.offset >= offset {
		return stored, err
	}
	vector, _, err := ParseVector(header)
	if err != nil {
		return stored, err
	}
	return position{offset: offset, vector: vector}.String(), nil
}
