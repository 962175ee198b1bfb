package storage

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
)

// The server detects retries by Nats-Msg-Id, and rebuilds its ID table from the stream at startup. It misses the IDs of
// entries that were restored into an origin, or stored in a replica that became one, because their headers are escaped.

// RecallIDs adds the message IDs of the escaped entries that were published at or after since to the server's duplicate
// detection. It does nothing on a server without a copy of the log.
func RecallIDs(ctx context.Context, s *server.Server, id geo.CommitLog, escaped geo.Ranges, since time.Time) error {
	stream, err := private.StreamOf(s, datadir.AppAccount, id.Stream())
	if errors.Is(err, private.ErrUnsupported) {
		return err
	}
	if err != nil {
		return nil
	}
	ids, err := idsSince(ctx, stream, escaped, since)
	if err != nil || len(ids) == 0 {
		return err
	}
	return stream.Remember(ids)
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
