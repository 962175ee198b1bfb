package view

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"geomq/geo"
	"geomq/geo/entry"
)

// position preserves the vector of the view's last entry when that entry is removed. It is stored with the view, and
// applies until there is a later entry.
type position struct {
	offset geo.Offset
	vector Vector
}

func (p position) String() string {
	return strconv.FormatUint(uint64(p.offset), 10) + " " + p.vector.Text(geo.CommitLog{})
}

// parsePosition parses the result of String. An empty text is the start.
func parsePosition(text string) (p position, err error) {
	if text == "" {
		return position{vector: Vector{}}, nil
	}
	offset, vector, _ := strings.Cut(text, " ")
	at, bad := strconv.ParseUint(offset, 10, 64)
	if p.vector, _, err = ParseVector(vector); err != nil || bad != nil {
		return p, fmt.Errorf("%w: %q is not a position", ErrVector, text)
	}
	p.offset = geo.Offset(at)
	return p, nil
}

// lastVector returns the merge position, from the view's last entry or the stored position.
func (b *Builder) lastVector(ctx context.Context, extent geo.Extent) (Vector, error) {
	text, err := b.Position(ctx)
	if err != nil {
		return nil, err
	}
	p, err := parsePosition(text)
	if err != nil || extent.Entries == 0 {
		return p.vector, err
	}
	last, err := b.lastEntry(ctx, extent)
	if err != nil || last.Offset <= p.offset {
		return p.vector, err
	}
	v, _, err := of(last)
	return v, err
}

// lastEntry searches a non-empty view backwards, because it may end with skipped offsets.
func (b *Builder) lastEntry(ctx context.Context, extent geo.Extent) (*entry.Entry, error) {
	for span := geo.Offset(1); ; span *= 4 {
		r := geo.Range{First: extent.Last - min(span-1, extent.Last-extent.First), Last: extent.Last}
		var last *entry.Entry
		for e, err := range b.Entries(ctx, b.View, r) {
			if err != nil {
				return nil, err
			}
			copied := e.Clone()
			last = &copied
		}
		if last != nil {
			return last, nil
		}
		if r.First == extent.First {
			return nil, fmt.Errorf("%w: none of its %d entries can be read", ErrVector, extent.Entries)
		}
	}
}
