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
