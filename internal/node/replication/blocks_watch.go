package replication

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"geomq/broker"
	"geomq/broker/log/blocks"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// blockPollInterval is how often each copy is polled for new holes and unreadable entries.
	blockPollInterval = time.Second
	// blockRoundInterval is the minimum time between two checks of the same files.
	blockRoundInterval = 10 * time.Minute
	// maxLeaderless is how long a log may be without a leader before an abstaining broker becomes eligible again.
	maxLeaderless = 5 * time.Second
)

// WatchBlocks repairs the damaged block files of this broker's copies, also of those that it does not lead, until ctx is cancelled.
func (mgr *Manager) WatchBlocks(ctx context.Context) {
	if broker.UsesEngine {
		mgr.watchDamage(ctx)
		return
	}
	var repairs sync.WaitGroup
	defer repairs.Wait()
	if mgr.ScrubLimiter != nil {
		repairs.Go(func() { mgr.scrubFiles(ctx) })
	}
	slots := make(chan struct{}, 4) // each repair buffers a block file
	for watches := map[*Copy]*blockWatch{}; ctx.Err() == nil; sys.Tick(ctx, blockPollInterval) {
		before := watches
		watches = make(map[*Copy]*blockWatch, len(before))
		for _, c := range mgr.Workers.Copies() {
			if c.ID.Compacted() {
				continue
			}
			w := before[c]
			if w == nil {
				w = &blockWatch{copy: c}
			}
			watches[c] = w
			files, err := mgr.Broker.Blocks().Copy(c.ID)
			if err != nil || w.busy.Load() || !w.due(files) {
				continue
			}
			w.busy.Store(true)
			repairs.Go(func() {
				defer w.busy.Store(false)
				slots <- struct{}{}
				defer func() { <-slots }()
				w.check(ctx, files)
			})
		}
	}
}

// blockWatch decides when the files of one copy are repaired. The goroutine of check owns it while busy is set.
type blockWatch struct {
	copy *Copy
	busy atomic.Bool

	polled    bool
	started   bool   // a check has classified the holes
	absent    uint64 // at the last poll
	suspect   geo.Ranges
	confirmed bool // the previous check found the holes too
	retry     time.Time
	backoff   time.Duration

	abstaining bool
	lastLeader time.Time // when the log last had a leader, while abstaining
}

// due polls the copy, and reports whether it must be checked.
func (w *blockWatch) due(files *blocks.Copy) bool {
	if w.abstaining {
		w.abstain(files, files.SnapshotHasHole())
	}
	absent := files.Absent()
	grew := absent > w.absent
	w.absent = absent
	w.suspect = geo.Union(w.suspect, files.TakeSuspects())
	if w.copy.blocks.lastResult().err != nil || !w.retry.IsZero() {
		return !time.Now().Before(w.retry) || (grew && w.backoff > 0)
	}
	if !w.polled {
		w.polled = true
		grew = grew || files.Salvaged()
	}
	return grew || len(w.suspect) > 0 || (!w.started && files.Replicated())
}

// check repairs the copy if necessary.
func (w *blockWatch) check(ctx context.Context, files *blocks.Copy) {
	c, first := w.copy, !w.started
	missing, err := c.unexplained(ctx, files)
	if err == nil && first && files.Replicated() {
		// Leaders apply the deletion records when they open the log, but only to their own copy.
		err = c.eraseDeleted(ctx, files)
	}
	if err != nil {
		w.retry = time.Now().Add(blockPollInterval)
		return
	}
	w.started = true
	// A replica removes an entry just before it records the deletion.
	if len(missing) > 0 && !first && !w.confirmed {
		w.confirmed = true
		w.retry = time.Now()
		return
	}
	isNew := c.blocks.lastResult().err == nil && !c.manager.Config.Broker.RebuildWholeLogs
	if (len(missing) > 0 && isNew) || (first && files.SnapshotHasHole()) {
		w.beginAbstaining(files)
	}
	result := c.repairBlocks(ctx, c.blockHolders(), w.suspect)
	// The repair has turned corrupt entries into a hole, at least briefly.
	if len(missing) == 0 && isNew && (len(result.left) > 0 || (len(result.restored) > 0 && files.SnapshotHasHole())) {
		w.beginAbstaining(files)
	}
	if result.err != nil {
		w.backoff = min(max(2*w.backoff, minRepairBackoff), idleRepairBackoff)
		w.retry = time.Now().Add(w.backoff)
		return
	}
	w.suspect = nil
	w.confirmed = false
	w.retry = time.Time{}
	w.backoff = 0
}

func (w *blockWatch) beginAbstaining(files *blocks.Copy) {
	w.lastLeader = time.Now()
	w.abstain(files, true)
}

// abstain keeps this broker from leading a log whose hole it could pass on to followers, unless no other broker can lead it.
func (w *blockWatch) abstain(files *blocks.Copy, abstain bool) {
	if !files.Leaderless() {
		w.lastLeader = time.Now()
	}
	w.abstaining = abstain && files.Replicated() && time.Since(w.lastLeader) < maxLeaderless
	files.Abstain(w.abstaining)
}

// scrubFiles verifies the checksums of the block files that no Scrubber reads, until ctx is cancelled: all of a follower's, and
// the oldest and the unsealed ones of a leader.
func (mgr *Manager) scrubFiles(ctx context.Context) {
	for pause := scrubPollInterval; sys.Sleep(ctx, pause); pause = blockRoundInterval {
		for _, c := range slices.DeleteFunc(mgr.Workers.Copies(), func(c *Copy) bool { return c.ID.Compacted() }) {
			files, err := mgr.Broker.Blocks().Copy(c.ID)
			if err != nil {
				continue
			}
			extent := files.Extent()
			for next := extent.First; next <= extent.Last && ctx.Err() == nil; {
				var check blocks.Check
				var ok bool
				_ = mgr.ScrubLimiter.Read(ctx, func() int { // fails only if ctx is cancelled
					check, ok, err = files.Check(next)
					return check.Size
				})
				if err != nil || check.Damaged() {
					files.Suspect(next)
				}
				next = check.Last + 1
				if !ok {
					break
				}
				if (!files.Replicated() || c.Leads.Load()) && next > extent.First+geo.BlockSize {
					next = max(next, geo.BlockOf(extent.Last).Range().First)
				}
			}
		}
	}
}
