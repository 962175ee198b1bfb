package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/broker/store/shard"
	"geomq/geo"
	"geomq/internal/sys"
)

const rebuildInterval = 100 * time.Millisecond

// rebuildDirectory returns once the directory is complete. The control shard's leader calls it, because after a founding the directory
// is missing, or may be older than the shards. Each step is a request of this term, so a deposed leader changes nothing.
//
//  1. Record the shards that any broker has. The brokers now place them, so that each gets a leader.
//  2. Ask each leader for its parts. That changes its fence, and so ends the creations, removals and moves that the old directory has allowed.
//  3. Record those parts, and the moves that have to be settled.
func (t *term) rebuildDirectory(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // it ends the report
	sys.Task{Name: "rebuild the directory of the logs"}.Retry(ctx, rebuildInterval, func() error {
		for {
			info, exists := t.replica.Part(directoryID)
			d := newDirectory(t.replica.engine.directory.Load().region, info)
			c := &call{Op: opChange, Request: Request{Part: directoryID, Epoch: 1}}
			var err error
			switch {
			case d.stage == stageComplete, d.isStandalone():
				return nil
			case !exists:
				c = &call{Op: opCreate, Request: Request{Part: directoryID, Config: &shard.Config{}}}
			case d.stage == "":
				c.Request.Metadata, err = t.replica.engine.findShards(ctx, d)
			case d.stage == stageShards:
				c.Request.Metadata, err = t.replica.engine.findParts(ctx, d)
			default:
				err = fmt.Errorf("its format %q is unknown; run the release that has written it", d.stage)
			}
			if err != nil {
				return err
			}
			if _, err := t.write(ctx, c); err != nil {
				return err
			}
		}
	})
}

// findShards returns the changes of step 1.
func (e *Engine) findShards(ctx context.Context, d *directory) (changes map[string]string, _ error) {
	reports, err := e.surveyAll(ctx, d.region)
	if err != nil {
		return nil, err
	}
	newest := map[string]shardReport{}
	for _, r := range reports {
		other, known := newest[r.Shard]
		isNewer := cmp.Or(r.Generation.Compare(other.Generation), cmp.Compare(r.Applied, other.Applied)) > 0
		if copiesOf(r.Shard) > 1 && (!known || isNewer) {
			newest[r.Shard] = r
		}
	}
	shards := slices.Clone(d.shards)
	for _, name := range slices.Sorted(maps.Keys(newest)) {
		i := slices.IndexFunc(shards, func(s shardRecord) bool { return s.Name == name })
		if i < 0 {
			i = len(shards)
			shards = append(shards, shardRecord{Name: name})
		}
		shards[i].Brokers = d.restoredBrokers(shards[i], newest[name].Members)
	}
	return map[string]string{keyShards: encodeShards(shards), keyStage: stageShards}, nil
}

// restoredBrokers returns the placement that moves no member. If a move was interrupted, it keeps the members that were added last.
func (d *directory) restoredBrokers(recorded shardRecord, members []shard.Member) []string {
	var current []string
	for _, member := range slices.Backward(members) {
		current = distinct(current, []string{member.Broker})
	}
	if len(current) > 0 && isSameSet(current, recorded.Brokers) {
		return recorded.Brokers
	}
	brokers := slices.DeleteFunc(distinct(current, recorded.Brokers, d.region), d.isLost)
	return brokers[:min(len(brokers), copiesOf(recorded.Name))]
}

// findParts returns the changes of step 3.
func (e *Engine) findParts(ctx context.Context, d *directory) (changes map[string]string, _ error) {
	changes = map[string]string{keyStage: stageComplete}
	for key := range d.info.Metadata {
		if strings.HasPrefix(key, partPrefix) || strings.HasPrefix(key, removalPrefix) || strings.HasPrefix(key, movePrefix) {
			changes[key] = ""
		}
	}
	names := slices.Sorted(maps.Keys(d.placements))
	for _, broker := range d.region {
		names = append(names, soloShard(broker))
	}
	copies := map[geo.CommitLog][]listedCopy{}
	for _, name := range names {
		listed, err := e.forward(ctx, &call{Op: opList, Shard: name})
		if err != nil {
			return nil, err
		}
		for _, info := range listed.Parts {
			copies[info.ID] = append(copies[info.ID], listedCopy{Info: info, shard: name})
		}
	}
	for id, all := range copies {
		chosen, move := e.chooseCopy(all)
		changes[partKey(id)] = chosen
		if move.ID != 0 {
			changes[moveKey(id)] = move.encode()
		}
	}
	return changes, nil
}

type listedCopy struct {
	shard.Info
	shard string
}

// chooseCopy returns the shard of a part's newest copy that has been open, or "". If a move was in progress, it also returns a record
// that decides for that copy.
func (e *Engine) chooseCopy(all []listedCopy) (name string, move moveRecord) {
	var chosen listedCopy
	for _, c := range all {
		isNewer := cmp.Or(c.Created.Compare(chosen.Created), cmp.Compare(c.Move.Count, chosen.Move.Count)) > 0
		if !c.Move.Incoming && (chosen.shard == "" || isNewer) {
			chosen = c
		}
	}
	// If the source is closed, the target may have been open before it lost data.
	move = moveRecord{Shards: []string{chosen.shard}, Unclean: chosen.Move.Closed}
	for _, c := range all {
		switch {
		case c.Move.Closed, c.Move.ID != 0:
			move.ID = shard.NewID()
			move.Shards = distinct(move.Shards, []string{c.shard})
		case c.shard != chosen.shard:
			e.cfg.Log.Error("a lost removal has left a log in two shards; the newer one is used, and the older one is kept",
				"log", c.ID, "shards", []string{chosen.shard, c.shard})
		}
	}
	return chosen.shard, move
}
