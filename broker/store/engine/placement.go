package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"time"

	"geomq/broker/store/shard"
	"geomq/geo"
)

// Creating a part and removing it each change the directory and a shard. A part exists only while the directory names its shard:
//
//	Create                              Remove
//	1. Read the shard's fence.          1. Read the shard's fence.
//	2. Record the part's shard.         2. Record the removal.
//	3. Create the part.                 3. Remove the part, which changes the fence.
//	                                    4. Delete both records.
//
// Steps 2 and 4 are compare-and-sets, and step 3 requires the fence of step 1. Suppose that a creation stalls after step 2, while the part
// is removed, and created in another shard. The removal has then changed the fence, so the stalled creation begins again. A stalled
// removal cannot hit a new part for the same reason. After a crash between two steps, the next call completes the operation.

// Everywhere is the number of copies of a part in the control shard. Its requests never wait behind those of ordinary parts.
const Everywhere = -1

// electionWait is how long a creation waits for a shard's leader, before it tries the next best shard.
const electionWait = 2 * time.Second

// Placement says where a part belongs.
type Placement struct {
	// Copies is the number of copies, or Everywhere.
	Copies int
	// Broker has the copy if there is only one. The default is this broker.
	Broker string
	// Brokers have the copies if there are several. By default, the engine chooses them.
	Brokers []string
}

// Create creates a part unless it exists. An existing part keeps its brokers and its configuration. The first part with some number
// of copies needs every broker to be up. After ErrUnknown, call Create again.
func (e *Engine) Create(ctx context.Context, id geo.CommitLog, p Placement, cfg shard.Config) error {
	r := Request{Part: id, Config: &cfg}
	err := r.validate()
	if err == nil {
		err = e.repeat(ctx, func(d *directory) error { return e.create(ctx, d, r, p) })
	}
	if err != nil {
		return fmt.Errorf("create %s: %w", id, err)
	}
	return nil
}

func (e *Engine) create(ctx context.Context, d *directory, r Request, p Placement) (err error) {
	id := r.Part
	keys := keysOf(id)
	name := d.shardOf(id)
	switch {
	case d.info.Metadata[removalKey(id)] != "" && !d.isStandalone():
		return cmp.Or(e.remove(ctx, d, id), errOutdated)
	case d.moveOf(id).ID != 0 && name == "":
		return errMoving
	case d.moveOf(id).ID != 0: // an empty part must not take the place of a copy that was lost
		return cmp.Or(e.changeDirectory(ctx, d, keys, nil), checkCopies(name, p))
	case name == "":
		if name, err = e.chooseShard(ctx, d, id, p); err != nil {
			return err
		}
	}
	leader, fence, err := e.locateOnce(ctx, name)
	if err != nil {
		return err
	}
	var changes map[string]string
	if d.info.Metadata[partKey(id)] != name {
		changes = map[string]string{partKey(id): name}
	}
	if err := e.changeDirectory(ctx, d, keys, changes); err != nil {
		return err
	}
	_, err = e.ask(ctx, leader, &call{Op: opCreate, Shard: name, Fence: fence, Request: r})
	if err != nil || d.shardOf(id) == "" {
		return err
	}
	return checkCopies(name, p)
}

func checkCopies(name string, p Placement) error {
	if copiesOf(name) != p.Copies {
		return fmt.Errorf("%w, in shard %s", ErrExists, name)
	}
	return nil
}

// Remove removes a part with its entries and cursors, if it exists. After ErrUnknown, call Remove again: the part may still be
// there, but the next Create would replace it.
func (e *Engine) Remove(ctx context.Context, id geo.CommitLog) error {
	err := new(Request{Part: id}).validate()
	if err == nil {
		err = e.repeat(ctx, func(d *directory) error { return e.remove(ctx, d, id) })
	}
	if err != nil {
		return fmt.Errorf("remove %s: %w", id, err)
	}
	return nil
}

func (e *Engine) remove(ctx context.Context, d *directory, id geo.CommitLog) error {
	keys := keysOf(id)
	deleted := map[string]string{partKey(id): "", removalKey(id): ""}
	if d.moveOf(id).ID != 0 && !d.isStandalone() {
		return e.abortMove(ctx, d, id)
	}
	name := e.shardOf(d, id)
	if name == "" {
		return e.changeDirectory(ctx, d, keys, deleted)
	}
	leader, fence, err := e.locate(ctx, name)
	if err != nil {
		return err
	}
	recorded := map[string]string{partKey(id): name, removalKey(id): strconv.FormatUint(fence, 16)}
	if err := e.changeDirectory(ctx, d, keys, recorded); err != nil {
		return err
	}
	if _, err := e.ask(ctx, leader, &call{Op: opRemove, Shard: name, Fence: fence, Request: Request{Part: id}}); err != nil {
		return err
	}
	if !d.isStandalone() {
		// The part is gone. If this fails, a concurrent call has taken over, or the next one deletes the records.
		_, _ = e.forward(ctx, &call{Op: opChange, Shard: controlShard, Request: Request{Part: directoryID, IfMetadata: recorded, Metadata: deleted}})
	}
	return nil
}

// repeat retries an idempotent operation with the current directory, until it succeeds, is refused, or ctx ends.
func (e *Engine) repeat(ctx context.Context, attempt func(*directory) error) error {
	temporary := []error{ErrUnavailable, ErrUnknown, ErrConflict}
	err := e.retry(ctx, func() error { return attempt(e.directory.Load()) }, temporary...)
	if isAny(err, temporary) && !errors.Is(err, ErrUnknown) { // an earlier step or attempt may have had an effect
		return fmt.Errorf("%w: %v", ErrUnknown, err)
	}
	return err
}

