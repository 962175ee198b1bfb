package logadmin

import (
	"context"
	"slices"
	"time"

	"geomq/configs"
	"geomq/internal/node/service/ledger"
	"geomq/internal/sys"
)

// Bounds of the interval between retention passes.

const (
	minRetentionInterval = 10 * time.Second
	maxRetentionInterval = 10 * time.Minute
)

// RunLedgerRetention removes closed ledger records that exceed their log's maximum age, until ctx is cancelled.
func (svc *Service) RunLedgerRetention(ctx context.Context) {
	for interval := minRetentionInterval; sys.Sleep(ctx, interval); {
		interval = maxRetentionInterval
		for _, log := range svc.Configured.All() {
			if age := log.Retention.MaxAge; age > 0 {
				interval = min(interval, max(age/10, minRetentionInterval))
			}
		}
		forgotten, err := svc.Store.Records.Ledger.Forget(ctx, svc.expired)
		if forgotten > 0 {
			svc.Store.Records.Counts.Changed.Store(true)
			svc.Log.Info("removed expired entries from the ledger", "entries", forgotten)
		}
		sys.Task{Name: "remove expired entries from the ledger"}.Report(ctx, err)
		if err != nil {
			interval = minRetentionInterval
		}
	}
}

// expired reports whether a record was closed, and has been in the ledger for its log's maximum age. The age of the entry
// does not count, because the drop of a delayed message must outlast that message's own record.
func (svc *Service) expired(r *ledger.Record) bool {
	if !r.Republished() || !svc.Configured.MayDelete(r.Log.Log) {
		return false
	}
	return slices.ContainsFunc(svc.Configured.All(), func(log configs.Log) bool {
		return log.Name == r.Log.Log && log.Retention.MaxAge > 0 && time.Since(r.At) > log.Retention.MaxAge
	})
}
