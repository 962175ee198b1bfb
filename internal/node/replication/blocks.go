package replication

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"

	"geomq/broker"
	"geomq/broker/log/blocks"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// errWholeLogs is the reason why blocks are not repaired if the configuration says so.
var errWholeLogs = fmt.Errorf("%w, because broker.rebuild_whole_logs is set", blocks.ErrNotInPlace)

// corruptionReason marks an origin as unclean, so that its recovery records the loss of corrupt entries.
const corruptionReason = "a corrupt block file has destroyed entries that no other region has"

// repairResult is the outcome of an attempt to restore a copy's entries in place.
type repairResult struct {
	restored geo.Ranges
	left     geo.Ranges // the offsets that are still missing or corrupt
	remedy   remedy
	err      error // why they are left, or why that is unknown
}

// blockRepair is the state of the repair of one copy's block files.
type blockRepair struct {
	running sync.Mutex // held during a repair; locked before mu

	mu   sync.Mutex // guards last
	last repairResult
}

func (b *blockRepair) lastResult() repairResult {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.last
}

// RepairBlocks restores the missing entries of this broker's copy of a log, from the other brokers of its cluster and then from
// holders. It returns nil if none is left. The error wraps blocks.ErrNotInPlace if the whole log must be fetched again.
func (mgr *Manager) RepairBlocks(ctx context.Context, id geo.CommitLog, holders []geo.Region) error {
	c := mgr.Workers.CopyOf(id)
	if c == nil || id.Compacted() {
		return nil
	}
	return c.repairBlocks(ctx, holders, nil).err
}

// RepairDamage is like RepairBlocks with all holders, and also checks the block files that overlap suspect.
func (mgr *Manager) RepairDamage(ctx context.Context, id geo.CommitLog, suspect geo.Ranges) error {
	c := mgr.Workers.CopyOf(id)
	if c == nil || id.Compacted() {
		return nil
	}
	return c.repairBlocks(ctx, c.blockHolders(), suspect).err
}

// repairBlocks is like RepairBlocks, and also checks the block files that overlap suspect.
func (c *Copy) repairBlocks(ctx context.Context, holders []geo.Region, suspect geo.Ranges) repairResult {
	if broker.UsesEngine {
		return c.repairEntries(ctx, holders, suspect)
	}
	c.blocks.running.Lock()
	defer c.blocks.running.Unlock()
	files, err := c.manager.Broker.Blocks().Copy(c.ID)
	if err != nil {
		return repairResult{err: err}
	}
	last := c.blocks.lastResult()
	damaged, err := c.inspect(ctx, files, geo.Union(suspect, last.left))
	if err != nil {
		return repairResult{err: err}
	}
	var result repairResult
	if len(damaged) > 0 {
		result = c.restore(ctx, files, damaged, holders)
	}
	if result.err == nil {
		result.err = files.Repaired()
	}
	if ctx.Err() == nil {
		c.recordBlocks(result)
	}
	return result
}

// restore fetches damaged entries, and plans what to do about the rest.
func (c *Copy) restore(ctx context.Context, files *blocks.Copy, damaged geo.Ranges, holders []geo.Region) repairResult {
	f := blockFetch{copy: c, target: blockTarget{files}, files: files, damaged: damaged}
	if c.manager.Config.Broker.RebuildWholeLogs {
		f.note(errWholeLogs)
	} else {
		f.run(ctx, holders)
	}
	result := repairResult{restored: f.restored, left: geo.Minus(damaged, f.restored), remedy: remedyRetry}
	if result.err = c.afterFetch(ctx, &f); result.err != nil {
		return result
	}
	for result.remedy = remedyTrim; result.remedy == remedyTrim; {
		left, err := c.inspect(ctx, files, result.left)
		if err != nil {
			return repairResult{restored: f.restored, left: result.left, remedy: remedyRetry, err: err}
		}
		result.left = left
		facts := f.facts(left)
		if result.remedy = chooseRemedy(facts); result.remedy == remedyTrim {
			c.Logger.Warn("the log's oldest entries are gone, and no other holder has them", "offsets", facts.front.String())
			files.DropFront()
		}
	}
	if result.remedy == remedyNone {
		c.Update(func(s *logs.State) { s.Incomplete = "" })
		return result
	}
	result.err = fmt.Errorf("offsets %s of %s are missing or corrupt in %s, and could not be restored: %w", result.left.Brief(), c.ID, c.holderName(), f.problem())
	return result
}

