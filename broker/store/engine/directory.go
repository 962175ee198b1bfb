package engine

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"geomq/broker/store/shard"
	"geomq/geo"
)

// The names of shards are also those of their directories, except for the first:
//
//	local@BROKER   a broker's shard with one copy, in the directory "local"
//	control        the shard that has a member on every broker
//	r3-RANDOM      a shard for parts with 3 copies; the name is random, so that a lost directory cannot cause its reuse
const (
	soloDir      = "local"
	soloPrefix   = soloDir + "@"
	controlShard = "control"
)

func soloShard(broker string) string { return soloPrefix + broker }

func brokerOfSolo(name string) (broker string, isSolo bool) {
	return strings.CutPrefix(name, soloPrefix)
}

func newShardName(copies int) string { return fmt.Sprintf("r%d-%x", copies, shard.NewID()) }

// copiesOf returns the Placement.Copies of a shard's parts, or 0 if the name is not a shard's.
func copiesOf(name string) int {
	switch {
	case name == controlShard:
		return Everywhere
	case strings.HasPrefix(name, soloPrefix):
		return 1
	}
	class, _, _ := strings.Cut(name, "-")
	digits, isReplicated := strings.CutPrefix(class, "r")
	if copies, err := strconv.Atoi(digits); isReplicated && err == nil && copies > 1 {
		return copies
	}
	return 0
}

// directoryID is the part of the control shard whose metadata is the directory. It has no origin, so no Request can name it.
var directoryID = geo.CommitLog{Log: "directory", Queue: geo.SoleQueue}

// The directory has these keys. The stage begins with the version of the format.
//
//	stage        "1:shards" once the shards have been rebuilt, and "1:complete" once the parts have been too
//	shards       the replicated shards in the order of their creation, as JSON: [{"Name": ..., "Brokers": [...]}]
//	part/NAME    the part's shard
//	removal/NAME while the part is being removed, the fence of the last attempt
//	move/NAME    while the part is moving, a moveRecord as JSON
const (
	keyStage      = "stage"
	keyShards     = "shards"
	partPrefix    = "part/"
	removalPrefix = "removal/"
	movePrefix    = "move/"

	stageShards   = "1:shards"
	stageComplete = "1:complete"
)

func partKey(id geo.CommitLog) string    { return partPrefix + id.Stream() }
func removalKey(id geo.CommitLog) string { return removalPrefix + id.Stream() }
func moveKey(id geo.CommitLog) string    { return movePrefix + id.Stream() }

// keysOf returns all keys that the directory may have for a part.
func keysOf(id geo.CommitLog) []string { return []string{partKey(id), removalKey(id), moveKey(id)} }

type shardRecord struct {
	Name    string
	Brokers []string
}

func encodeShards(shards []shardRecord) string {
	text, _ := json.Marshal(shards) // it is plain data
	return string(text)
}

// directory is a broker's copy of the directory, with its list of the region's brokers. It is immutable, and may be outdated.
type directory struct {
	region []string // sorted, so that all brokers agree on the order
	info   shard.Info
	// stage is "" if the directory has to be rebuilt.
	stage  string
	shards []shardRecord
	// placements has the brokers of the control shard, and of the others unless they have to be rebuilt.
	placements map[string][]string
	// leaders has the broker that should lead each of those shards.
	leaders map[string]string
	// partCounts returns the number of parts in each shard.
	partCounts func() map[string]int
}

func newDirectory(region []string, info shard.Info) *directory {
	d := &directory{region: distinct(region), info: info, placements: map[string][]string{}, leaders: map[string]string{}}
	d.partCounts = sync.OnceValue(d.countParts)
	if d.isStandalone() {
		return d
	}
	slices.Sort(d.region)
	d.placements[controlShard] = d.region
	d.leaders[controlShard] = d.region[0]
	if !info.Unclean {
		d.stage = info.Metadata[keyStage]
	}
	_ = json.Unmarshal([]byte(info.Metadata[keyShards]), &d.shards) // a new directory has none
	if d.stage != stageShards && d.stage != stageComplete {
		return d
	}
	for _, s := range d.shards {
		d.placements[s.Name] = s.Brokers
		d.leaders[s.Name] = d.leastLeading(s.Brokers, copiesOf(s.Name))
	}
	return d
}

func (d *directory) countParts() map[string]int {
	counts := map[string]int{}
	for key, name := range d.info.Metadata {
		if strings.HasPrefix(key, partPrefix) {
			counts[name]++
		}
	}
	return counts
}

func (d *directory) isStandalone() bool { return len(d.region) == 0 }

func (d *directory) isLost(broker string) bool { return !slices.Contains(d.region, broker) }

func (d *directory) isLostShard(name string) bool {
	broker, isSolo := strings.CutPrefix(name, soloPrefix)
	return isSolo && d.isLost(broker)
}

// leastLeading returns the first of the brokers that should lead the fewest shards with a number of copies, or "" if all are lost.
func (d *directory) leastLeading(brokers []string, copies int) string {
	counts := map[string]int{}
	for name, leader := range d.leaders {
		if copiesOf(name) == copies {
			counts[leader]++
		}
	}
	brokers = slices.DeleteFunc(slices.Clone(brokers), d.isLost)
	if len(brokers) == 0 {
		return ""
	}
	return slices.MinFunc(brokers, func(a, b string) int { return cmp.Compare(counts[a], counts[b]) })
}

// shardOf returns a part's shard, or "" if there is none, or if its only copy was on a broker that has left the region.
func (d *directory) shardOf(id geo.CommitLog) string {
	if d.isStandalone() {
		return ""
	}
	var buffer [128]byte // unlike partKey, this does not allocate
	name := d.info.Metadata[string(id.AppendStream(append(buffer[:0], partPrefix...)))]
	if d.isLostShard(name) {
		return ""
	}
	return name
}

// changeDirectory makes some changes, provided that the directory is complete, and that the shards and the given keys are as in d.
// Without changes, it only confirms that.
func (e *Engine) changeDirectory(ctx context.Context, d *directory, keys []string, changes map[string]string) error {
	if d.isStandalone() {
		return nil
	}
	if d.stage != stageComplete {
		return fmt.Errorf("%w: the directory of the logs is being built, which needs every broker; see geomq status", ErrUnavailable)
	}
	for _, key := range keys {
		broker, isSolo := brokerOfSolo(d.info.Metadata[key])
		if isSolo && d.isLost(broker) && e.cfg.Removed != nil && !e.cfg.Removed(broker) {
			return fmt.Errorf("%w: this broker has yet to learn that broker %s has joined", ErrUnavailable, broker)
		}
	}
	return e.compareAndSet(ctx, d, keys, changes)
}

func (e *Engine) compareAndSet(ctx context.Context, d *directory, keys []string, changes map[string]string) error {
	expected := map[string]string{}
	for _, key := range append([]string{keyStage, keyShards}, keys...) {
		expected[key] = d.info.Metadata[key]
	}
	if len(changes) == 0 && e.confirmDirectory(ctx, expected) {
		return nil
	}
	r := Request{Part: directoryID, IfOpen: true, IfMetadata: expected, Metadata: changes}
	_, err := e.forward(ctx, &call{Op: opChange, Shard: controlShard, Request: r})
	if errors.Is(err, ErrConflict) || errors.Is(err, ErrNoPart) {
		return errOutdated
	}
	return err
}

// distinct joins lists, and keeps the first occurrence of each name.
func distinct(lists ...[]string) (names []string) {
	for _, name := range slices.Concat(lists...) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}
