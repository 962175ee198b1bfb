package logadmin

import (
	"context"
	"errors"
	"fmt"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/schedule"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// isSettled reports whether r is a delayed message that must not be published again, or a record about such messages.
//
// A master may deliver a transaction and fail before its slave has the commit or the message. The transaction is then pending
// again, and its producer, which got no reply, may drop it. The orphaned delivery must not undo that drop.
func (run *logRun) isSettled(ctx context.Context, r *ledger.Record) (settled bool, err error) {
	if isDelayRecord(r) || run.outcomes[r.Entry.Offset] {
		return true, nil
	}
	delivered := entry.Value(r.Entry.Header, schedule.Origin)
	if len(delivered) == 0 {
		return false, nil
	}
	if run.dropped == nil {
		run.dropped, err = run.svc.droppedFrom(ctx, r.Log.Log)
	}
	return run.dropped[string(delivered)], err
}

// droppedFrom returns the dropped messages of a log, according to the delayed-message logs of all origins.
func (svc *Service) droppedFrom(ctx context.Context, target geo.LogName) (map[string]bool, error) {
	dropped := map[string]bool{}
	for _, log := range svc.Workers.Logs() {
		if log.ID.Log != target.DelayedLog() {
			continue
		}
		held, extent, err := svc.lookup(ctx, log.ID)
		if errors.Is(err, mirror.ErrNoLog) {
			continue
		}
		if err != nil {
			return nil, err
		}
		for e, err := range logs.Entries(ctx, held.Checked(), extent.Range()) {
			if err != nil {
				return nil, fmt.Errorf("search %s for drops: %w", log.ID, err)
			}
			if string(e.Subject) != schedule.Records(target) {
				continue
			}
			for _, message := range svc.Delayed.Dropped(e.Body) {
				dropped[message] = true
			}
		}
	}
	return dropped, nil
}

// delayedOutcomes returns the pending messages of a log that the ledger's records show as delivered or dropped.
func (p *republisher) delayedOutcomes(ctx context.Context, id geo.CommitLog) (map[geo.Offset]bool, error) {
	if _, delayed := id.Log.CutDelayed(); !delayed {
		return nil, nil
	}
	var records []string
	err := p.from.Each(ctx, ledger.Filter{Log: id}, func(r ledger.Record) error {
		if isDelayRecord(&r) {
			records = append(records, r.ID)
		}
		return nil
	})
	if err != nil {
		return nil, err // a corrupt record may be a drop
	}
	settled := map[geo.Offset]bool{}
	for _, record := range records {
		r, err := p.from.Show(ctx, record)
		if err != nil {
			return nil, err
		}
		for _, offset := range p.svc.Delayed.Settled(r.Entry.Body, id.Origin) {
			settled[offset] = true
		}
	}
	return settled, nil
}

// isDelayRecord reports whether r is a commit, a drop or another record in a log of delayed messages. It refers to offsets and
// decisions of the history that it came from, so it is never republished.
func isDelayRecord(r *ledger.Record) bool {
	target, delayed := r.Log.Log.CutDelayed()
	return delayed && string(r.Entry.Subject) == schedule.Records(target)
}

// storesDelayed reports whether a log holds the delayed messages of another.
func (svc *Service) storesDelayed(name geo.LogName) bool {
	log, _ := svc.Configured.Named(name)
	_, delayed := log.Awaited()
	return delayed
}