// afterFetch reports the restored entries, and removes the deleted ones among them.
func (c *Copy) afterFetch(ctx context.Context, f *blockFetch) error {
	if len(f.restored) == 0 {
		return nil
	}
	// A lost file may have held the tombstones of older entries, and an entry may have been deleted while it was fetched.
	if err := c.eraseDeleted(ctx, f.files); err != nil {
		return err
	}
	c.reportRestored(f.restored, geo.Names(f.sources))
	return nil
}

// maxEventRanges keeps an event below the size limit of a control record.
const maxEventRanges = 1000

// recordRepaired records the event of a repair, with its offsets as data.
func (c *Copy) recordRepaired(text string, offsets geo.Ranges) {
	if n := maxEventRanges - 1; len(offsets) > maxEventRanges {
		offsets = append(offsets[:n:n], geo.Range{First: offsets[n].First, Last: offsets[len(offsets)-1].Last})
	}
	data, _ := json.Marshal(map[string]geo.Ranges{"offsets": offsets}) // cannot fail: only numbers
	c.Events.Record(control.Record{Kind: control.LogRepaired, Key: c.Key(control.LogRepaired), Log: c.ID.Stream(), Text: text, Payload: control.Payload(data)})
}

// inspect returns the missing offsets. It first checks the block files that overlap suspect or border on a hole, and turns their
// corrupt entries into holes. Other holders can then fetch the rest of such a file, even if they are damaged too.
func (c *Copy) inspect(ctx context.Context, files *blocks.Copy, suspect geo.Ranges) (geo.Ranges, error) {
	missing, err := c.unexplained(ctx, files)
	if err != nil {
		return nil, err
	}
	for _, hole := range missing {
		suspect = geo.Union(suspect, geo.RangesOf([]geo.Offset{hole.First - 1, hole.Last + 1}))
	}
	var corrupt geo.Ranges
	var next geo.Offset
	changed := false
	for _, r := range geo.Minus(suspect, missing).Intersect(files.Extent().Range()) {
		for next = max(next, r.First); next <= r.Last && ctx.Err() == nil; {
			check, ok, err := files.Check(next)
			if err != nil {
				return nil, err
			}
			if !ok {
				break
			}
			if check.Damaged() {
				c.excise(files, next, check)
				changed = true
			}
			corrupt = geo.Union(corrupt, check.Corrupt)
			next = check.Last + 1
		}
	}
	if changed {
		missing, err = c.unexplained(ctx, files)
	}
	return geo.Union(missing, corrupt), cmp.Or(err, ctx.Err())
}

// excise removes the corrupt entries from the block file at an offset. If that fails, so does the repair, which reports them.
func (c *Copy) excise(files *blocks.Copy, at geo.Offset, check blocks.Check) {
	if c.manager.Config.Broker.RebuildWholeLogs {
		return
	}
	c.Logger.Warn("rewriting a damaged block file; check the disk", "offset", at, "corrupt", check.Corrupt.Brief())
	if err := files.Excise(at); err != nil {
		c.Logger.Warn("could not remove the corrupt entries from a block file", "offsets", check.Corrupt.Brief(), "error", err)
	}
}

