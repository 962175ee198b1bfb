package storage

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/jsapi"
	"geomq/geo"
)

const scanWindow = 8 << 20

// HolesConfig identifies the log and its dependencies.
type HolesConfig struct {
	streams.Stream
	ID      geo.CommitLog
	API     *jsapi.Client
	Reading ReadSource
	// Scan makes Missing read all entries instead of asking for the gaps.
	Scan bool
}

// Holes manages the holes of a CommitLog.
type Holes struct{ cfg HolesConfig }

// NewHoles returns the Holes for cfg.
func NewHoles(cfg HolesConfig) Holes { return Holes{cfg} }

// DeleteEntries deletes individual entries, whose offsets are not reused. It ignores offsets without an entry, so it is
// idempotent. The caller must record the reason first.
func (l *Holes) DeleteEntries(ctx context.Context, offsets []geo.Offset) error {
	have, err := l.cfg.Extent(ctx)
	if err != nil {
		return err
	}
	store := l.cfg.API.Store(l.cfg.ID.Stream())
	local, isLocal := l.cfg.API.LocalCopy(l.cfg.ID.Stream())
	for _, offset := range offsets {
		if !have.Range().Contains(offset) {
			continue
		}
		if isLocal {
			l.cfg.API.Recent.Used(local.Store, uint64(offset))
		}
		if store != nil {
			if _, err := store.RemoveMsg(uint64(offset)); err == nil {
				continue
			}
		}
		if err := l.deleteEntry(ctx, offset); err != nil {
			return fmt.Errorf("delete entry %d of %s: %w", offset, l.cfg.ID, err)
		}
	}
	return nil
}

// deleteEntry checks whether the entry exists after a failure, because the server has several errors for a missing
// message.
func (l *Holes) deleteEntry(ctx context.Context, offset geo.Offset) error {
	request := server.JSApiMsgDeleteRequest{Seq: uint64(offset), NoErase: true}
	err := l.cfg.API.Call(ctx, "STREAM.MSG.DELETE."+l.cfg.ID.Stream(), request, nil)
	if err == nil {
		return nil
	}
	look := server.JSApiMsgGetRequest{Seq: uint64(offset)}
	if jsapi.HasCode(l.cfg.API.Read(ctx, "STREAM.MSG.GET."+l.cfg.ID.Stream(), look, nil), jsapi.CodeNoMessage) {
		return nil
	}
	return err
}

// Missing returns the offsets in r, within the log's extent, that have no entry.
func (l *Holes) Missing(ctx context.Context, r geo.Range) (geo.Ranges, error) {
	info, err := l.cfg.Info(ctx)
	if err != nil {
		return nil, err
	}
	stored := streams.Extent(info).Range()
	front := geo.Ranges(nil).Add(r.Intersect(geo.Range{First: l.cfg.ExtentOf(info).First, Last: stored.First - 1}))
	if r = r.Intersect(stored); info.State.NumDeleted == 0 || r.Len() == 0 {
		return front, nil
	}
	var missing geo.Ranges
	if !l.cfg.Scan {
		missing, err = l.cfg.API.Gaps(ctx, info)
		missing = missing.Intersect(r)
	}
	if l.cfg.Scan || errors.Is(err, jsapi.ErrTooManyGaps) {
		missing, err = l.scanMissing(ctx, r)
	}
	if err != nil {
		return nil, fmt.Errorf("find the missing offsets of %s in %v: %w", l.cfg.ID, r, err)
	}
	return geo.Union(front, missing), nil
}

// scanMissing finds the holes by reading the entries.
func (l *Holes) scanMissing(ctx context.Context, r geo.Range) (geo.Ranges, error) {
	reader, err := OpenReader(ctx, l.cfg.Reading, r.First, scanWindow)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	var missing geo.Ranges
	next := r.First
	for next <= r.Last {
		entries, err := reader.NextStored(ctx)
		if err != nil {
			return nil, err
		}
		if len(entries) == 0 {
			break
		}
		for i := range entries {
			missing = append(missing, geo.Range{First: next, Last: min(entries[i].Offset-1, r.Last)})
			next = entries[i].Offset + 1
		}
	}
	return geo.Union(missing, geo.Ranges{{First: next, Last: r.Last}}), nil
}
