package replication

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// damagePollInterval is how often each copy is polled for new damage and holes.
	damagePollInterval = time.Second
	// maxRepairs limits the repairs in progress, each of which buffers entries.
	maxRepairs = 4
	// The backoff between attempts to repair a copy grows from minRepairBackoff to maxRepairBackoff.
	minRepairBackoff = 500 * time.Millisecond
	maxRepairBackoff = 30 * time.Second
)

// WatchDamage repairs this broker's copies, also those that it does not lead, until ctx is cancelled.
func (mgr *Manager) WatchDamage(ctx context.Context) {
	var repairs sync.WaitGroup
	defer repairs.Wait()
	slots := make(chan struct{}, maxRepairs)
	for watches := map[*Copy]*damageWatch{}; ctx.Err() == nil; sys.Sleep(ctx, mgr.Store.UntilIdleTick(damagePollInterval)) {
		before := watches
		watches = make(map[*Copy]*damageWatch, len(before))
		for _, c := range mgr.Workers.Copies() {
			w := before[c]
			if w == nil {
				w = &damageWatch{copy: c, backoff: sys.Backoff{Min: minRepairBackoff, Max: maxRepairBackoff}}
			}
			watches[c] = w
			files, err := mgr.Broker.Store().Copy(c.ID)
			if err != nil {
				continue
			}
			if repaired := files.TakeRepaired(); len(repaired) > 0 {
				c.reportRestored(repaired, "other brokers")
			}
			if w.busy.Load() || !w.due(ctx, files) {
				continue
			}
			w.busy.Store(true)
			repairs.Go(func() {
				defer w.busy.Store(false)
				slots <- struct{}{}
				defer func() { <-slots }()
				w.repair(ctx)
			})
		}
	}
}

// damageWatch decides when one copy is repaired. The goroutine of repair owns it while busy is set.
type damageWatch struct {
	copy *Copy
	busy atomic.Bool

	// These are as of the last poll.
	damaged geo.Ranges
	absent  uint64
	leads   bool

	retry   time.Time // zero unless another attempt is needed
	backoff sys.Backoff
}

// due polls the copy, and reports whether it may need a repair.
func (w *damageWatch) due(ctx context.Context, files *logstore.Copy) bool {
	damaged := files.Damaged()
	leads := w.copy.manager.Broker.Store().Leads(files.ID)
	var absent uint64
	if leads && !files.ID.Compacted() {
		absent = files.Absent()
	}
	changed := !slices.Equal(damaged, w.damaged) || absent > w.absent || (leads != w.leads && !w.retry.IsZero())
	w.damaged = damaged
	w.absent = absent
	w.leads = leads

	suspect := files.TakeSuspect()
	if !w.retry.IsZero() {
		return changed || !time.Now().Before(w.retry)
	}
	return changed || suspect || w.unclean(ctx) || w.copy.repairs.lastResult().err != nil
}

func (w *damageWatch) repair(ctx context.Context) {
	c := w.copy
	if w.unclean(ctx) {
		c.Task("repeat the deletions of a replica").Report(ctx, c.repeatDeletions(ctx))
	}
	// Other brokers usually repair damage at once, and a replica removes an entry just before it records the deletion.
	if w.retry.IsZero() && c.repairs.lastResult().err == nil {
		if c.mayMissEntries(ctx) {
			w.retry = time.Now()
		}
		return
	}
	if c.repairEntries(ctx, c.repairHolders(), nil).err != nil {
		w.retry = time.Now().Add(w.backoff.Next())
		return
	}
	w.retry = time.Time{}
	w.backoff.Reset()
}

// unclean reports whether the copy is a replica whose shard has lost changes, and that this broker leads. Recovery deals with an origin.
func (w *damageWatch) unclean(ctx context.Context) bool {
	if !w.leads || w.copy.IsOwn() {
		return false
	}
	unclean, _ := w.copy.manager.Broker.Store().Unclean(ctx, w.copy.ID) // the next poll asks again
	return unclean
}

// repeatDeletions removes the entries of recorded deletions again. The link restores everything else that a replica may have lost.
func (c *Copy) repeatDeletions(ctx context.Context) error {
	held, err := c.Lookup(ctx)
	if err == nil {
		err = held.EraseDeleted(ctx)
	}
	if err != nil {
		return err
	}
	return c.manager.Broker.Store().Recovered(ctx, c.ID)
}

// mayMissEntries reports whether the copy lacks entries without a recorded reason, or whether that is unknown.
func (c *Copy) mayMissEntries(ctx context.Context) bool {
	r, err := c.newCopyRepair(ctx)
	if err != nil {
		return true
	}
	missing, err := r.missing(ctx)
	return err != nil || len(missing) > 0
}
