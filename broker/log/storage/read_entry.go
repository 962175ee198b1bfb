package storage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"geomq/broker/log/jsstore"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
)

// ErrNoEntry is returned if there is no entry at the requested offset.
var ErrNoEntry = errors.New("no entry at this offset")

// FillerPrefix starts the subject of a filler.
const FillerPrefix = jsstore.FillerPrefix

// Entry returns the entry at offset with at most one request. The error wraps ErrNoEntry if there is none.
func (r ReadSource) Entry(ctx context.Context, offset geo.Offset) (entry.Entry, error) {
	m, err := r.API.Message(ctx, r.ID.Stream(), uint64(offset))
	filler := err == nil && strings.HasPrefix(m.Subject, FillerPrefix)
	if filler || jsapi.HasCode(err, jsapi.CodeNoMessage) {
		err = ErrNoEntry
	}
	if err != nil {
		return entry.Entry{}, fmt.Errorf("read offset %d of %s: %w", offset, r.ID, err)
	}
	stored := entry.Entry{Offset: offset, Time: m.Time.UnixNano(), Subject: []byte(m.Subject), Header: m.Header, Body: m.Data}
	if len(stored.Header) == 0 {
		stored.Header = nil
	}
	if len(stored.Body) == 0 {
		stored.Body = nil
	}
	return r.Canonical(&stored)
}

// OriginTime returns the origin's timestamp of the entry at offset. Unlike Entry it also uses a follower's copy, so it may
// succeed for an entry that has just been deleted.
func (r ReadSource) OriginTime(ctx context.Context, offset geo.Offset) (time.Time, error) {
	if local, ok := r.API.LocalCopy(r.ID.Stream()); ok && offset > 0 && ctx.Err() == nil {
		if found, err := local.Store.LoadMsg(uint64(offset), nil); err == nil && !strings.HasPrefix(private.AsMessage(found).Subject, FillerPrefix) {
			m := private.AsMessage(found)
			e, err := r.Canonical(&entry.Entry{Offset: offset, Time: m.Time, Subject: m.SubjectBytes(), Header: m.Header, Body: m.Body})
			return e.When(), err
		}
	}
	e, err := r.Entry(ctx, offset)
	return e.When(), err
}
