package replication

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"geomq/admin"
	"geomq/broker"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/logs"
	"geomq/internal/sys"
)

// errWholeLogs is the reason why blocks are not repaired if the configuration says so.
var errWholeLogs = fmt.Errorf("%w, because broker.rebuild_whole_logs is set", broker.ErrNotInPlace)

// damage is what is wrong with this broker's files of a log.
type damage struct {
	missing geo.Ranges // offsets without an entry and without a recorded reason
	corrupt geo.Ranges // offsets whose entry cannot be read
}

func (d damage) offsets() geo.Ranges { return geo.Union(d.missing, d.corrupt) }

// blockRepair is the state of the repair of one copy's block files.
type blockRepair struct {
	running sync.Mutex // held during a repair; locked before mu

	mu       sync.Mutex // guards the fields below
	left     damage     // after the last repair
	problem  error      // why it is left
	reported string
}

func (b *blockRepair) state() (damage, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.left, b.problem
}

// RepairBlocks restores the missing entries of this broker's copy of a log, from the other brokers of its cluster and then from
// holders. It returns nil if none is left. The error wraps broker.ErrNotInPlace if the whole log must be fetched again.
func (mgr *Manager) RepairBlocks(ctx context.Context, id geo.CommitLog, holders []geo.Region) error {
	c := mgr.Workers.CopyOf(id)
	if c == nil || id.Compacted() {
		return nil
	}
	_, err := c.repairBlocks(ctx, holders, nil)
	return err
}

// repairBlocks is like RepairBlocks, and also checks the block files that overlap suspect. It returns the restored offsets.
func (c *Copy) repairBlocks(ctx context.Context, holders []geo.Region, suspect geo.Ranges) (restored geo.Ranges, err error) {
	c.blocks.running.Lock()
	defer c.blocks.running.Unlock()
	files, err := c.manager.Broker.BlockFiles(c.ID)
	if err != nil {
		return nil, err
	}
	known, _ := c.blocks.state()
	found, err := c.inspect(ctx, files, geo.Union(suspect, known.corrupt))
	if err != nil {
		return nil, err
	}
	left, f := found, blockFetch{copy: c, files: files}
	if len(found.offsets()) > 0 {
		f.problems = []error{errWholeLogs}
		if !c.manager.Config.Broker.RebuildWholeLogs {
			f.run(ctx, found, holders)
		}
		if len(f.restored) > 0 {
			c.manager.Groups.NoteDamage(ctx, c.Log, f.restored, true)
		}
		if rest := geo.Minus(found.offsets(), f.restored); len(rest) > 0 && errors.Is(f.problem(), broker.ErrNotInPlace) {
			c.manager.Groups.NoteDamage(ctx, c.Log, rest, false) // the whole log will be fetched again
		}
		if left, err = c.afterFetch(ctx, &f, found); err != nil {
			return f.restored, err
		}
	}
	if len(left.offsets()) > 0 {
		err = fmt.Errorf("offsets %s of %s are missing or corrupt in %s, and could not be restored: %w", left.offsets().Brief(), c.ID, c.holderName(), f.problem())
	}
	if ctx.Err() == nil {
		c.recordBlocks(left, err)
	}
	return f.restored, err
}

