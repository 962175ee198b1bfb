package logadmin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"geomq/broker/log/logstore"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// maxResendScan limits the entries per queue that are searched for resent messages. Producers resend within seconds.
const maxResendScan = 100_000

// position identifies an entry that the region holds.
type position struct {
	log    geo.CommitLog
	offset geo.Offset
}

// copyIndex has, by key, the entries that may be copies of orphans.
type copyIndex map[string][]position

// findCopies searches for the keys of one log's orphans. A producer resends a message if a master fails before it replies, and
// another ledger may have had the same entry. The broker would detect neither after its window, or in another region's log.
//
// It searches the origin's queues after the orphans' epoch. It reads all logs of delayed messages in full, because the drop of
// any copy applies to the orphan too.
func (svc *Service) findCopies(ctx context.Context, id geo.CommitLog, orphans []orphan) (copyIndex, error) {
	found := copyIndex{}
	epochs := map[uint64]bool{}
	for _, o := range orphans {
		found[o.key] = nil
		epochs[o.epoch] = true
	}
	_, delayed := id.Log.CutDelayed()
	for _, log := range svc.Workers.Logs() {
		if log.ID.Log != id.Log || (log.ID.Origin != id.Origin && !delayed) {
			continue
		}
		held, extent, err := svc.lookup(ctx, log.ID)
		switch {
		case errors.Is(err, mirror.ErrNoLog):
			continue
		case err == nil && delayed:
			err = found.search(ctx, held, extent.Range(), extent.Range().Len())
		case err == nil:
			err = found.searchAfter(ctx, held, extent, epochs)
		}
		if err != nil {
			return nil, fmt.Errorf("search %s for resent messages: %w", log.ID, err)
		}
	}
	return found, nil
}

// searchAfter searches the entries that follow each of the epochs.
func (x copyIndex) searchAfter(ctx context.Context, held logs.Stored, extent geo.Extent, epochs map[uint64]bool) error {
	for epoch := range epochs {
		after := geo.Range{First: extent.Last + 1, Last: extent.Last}
		for _, e := range extent.Epochs {
			if e.Number > epoch {
				after.First = min(after.First, e.First)
			}
		}
		if err := x.search(ctx, held, after, maxResendScan); err != nil {
			return err
		}
	}
	return nil
}

// search adds the entries with a wanted key among the first limit entries of r.
func (x copyIndex) search(ctx context.Context, held logs.Stored, r geo.Range, limit uint64) error {
	for e, err := range logs.Entries(ctx, held, r) {
		if err != nil {
			return err
		}
		key := string(entry.Value(e.Header, entry.MessageID))
		if known, wanted := x[key]; wanted {
			x[key] = append(known, position{held.ID(), e.Offset})
		}
		limit--
		if limit == 0 {
			break
		}
	}
	return nil
}

// firstCopy returns the first candidate that makes republishing r unnecessary. The ID is not enough, because a producer may use
// it again for another message.
func (svc *Service) firstCopy(ctx context.Context, r *ledger.Record, candidates []position) (at position, found bool, err error) {
	if len(candidates) == 0 {
		return at, false, nil
	}
	log, _ := svc.Configured.Named(r.Log.Log.Base())
	window := min(cmp.Or(log.DedupeWindow, dedupe.CopyWindow), dedupe.CopyWindow)
	for _, at := range candidates {
		if at.log == r.Log && at.offset == r.Entry.Offset {
			continue // the orphan itself, which is about to be removed
		}
		e, err := svc.entryAt(ctx, at)
		if err != nil {
			return at, false, err
		}
		if e == nil || !sameMessage(e, &r.Entry) {
			continue
		}
		republished := string(entry.Value(e.Header, entry.Republished)) == r.ID
		if republished || e.When().Sub(r.Entry.When()).Abs() <= window {
			return at, true, nil
		}
	}
	return at, false, nil
}

// entryAt returns an entry, or nil if it does not exist.
func (svc *Service) entryAt(ctx context.Context, at position) (*entry.Entry, error) {
	held, err := svc.Store.Lookup(ctx, at.log)
	if err != nil {
		return nil, err
	}
	e, err := held.Entry(ctx, at.offset)
	if errors.Is(err, logstore.ErrNoEntry) {
		return nil, nil
	}
	return &e, err
}

func sameMessage(a, b *entry.Entry) bool {
	return bytes.Equal(a.Subject, b.Subject) && bytes.Equal(a.Body, b.Body)
}