// unexplained returns the offsets that this broker's copy is missing without a recorded reason, and updates its lost front.
func (c *Copy) unexplained(ctx context.Context, files *blocks.Copy) (geo.Ranges, error) {
	absent, err := files.Missing()
	if err != nil {
		return nil, err
	}
	front, extent := files.NotedFront(), files.Extent()
	if front.Len() == 0 && len(geo.Classify(absent, extent.First, geo.Reasons{Epochs: extent.Epochs})) == 0 {
		return nil, nil // reading the other reasons takes a request
	}
	held, err := c.Lookup(ctx)
	if err != nil {
		return nil, err
	}
	reasons, err := held.Reasons(ctx, extent.Epochs)
	if err != nil {
		return nil, err
	}
	floor := geo.FloorAfterLoss(front, extent.First, reasons)
	if floor < extent.First {
		front.Last = extent.First - 1
		absent = absent.Add(front)
		if err := files.SetFront(front); err != nil {
			return nil, err
		}
	}
	missing := geo.Classify(absent, floor, reasons)
	if front.Len() > 0 && len(missing.Intersect(front)) == 0 {
		files.DropFront()
	}
	return missing, nil
}

// eraseDeleted removes the entries whose deletion is recorded from this broker's copy.
func (c *Copy) eraseDeleted(ctx context.Context, files *blocks.Copy) error {
	deletions, err := c.Store.Records.Provisional.WithNumbered(ctx, c.ID)
	if err != nil || len(deletions) == 0 {
		return err
	}
	missing, err := files.Missing()
	if err != nil {
		return err
	}
	return files.Erase(geo.Minus(geo.Deleted(deletions).Intersect(files.Extent().Range()), missing))
}

// recordBlocks publishes the result of a repair. If it has changed, it records an event, and has the origin record a loss.
func (c *Copy) recordBlocks(result repairResult) {
	b := &c.blocks
	b.mu.Lock()
	before := b.last
	b.last = result
	b.mu.Unlock()
	changed := !slices.Equal(before.left, result.left)
	if changed && len(result.left) > 0 {
		c.Logger.Error("damaged block files could not be repaired, retrying", "error", result.err)
		c.Event(control.LogDamaged, result.err.Error())
	}
	if scrubber := c.lastScrubber(); changed && len(result.left) == 0 && scrubber != nil { // their loss may have been recorded
		scrubber.Recheck()
	}
	if result.remedy == remedyWriteOff && (changed || before.remedy != remedyWriteOff) {
		if err := c.manager.Workers.Reopen(c.ID, corruptionReason); err != nil {
			c.Logger.Error("could not start the recovery that records the loss; restart the node", "error", err)
		}
	}
}

// showBlocks adds the damage that could not be repaired to log.
func (c *Copy) showBlocks(log *api.Log) {
	log.Lacking = geo.Union(log.Lacking, c.blocks.lastResult().left)
}

// holderName names this broker's copy in messages.
func (c *Copy) holderName() string {
	if c.manager.Role.Alone() {
		return string(c.Region)
	}
	return c.manager.Config.Node
}

// blockHolders returns all holders outside this broker's cluster. A master also has its slaves.
func (c *Copy) blockHolders() (holders []geo.Region) {
	if cfg := c.manager.Config; c.IsOwn() && c.IsOrigin() {
		for _, node := range cfg.Broker.Nodes {
			if node != cfg.Node {
				holders = append(holders, geo.Region(node))
			}
		}
		return append(holders, c.OtherRegions()...)
	}
	return c.holders()
}

// Evict implements scrub.Repairer.
func (c *Copy) Evict(r geo.Range) {
	if files, err := c.manager.Broker.Blocks().Copy(c.ID); err == nil {
		files.Evict(r)
	}
}

// Repair implements scrub.Repairer.
func (c *Copy) Repair(ctx context.Context, r geo.Range) bool {
	return len(c.repairBlocks(ctx, c.blockHolders(), geo.Ranges{r}).restored) > 0 // it reports what is left
}

// Replace implements scrub.Repairer.
func (c *Copy) Replace(ctx context.Context, entries []entry.Entry) bool {
	c.blocks.running.Lock()
	defer c.blocks.running.Unlock()
	files, err := c.manager.Broker.Blocks().Copy(c.ID)
	if err != nil || c.manager.Config.Broker.RebuildWholeLogs || len(entries) == 0 {
		return false
	}
	if err := errors.Join(files.Fill(entries), c.eraseDeleted(ctx, files)); err != nil {
		c.Logger.Debug("could not replace corrupt entries; their patch is served instead", "error", err)
		return false
	}
	c.reportReplaced(entries)
	return true
}
