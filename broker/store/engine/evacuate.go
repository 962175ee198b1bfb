package engine

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/broker/store/shard"
	"geomq/internal/sys"
)

// Evacuate gives a broker's members of replicated shards to other brokers. They then move in the background, as Leaving shows. A shard
// that is on all brokers keeps its member until the broker has left the region.
func (e *Engine) Evacuate(ctx context.Context, broker string) error {
	err := e.repeat(ctx, func(d *directory) error {
		shards := d.replacing(broker)
		if err := e.setShards(ctx, d, shards); err != nil || encodeShards(shards) == encodeShards(d.shards) {
			return err
		}
		return errOutdated // Leaving needs the change in this broker's copy of the directory
	})
	if err != nil {
		return fmt.Errorf("move the shards of broker %s: %w", broker, err)
	}
	return nil
}

// replaceLostBrokers keeps each shard on as many of the region's brokers as it has copies, until ctx is cancelled. The control shard's
// leader calls it.
func (e *Engine) replaceLostBrokers(ctx context.Context) {
	task := sys.Task{Name: "move shards off removed brokers"}
	for sys.Tick(ctx, time.Second) {
		d := e.directory.Load()
		var err error
		if shards := d.replacing(""); encodeShards(shards) != encodeShards(d.shards) {
			err = e.setShards(ctx, d, shards)
		}
		task.Report(ctx, err)
	}
}

// setShards does not need the parts to have been rebuilt, because that may wait for these shards.
func (e *Engine) setShards(ctx context.Context, d *directory, shards []shardRecord) error {
	if d.stage == "" {
		return errOutdated
	}
	return e.compareAndSet(ctx, d, nil, map[string]string{keyShards: encodeShards(shards)})
}

// replacing returns the shards without the lost brokers, and if possible without the evacuated one. Those that then lack members get
// the brokers with the fewest shards.
func (d *directory) replacing(evacuated string) []shardRecord {
	load := map[string]int{}
	for _, s := range d.shards {
		for _, broker := range s.Brokers {
			load[broker]++
		}
	}
	load[evacuated] = len(d.shards) + 1 // it is the last resort
	shards := slices.Clone(d.shards)
	for i, s := range shards {
		kept := slices.DeleteFunc(slices.Clone(s.Brokers), func(broker string) bool { return broker == evacuated || d.isLost(broker) })
		candidates := slices.Clone(d.region)
		slices.SortStableFunc(candidates, func(a, b string) int { return cmp.Compare(load[a], load[b]) })
		brokers := distinct(kept, candidates)
		brokers = brokers[:min(len(brokers), max(len(kept), copiesOf(s.Name)))]
		for _, added := range brokers[len(kept):] {
			load[added]++
		}
		if !isSameSet(brokers, s.Brokers) {
			shards[i].Brokers = brokers
		}
	}
	return shards
}

// Leaving returns the shards that have yet to remove a broker's member, although they are not placed on it or it has left the region.
// It includes those that have no leader to ask.
func (e *Engine) Leaving(ctx context.Context, broker string) (names []string) {
	d := e.directory.Load()
	left := map[string]bool{}
	for _, answer := range e.survey(ctx, d.region, "") {
		for _, r := range answer.Reports {
			if r.Fence != 0 && !slices.ContainsFunc(r.Members, func(m shard.Member) bool { return m.Broker == broker }) {
				left[r.Shard] = true
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.placements)) {
		if stays := slices.Contains(d.placements[name], broker) && !d.isLost(broker); !stays && !left[name] {
			names = append(names, name)
		}
	}
	return names
}
