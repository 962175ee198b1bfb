package replication

import (
	"context"
	"errors"
	"fmt"

	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

var errNotLeader = errors.New("no other broker has sent them, and the log's leader asks the other holders")

// RepairMissing restores the missing entries of this broker's copy of a log, from the other brokers of its cluster and then from
// holders. It returns nil if none is left.
func (mgr *Manager) RepairMissing(ctx context.Context, id geo.CommitLog, holders []geo.Region) error {
	c := mgr.Workers.CopyOf(id)
	if c == nil || id.Compacted() {
		return nil
	}
	return c.repairEntries(ctx, holders, nil).err
}

// RepairDamage is like RepairMissing with all holders, and first reads the suspect offsets from the disk.
func (mgr *Manager) RepairDamage(ctx context.Context, id geo.CommitLog, suspect geo.Ranges) error {
	c := mgr.Workers.CopyOf(id)
	if c == nil || id.Compacted() {
		return nil
	}
	return c.repairEntries(ctx, c.repairHolders(), suspect).err
}

// repairHolders returns all holders outside this broker's cluster. A master also has its slaves.
func (c *Copy) repairHolders() (holders []geo.Region) {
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

// copyRepair is one attempt to repair this broker's copy of a log.
type copyRepair struct {
	*Copy
	held   logs.Stored
	files  *logstore.Copy
	extent geo.Extent
}

func (c *Copy) newCopyRepair(ctx context.Context) (*copyRepair, error) {
	r := &copyRepair{Copy: c}
	var err error
	if r.files, err = c.manager.Broker.Store().Copy(c.ID); err != nil {
		return nil, err
	}
	if r.held, err = c.Lookup(ctx); err != nil {
		return nil, err
	}
	r.extent, err = r.held.Extent(ctx)
	return r, err
}

// repairEntries restores the entries that this broker's copy is missing. It first reads the suspect offsets from the disk.
func (c *Copy) repairEntries(ctx context.Context, holders []geo.Region, suspect geo.Ranges) repairResult {
	c.repairs.running.Lock()
	defer c.repairs.running.Unlock()
	r, err := c.newCopyRepair(ctx)
	if err != nil {
		return repairResult{err: err}
	}
	for _, offsets := range geo.Union(suspect, r.files.Damaged()) { // a disk's error may have been temporary
		if err := r.files.Verify(ctx, offsets); err != nil {
			return repairResult{err: err}
		}
	}
	r.files.AwaitPeers(ctx)
	result, err := r.run(ctx, holders)
	if err != nil {
		return repairResult{restored: result.restored, err: err}
	}
	if len(result.left) == 0 && r.leads() {
		c.Update(func(s *logs.State) { s.Incomplete = "" })
	}
	c.recordResult(result)
	return result
}

func (r *copyRepair) leads() bool { return r.manager.Broker.Store().Leads(r.ID) }

// run returns an error if it is unknown which entries are left.
func (r *copyRepair) run(ctx context.Context, holders []geo.Region) (result repairResult, _ error) {
	missing, err := r.missing(ctx)
	if err != nil || len(missing) == 0 {
		return result, err
	}
	f := entryFetch{repair: r, damaged: missing}
	if r.leads() {
		f.run(ctx, holders)
	} else {
		f.note(errNotLeader)
	}
	result.restored = f.restored
	if len(f.restored) > 0 {
		r.reportRestored(f.restored, geo.Names(f.sources))
	}
	if r.ID.Compacted() && r.leads() {
		f.note(r.dropUnavailable(ctx, &f))
	}
	if result.left, err = r.missing(ctx); err != nil || len(result.left) == 0 {
		return result, err
	}
	result.remedy = chooseRemedy(damageFacts{
		missing: result.left, holders: f.states, failed: len(f.problems) > 0 || r.ID.Compacted(), corrupt: len(r.files.Damaged()) > 0,
		soleWriter: r.IsOrigin() && r.Opened() && !r.manager.Broker.Store().Replicated(r.ID) && !r.manager.Role.HasStandbys(),
	})
	result.err = fmt.Errorf("offsets %s of %s are missing or corrupt in %s, and could not be restored: %w", result.left.Brief(), r.ID, r.holderName(), f.problem())
	return result, ctx.Err()
}

// missing returns the offsets that have no readable entry and no recorded reason. A damaged chunk also covers offsets that do have a
// reason, which the leader turns into holes again.
func (r *copyRepair) missing(ctx context.Context) (geo.Ranges, error) {
	damaged := r.files.Damaged()
	absent := damaged
	if !r.ID.Compacted() && r.leads() { // all copies have the same holes
		var err error
		if absent, err = r.files.Missing(); err != nil {
			return nil, err
		}
	}
	if len(damaged) == 0 && len(geo.Minus(absent, r.extent.Epochs.Skipped())) == 0 {
		return nil, nil // reading the other reasons takes a request
	}
	explained, err := r.held.Explained(ctx, r.extent.Epochs)
	if err == nil && r.leads() {
		err = r.manager.Broker.Store().Discard(ctx, r.ID, geo.Common(damaged, explained))
	}
	return geo.Minus(absent, explained), err
}

// dropUnavailable removes the damage of a compacted log that no holder can repair. Nothing shows which of its offsets had entries. Where
// a holder has sent all that it has, compaction has removed the others. The rest is lost once all holders and brokers have answered.
func (r *copyRepair) dropUnavailable(ctx context.Context, f *entryFetch) error {
	store := r.manager.Broker.Store()
	if err := store.Discard(ctx, r.ID, geo.Common(r.files.Damaged(), f.complete)); err != nil || len(f.problems) > 0 {
		return err
	}
	lost, err := store.Lost(ctx, r.ID)
	lost = geo.Common(lost, f.damaged) // the holders were not asked for newer damage
	if err != nil || len(lost) == 0 {
		return err
	}
	if err := store.Discard(ctx, r.ID, lost); err != nil {
		return err
	}
	text := fmt.Sprintf("the records of %s among offsets %s were corrupt in %s, and have been dropped, because no other holder has them", r.ID, lost.Brief(), r.holderName())
	r.Logger.Error("records are lost; check the disk", "what", text)
	record := control.Record{Kind: control.LogDamaged, Key: fmt.Sprintf("%s/lost/%d", r.Key(control.LogDamaged), lost[0].First), Log: r.ID.Stream(), Text: text}
	if r.IsOrigin() {
		record.Payload = control.PossibleLoss
	}
	r.Events.Record(record)
	return nil
}

// store puts entries of another holder in place.
func (r *copyRepair) store(ctx context.Context, entries []entry.Entry) error {
	if err := r.verify(ctx, entries); err != nil {
		return err
	}
	return r.held.Restore(ctx, entries, false)
}

// verify returns an error if entries would complete a block that contradicts its local seal.
func (r *copyRepair) verify(ctx context.Context, entries []entry.Entry) error {
	seals, err := r.held.Seals(ctx, geo.BlockOf(entries[0].Offset), geo.BlockOf(entries[len(entries)-1].Offset))
	if err != nil {
		return err
	}
	blocks := mirror.NewBlockReader(mirror.ProveConfig{Log: r.ID, At: r.Region, Held: r.held})
	var digests mirror.BlockDigests
	var hasher entry.Hasher
	add := func(e *entry.Entry) bool {
		digests.Set(e.Offset, hasher.Entry(e))
		return true
	}
	for _, seal := range seals {
		digests.Begin(seal.Block)
		fetched := false
		for i := range entries {
			if geo.BlockOf(entries[i].Offset) == seal.Block {
				fetched = add(&entries[i])
			}
		}
		if !fetched {
			continue
		}
		if err := r.files.Read(seal.Block.Range(), add); err != nil {
			return err
		}
		if mismatch, is := errors.AsType[*mirror.BlockError](blocks.Compare(ctx, seal, &digests)); is && mismatch.Kind == mirror.Damaged {
			return fmt.Errorf("with its entries, block %d would not match its seal; compare the holders: geomq verify %s", seal.Block, r.ID)
		}
	}
	return nil
}

// sealRepairer implements scrub.Repairer.
type sealRepairer struct{ *Copy }

func (c sealRepairer) Repair(ctx context.Context, r geo.Range) {
	c.repairEntries(ctx, c.repairHolders(), geo.Ranges{r})
}

func (c sealRepairer) Replace(ctx context.Context, entries []entry.Entry) error {
	c.repairs.running.Lock()
	defer c.repairs.running.Unlock()
	held, err := c.Lookup(ctx)
	if err == nil {
		err = held.Restore(ctx, entries, true)
	}
	if err != nil {
		return err
	}
	c.reportReplaced(entries)
	return nil
}
