package snapshot

import (
	"context"
	"errors"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/geo/entry"
)

// infoOf returns the state of any stream's store, and its configuration unless it is in memory.
func infoOf(store server.StreamStore) *server.StreamInfo {
	info := private.StoreInfo(store)
	if info == nil {
		info = &server.StreamInfo{}
		store.FastState(&info.State)
	}
	return info
}

// scan calls each for the messages in r of the named stream's store, as they are stored. A message is valid only during the call.
func scan(ctx context.Context, store server.StreamStore, name string, r geo.Range, each func(*entry.Entry) error) error {
	var loaded server.StoreMsg
	m := private.AsMessage(&loaded)
	for next := r.First; next <= r.Last; next = geo.Offset(m.Sequence) + 1 {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if _, _, err := store.LoadNextMsg(">", true, uint64(next), &loaded); errors.Is(err, server.ErrStoreEOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read %s from %d: %w", name, next, err)
		}
		if m.Sequence > uint64(r.Last) {
			return nil
		}
		e := entry.Entry{Offset: geo.Offset(m.Sequence), Time: m.Time, Subject: m.SubjectBytes(), Body: m.Body}
		if len(m.Header) > 0 {
			e.Header = m.Header
		}
		if err := each(&e); err != nil {
			return err
		}
	}
	return nil
}
