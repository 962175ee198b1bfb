package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/datadir"
	"geomq/broker/internal/streams"
	"geomq/broker/private"
	"geomq/geo"
	"geomq/geo/entry"
)

// The server detects retries by Nats-Msg-Id, and rebuilds its ID table from the stream at startup. It misses the IDs of
// entries that were restored into an origin, or stored in a replica that became one, because their headers are escaped.

// RecallIDs adds the message IDs of escaped entries within DedupeWindow to the server's duplicate detection. Call it
// after each server start, before producers are admitted.
func (l *CommitLog) RecallIDs(ctx context.Context) error {
	info, err := l.broker.info(ctx, l.id)
	if err != nil {
		return fmt.Errorf("restore the message IDs of %s: %w", l.id, err)
	}
	escaped, err := streams.Escaped(&info.Config)
	s := l.broker.server()
	if err != nil || len(escaped) == 0 || s == nil {
		return err
	}
	stream, err := private.StreamOf(s, datadir.AppAccount, l.id.Stream())
	if err != nil && !errors.Is(err, private.ErrUnsupported) {
		return nil // this broker has no copy of the log
	}
	var ids []private.ID
	if err == nil {
		ids, err = idsSince(ctx, stream, escaped, time.Now().Add(-info.Config.Duplicates))
	}
	if err == nil && len(ids) > 0 {
		err = stream.Remember(ids)
	}
	if err != nil && ctx.Err() == nil {
		l.broker.cfg.Log.Warn("producer retries of restored messages may be stored twice", "log", l.id.String(), "err", err)
		err = nil
	}
	return err
}

// idsSince returns the IDs of escaped entries that were published at or after since, oldest first.
func idsSince(ctx context.Context, stream private.Stream, escaped geo.Ranges, since time.Time) (ids []private.ID, err error) {
	store, err := stream.Store()
	if err != nil {
		return nil, err
	}
	defer func() { slices.Reverse(ids) }()
	var loaded server.StoreMsg
	for _, r := range slices.Backward(escaped) {
		for at := uint64(r.Last); at >= uint64(r.First); at-- {
			_, before, err := store.LoadPrevMsg("", false, at, &loaded)
			if errors.Is(err, server.ErrStoreEOF) {
				return ids, nil
			}
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return nil, err
			}
			if at = before; at < uint64(r.First) {
				break
			}
			m := private.AsMessage(&loaded)
			e, err := entry.FromStored(geo.Offset(at), m.SubjectBytes(), m.Header, m.Body)
			if err != nil {
				continue // readers of the log report the error
			}
			if e.When().Before(since) {
				return ids, nil
			}
			if id := entry.Value(e.Header, entry.MessageID); len(id) > 0 {
				ids = append(ids, private.ID{Text: string(id), Offset: at, Stored: e.Time})
			}
		}
	}
	return ids, nil
}
