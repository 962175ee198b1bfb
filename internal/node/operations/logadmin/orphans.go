package logadmin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// The ledgers are checked every minOrphanInterval. While records stay open, each check reads a whole ledger, so the
	// interval grows to maxOrphanInterval.
	minOrphanInterval = 2 * time.Second
	maxOrphanInterval = 8 * time.Second
	// originFirst is how long a region leaves an entry of another region's log to that origin, whose ledger may have it too.
	originFirst = 3 * time.Second
	// listTimeout limits listing a slave's ledger.
	listTimeout = time.Minute
)

// RepublishOrphans republishes the open records of the region's ledgers until ctx is cancelled, and retries until it succeeds. One
// node of the region does that: its master, or the broker that leads its control log.
func (svc *Service) RepublishOrphans(ctx context.Context) {
	for interval := minOrphanInterval; sys.Sleep(ctx, interval); {
		if !svc.republishes(ctx) {
			interval = minOrphanInterval
			continue
		}
		left, err := svc.republishLedgers(ctx)
		sys.Task{Name: "republish orphaned messages"}.Report(ctx, err)
		if left {
			interval = min(2*interval, maxOrphanInterval)
		} else {
			interval = minOrphanInterval
		}
	}
}

func (svc *Service) republishes(ctx context.Context) bool {
	control := svc.Workers.Find(geo.ControlLog(svc.Config.Region))
	return control != nil && control.Opened() && svc.CheckMayDefine() == nil && svc.Role.Writes(ctx, control)
}

// republishLedgers makes one pass over the node's own ledger and those of its slaves, and reports whether records stay open.
func (svc *Service) republishLedgers(ctx context.Context) (left bool, err error) {
	open, err := svc.Store.Records.AnyOpen(ctx)
	if open {
		left, err = svc.republishFrom(ctx, svc.Store.Records.Ledger)
	}
	for _, slave := range logs.Siblings(svc.Config) {
		theirs, unreachable := svc.ledgerOf(string(slave))
		if unreachable != nil {
			continue // the status reports the node
		}
		more, failed := svc.republishFrom(ctx, theirs)
		theirs.client.Close()
		left = left || more
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("the ledger of %s: %w", slave, failed))
		}
	}
	return left, err
}

// republishFrom republishes the records of a ledger that need no operator, and reports whether any stay open.
func (svc *Service) republishFrom(ctx context.Context, from ledgerStore) (left bool, err error) {
	var due []orphan
	open := 0
	listing, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	unread := from.Each(listing, ledger.Filter{Pending: true}, func(r ledger.Record) error {
		open++
		if svc.isDue(&r) {
			due = append(due, orphanOf(&r))
		}
		return nil
	})
	if unread != nil && !errors.Is(unread, ledger.ErrRecord) { // a corrupt record cannot be republished
		if _, remote := from.(remoteLedger); remote && open == 0 {
			return false, nil // the slave is starting or stopping, which the status reports
		}
		return open > 0, unread
	}
	run := &republisher{svc: svc, from: from}
	err = run.all(ctx, due)
	if len(run.closed) > 0 {
		svc.Log.Info("closed records of the ledger", "outcome", run.outcome().Text)
	}
	if err == nil && len(run.refused) > 0 {
		err = fmt.Errorf("%s cannot be republished, such as %w", geo.Entries(len(run.refused)), run.refused[0])
	}
	return len(run.closed) < open || unread != nil, err
}

// isDue reports whether an open record is republished now without an operator.
func (svc *Service) isDue(r *ledger.Record) bool {
	log, runs := svc.Configured.Named(r.Log.Log)
	base, _ := svc.Configured.Named(r.Log.Log.Base())
	_, delayed := log.Awaited()
	own := r.Log.Origin == svc.Config.Region
	switch {
	case !r.Automatic || !runs:
		return false
	case isDelayRecord(r):
		return true // it is only closed
	case log.HoldOrphans || base.HoldOrphans:
		return false
	case delayed:
		// Only the node that wrote a pending message is sure to have its drop. A replica, or one of several slaves, may have
		// copied the message without it.
		return own && len(svc.Config.Broker.Nodes) <= 2
	}
	return own || time.Since(r.At).Abs() >= originFirst
}