// afterFetch completes a repair, and returns the damage that is left.
func (c *Copy) afterFetch(ctx context.Context, f *blockFetch, found damage) (damage, error) {
	if len(f.restored) > 0 {
		// A lost file may have held the tombstones of older entries, and an entry may have been deleted while it was fetched.
		if err := c.eraseDeleted(ctx, f.files); err != nil {
			return found, err
		}
		n := f.restored.Len()
		text := fmt.Sprintf("%s of %s, missing or corrupt in %s, %s restored from %s: %s",
			geo.Entries(n), c.ID, c.holderName(), geo.Are(n), geo.Names(f.sources), f.restored.Offsets())
		c.Logger.Warn("damaged block files were repaired", "what", text)
		c.recordRepaired(text, f.restored)
		if scrubber := c.lastScrubber(); scrubber != nil {
			scrubber.Recheck()
		}
	}
	if front := f.files.Front(); front.Len() > 0 && f.nobodyHas(front) {
		c.Logger.Warn("the log's oldest entries are gone, and no other holder has them", "offsets", front.String())
		f.files.DropFront()
	}
	left, err := c.inspect(ctx, f.files, found.corrupt)
	if err == nil && len(left.offsets()) == 0 {
		err = f.files.Repaired()
		c.Update(func(s *logs.State) { s.Incomplete = "" })
	}
	return left, err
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

// inspect finds the missing entries, and the corrupt ones in the block files that overlap suspect or border on a hole.
func (c *Copy) inspect(ctx context.Context, files *broker.BlockFiles, suspect geo.Ranges) (d damage, err error) {
	if d.missing, err = c.unexplained(ctx, files); err != nil {
		return d, err
	}
	for _, hole := range d.missing {
		suspect = geo.Union(suspect, geo.RangesOf([]geo.Offset{hole.First - 1, hole.Last + 1}))
	}
	var next geo.Offset
	for _, r := range suspect.Intersect(files.Extent().Range()) {
		for next = max(next, r.First); next <= r.Last && ctx.Err() == nil; {
			check, ok, err := files.Check(next)
			if !ok {
				return d, err
			}
			d.corrupt, next = append(d.corrupt, check.Corrupt...), check.Last+1
		}
	}
	d.corrupt = geo.Union(d.corrupt)
	return d, ctx.Err()
}

// unexplained returns the offsets that this broker's copy is missing without a recorded reason, and updates its lost front.
func (c *Copy) unexplained(ctx context.Context, files *broker.BlockFiles) (geo.Ranges, error) {
	front := files.NotedFront()
	missing, err := files.Missing()
	extent := files.Extent()
	if missing = geo.Minus(missing, extent.Epochs.Skipped()); err != nil || len(missing) == 0 && front.Len() == 0 {
		return nil, err
	}
	held, err := c.Lookup(ctx)
	if err != nil {
		return nil, err
	}
	explained, err := held.Explained(ctx, extent.Epochs)
	if err != nil || front.Len() == 0 {
		return geo.Minus(missing, explained), err
	}
	// If deletions and not retention have removed the entries after the front, it has not expired.
	if removed := (geo.Range{First: front.Last + 1, Last: extent.First - 1}); removed.Len() > 0 && len(explained.Without(removed)) == 0 {
		front.Last = removed.Last
		files.SetFront(front)
		missing = missing.Add(front)
	}
	if missing = geo.Minus(missing, explained); len(missing.Intersect(front)) == 0 {
		files.DropFront()
	}
	return missing, nil
}

// eraseDeleted removes the entries whose deletion is recorded from this broker's copy.
func (c *Copy) eraseDeleted(ctx context.Context, files *broker.BlockFiles) error {
	deletions, err := c.Store.Records.Deletions.All(ctx, c.ID)
	if err != nil || len(deletions) == 0 {
		return err
	}
	missing, err := files.Missing()
	if err != nil {
		return err
	}
	return files.Erase(geo.Minus(geo.Deleted(deletions).Intersect(files.Extent().Range()), missing))
}

// recordBlocks publishes the result of a repair, and records an event for new damage.
func (c *Copy) recordBlocks(left damage, problem error) {
	b := &c.blocks
	b.mu.Lock()
	before := b.reported
	b.left, b.problem, b.reported = left, problem, left.offsets().Brief()
	changed := b.reported != before
	b.mu.Unlock()
	if changed && problem != nil {
		c.Logger.Error("damaged block files could not be repaired, retrying", "error", problem)
		c.Event(control.LogDamaged, problem.Error())
	}
}

// showBlocks adds the damage that could not be repaired to log.
func (c *Copy) showBlocks(log *admin.Log) {
	left, _ := c.blocks.state()
	log.Lacking, log.Damaged = geo.Union(log.Lacking, left.missing), geo.Union(log.Damaged, left.corrupt)
}

// holderName names this broker's copy in messages.
func (c *Copy) holderName() string {
	if c.manager.Config.Broker.Clustered() || c.manager.Config.Broker.Elects() {
		return c.manager.Config.Node
	}
	return string(c.Region)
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

// scrubRepairer implements scrub.Repairer.
type scrubRepairer struct{ *Copy }

func (c scrubRepairer) Repair(ctx context.Context, r geo.Range) bool {
	restored, _ := c.repairBlocks(ctx, c.blockHolders(), geo.Ranges{r}) // it reports what is left
	return len(restored) > 0
}

func (c scrubRepairer) Replace(ctx context.Context, entries []entry.Entry) bool {
	c.blocks.running.Lock()
	defer c.blocks.running.Unlock()
	files, err := c.manager.Broker.BlockFiles(c.ID)
	if err != nil || c.manager.Config.Broker.RebuildWholeLogs || len(entries) == 0 {
		return false
	}
	if err := errors.Join(files.Fill(entries), c.eraseDeleted(ctx, files)); err != nil {
		c.Logger.Debug("could not replace corrupt entries; their patch is served instead", "error", err)
		return false
	}
	offsets := make([]geo.Offset, len(entries))
	for i := range entries {
		offsets[i] = entries[i].Offset
	}
	restored, n := geo.RangesOf(offsets), len(entries)
	c.manager.Groups.NoteDamage(ctx, c.Log, restored, true) // their checksums may have been wrong too
	c.recordRepaired(fmt.Sprintf("%s of %s did not match the seal in %s, and %s restored: %s", geo.Entries(n), c.ID, c.holderName(), geo.Are(n), restored.Offsets()), restored)
	return true
}

// maxRepairHold is how long AwaitBlocks waits for holders.
const maxRepairHold = 10 * time.Second

// AwaitBlocks tries to restore missing entries before consumer groups start, which would skip them.
func (c *Copy) AwaitBlocks(ctx context.Context) {
	files, err := c.manager.Broker.BlockFiles(c.ID)
	if err != nil || c.ID.Compacted() || files.Absent() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxRepairHold)
	defer cancel()
	for {
		_, err := c.repairBlocks(ctx, c.blockHolders(), nil)
		if err == nil || errors.Is(err, broker.ErrNotInPlace) || !sys.Sleep(ctx, minRepairBackoff) {
			return
		}
	}
}
