package storage

import (
	"context"
	"fmt"

	"geomq/geo"
	"geomq/geo/entry"
)

// form tracks which offsets of a stream are stored in the escaped format of replicas.
type form struct {
	log ReadSource
	// escaped are an origin's escaped offsets as of the end known. Later changes affect only later offsets.
	escaped geo.Ranges
	known   geo.Offset
}

// refresh reloads the escaped ranges. It reads the end first, because the end in a single response may be newer than
// the ranges.
func (f *form) refresh(ctx context.Context) error {
	if f.log.Replica {
		return nil
	}
	end, err := f.log.End(ctx)
	if err != nil {
		return err
	}
	escaped, err := f.log.Escaped(ctx)
	if err != nil {
		return err
	}
	f.escaped, f.known = escaped, end
	return nil
}

// entry decodes a stored message. The error wraps entry.ErrStored or is that of refresh.
func (f *form) entry(stored *entry.Entry) (entry.Entry, error) {
	if !f.log.Replica {
		escaped, err := f.isEscaped(stored)
		if err != nil || !escaped {
			return *stored, err
		}
	}
	e, err := entry.FromStored(stored.Offset, stored.Subject, stored.Header, stored.Body)
	e.Kept = stored.Kept
	return e, err
}

// isEscaped reports whether a message is escaped. Beyond the known end it refreshes the ranges, unless
// entry.Entry.Stored could not have produced the message.
func (f *form) isEscaped(stored *entry.Entry) (bool, error) {
	// Every broker of a cluster writes the control log while its leader updates the ranges, so a record can end up
	// outside them. No producer writes that log, so the header is reliable there.
	if f.log.ID.Control() && entry.MayBeStored(stored.Header, stored.Offset) {
		return true, nil
	}
	if stored.Offset > f.known {
		if !entry.MayBeStored(stored.Header, stored.Offset) {
			return false, nil
		}
		if _, err := entry.FromStored(stored.Offset, stored.Subject, stored.Header, stored.Body); err != nil {
			return false, nil
		}
		if err := f.refresh(context.Background()); err != nil {
			return false, fmt.Errorf("check whether offset %d was restored: %w", stored.Offset, err)
		}
	}
	return f.escaped.Contains(stored.Offset), nil
}

// Canonical decodes a stored message of the log. The error wraps entry.ErrStored or comes from querying the stream.
func (r ReadSource) Canonical(stored *entry.Entry) (entry.Entry, error) {
	return (&form{log: r}).entry(stored)
}