// chooseShard returns the shard for a new part. Of the replicated ones that have a leader, it prefers the one with the fewest parts,
// except for the queues of a log.
func (e *Engine) chooseShard(ctx context.Context, d *directory, id geo.CommitLog, p Placement) (string, error) {
	broker := cmp.Or(p.Broker, e.cfg.Broker)
	brokers := d.region
	if d.isStandalone() {
		brokers = []string{e.cfg.Broker}
	}
	switch {
	case p.Copies == Everywhere && d.isStandalone():
		return soloShard(e.cfg.Broker), nil
	case p.Copies == Everywhere:
		return controlShard, nil
	case p.Copies < 1 || p.Copies > len(brokers):
		return "", fmt.Errorf("%w: %d brokers cannot have %d copies", ErrInvalid, len(brokers), p.Copies)
	case p.Copies == 1 && !slices.Contains(brokers, broker):
		return "", fmt.Errorf("%w: the region has no broker %q", ErrInvalid, broker)
	case p.Copies == 1:
		return soloShard(broker), nil
	case p.Brokers != nil:
		return e.shardOn(ctx, d, p)
	}

	names, allUsed := d.shardsByLoad(p.Copies)
	leader := d.leastLeading(d.region, p.Copies)
	wantsNew := allUsed
	if id.Queue != geo.SoleQueue {
		leader = d.leaderOfQueue(id)
		i := slices.IndexFunc(names, func(name string) bool { return d.leaders[name] == leader })
		wantsNew = i < 0
		if !wantsNew {
			names = distinct(names[i:i+1], names)
		}
	}
	var err error
	if wantsNew && len(names) < len(d.region) {
		first := slices.Index(d.region, leader)
		err = e.addShard(ctx, d, slices.Concat(d.region[first:], d.region[:first])[:p.Copies])
		if err == nil || errors.Is(err, errOutdated) {
			return "", errOutdated
		}
	}
	for _, name := range names {
		if err = e.awaitLeader(ctx, name); err == nil {
			return name, nil
		}
	}
	return "", err
}

// leaderOfQueue assigns the queues of a log to the brokers in turn. They are created concurrently, so each would otherwise find the
// same shard to have the fewest parts.
func (d *directory) leaderOfQueue(id geo.CommitLog) string {
	first := crc32.ChecksumIEEE([]byte(string(id.Log) + "@" + string(id.Origin)))
	return d.region[(uint64(first)+uint64(id.Queue))%uint64(len(d.region))]
}

// shardsByLoad returns the shards with a number of copies, those with fewer parts first, and reports whether all have parts.
func (d *directory) shardsByLoad(copies int) (names []string, allUsed bool) {
	parts := d.partCounts()
	for _, s := range d.shards {
		if copiesOf(s.Name) == copies {
			names = append(names, s.Name)
		}
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(parts[a], parts[b]) })
	return names, len(names) == 0 || parts[names[0]] > 0
}

// shardOn returns a shard on exactly the brokers of a placement, and adds one if there is none.
func (e *Engine) shardOn(ctx context.Context, d *directory, p Placement) (string, error) {
	if len(distinct(p.Brokers)) != p.Copies || len(p.Brokers) != p.Copies || slices.ContainsFunc(p.Brokers, d.isLost) {
		return "", fmt.Errorf("%w: choose %d distinct brokers among %q", ErrInvalid, p.Copies, d.region)
	}
	for _, s := range d.shards {
		if d.satisfies(s.Name, p) {
			return s.Name, nil
		}
	}
	return "", cmp.Or(e.addShard(ctx, d, p.Brokers), errOutdated)
}

// addShard records a new shard. It fails while a broker is down, because the shard could not be founded.
func (e *Engine) addShard(ctx context.Context, d *directory, brokers []string) error {
	if _, err := e.surveyAll(ctx, d.region); err != nil {
		return err
	}
	added := shardRecord{Name: newShardName(len(brokers)), Brokers: brokers}
	return e.changeDirectory(ctx, d, nil, map[string]string{keyShards: encodeShards(append(slices.Clone(d.shards), added))})
}

func (e *Engine) awaitLeader(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, electionWait)
	defer cancel()
	return e.retry(ctx, func() error {
		_, _, err := e.locateOnce(ctx, name)
		return err
	}, ErrUnavailable)
}

// SetBrokers records the brokers of a replicated shard. Its members then move in the background, as Shards shows. Of the brokers
// that lead equally few shards, the first is to lead this one. After ErrUnknown, call SetBrokers again.
func (e *Engine) SetBrokers(ctx context.Context, name string, brokers []string) error {
	err := e.repeat(ctx, func(d *directory) error {
		if len(brokers) == 0 || len(distinct(brokers)) < len(brokers) || slices.ContainsFunc(brokers, d.isLost) {
			return fmt.Errorf("%w: choose distinct brokers among %q", ErrInvalid, d.region)
		}
		shards := slices.Clone(d.shards)
		i := slices.IndexFunc(shards, func(s shardRecord) bool { return s.Name == name })
		if i < 0 || d.placements[name] == nil {
			return cmp.Or(e.changeDirectory(ctx, d, nil, nil), fmt.Errorf("%w: the directory has no such shard", ErrInvalid))
		}
		// The parts need not have been rebuilt, because that may wait for this shard.
		shards[i].Brokers = brokers
		return e.compareAndSet(ctx, d, nil, map[string]string{keyShards: encodeShards(shards)})
	})
	if err != nil {
		return fmt.Errorf("move shard %s to %q: %w", name, brokers, err)
	}
	return nil
}
