package storage

import (
	"context"
	"fmt"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
)

// Filler returns the subject under which a log stores fillers.
func Filler(id geo.CommitLog) string { return FillerPrefix + id.Queue.Label() }

// RemoveFillers purges all fillers, including those left by a crash or an interrupted Skip. No other Skip may be
// running.
func (l *Holes) RemoveFillers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, jsapi.Timeout)
	defer cancel()
	purged := false
	err := jsapi.Retry(ctx, func() error { // a stream does not respond during an election
		_, err := l.cfg.API.NewestAt(ctx, l.cfg.ID.Stream(), Filler(l.cfg.ID))
		if jsapi.HasCode(err, jsapi.CodeNoMessage) {
			return nil
		}
		if err == nil {
			err = l.cfg.API.Call(ctx, "STREAM.PURGE."+l.cfg.ID.Stream(), server.JSApiStreamPurgeRequest{Subject: Filler(l.cfg.ID)}, nil)
			purged = err == nil
		}
		return err
	})
	if err == nil && purged {
		// The purge has rewritten blocks that also hold entries, which are no longer synced.
		err = l.cfg.Flush(ctx)
	}
	if err != nil {
		return fmt.Errorf("purge the fillers of %s: %w", l.cfg.ID, err)
	}
	return nil
}

// RemoveStrays deletes the fillers at the given offsets individually. RemoveFillers misses them if the server's subject
// index is inconsistent, as after two purges in quick succession.
func (l *Holes) RemoveStrays(ctx context.Context, among geo.Ranges) error {
	for _, r := range among {
		for offset := r.First; offset <= r.Last; offset++ {
			var got server.JSApiMsgGetResponse
			err := l.cfg.API.Read(ctx, "STREAM.MSG.GET."+l.cfg.ID.Stream(), server.JSApiMsgGetRequest{Seq: uint64(offset)}, &got)
			switch {
			case jsapi.HasCode(err, jsapi.CodeNoMessage):
				continue
			case err != nil:
				return fmt.Errorf("look for a filler at %d of %s: %w", offset, l.cfg.ID, err)
			case got.Message == nil || !strings.HasPrefix(got.Message.Subject, FillerPrefix):
				continue
			}
			if err := l.deleteEntry(ctx, offset); err != nil {
				return fmt.Errorf("remove the filler at %d of %s: %w", offset, l.cfg.ID, err)
			}
		}
	}
	return nil
}
