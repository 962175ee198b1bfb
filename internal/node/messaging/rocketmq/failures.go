package rocketmq

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
)

const (
	// failureTimeout is how long a message's failures are remembered after the last one, in case another member
	// acknowledges it. The longest delay of a retry is two hours.
	failureTimeout = 24 * time.Hour
	// failureShards is the number of control records over which a node spreads its counts, by group and stream.
	failureShards = 16
	// maxShardBytes keeps a record below the limit of the control log. It holds the latest 3,000 counts or so.
	maxShardBytes = 56 << 10
	// failuresPrefix begins the keys of these records. They have the kind of the commits, with which they are
	// loaded and pruned.
	failuresPrefix = "rocketmq.failures/"
)

// failureCounts counts how often clients have sent each message back. Each node writes its own counts to the control log,
// so they survive a restart, and the other nodes have them after a handover.
//
// The group's delivery count cannot serve: it also grows when a node crashes or a release is lost, for every message that
// clients have prefetched. A crash loses the last second of these counts instead, so a message can be retried too often,
// but never becomes a dead letter too early.
type failureCounts struct {
	region geo.Region
	node   string

	mu     sync.Mutex
	shards [failureShards]failureShard
}

type failureShard struct {
	own     map[failureKey]failureCount
	changed bool  // own differs from the last record
	version int64 // of that record; 0 if this run has neither read nor written one
	// others has the latest record of each other node, by its key.
	others map[string]receivedFailures
}

type receivedFailures struct {
	version int64
	counts  map[failureKey]failureCount
}

type failureKey struct {
	part   string // the stream and the consumer
	offset uint64
}

type failureCount struct {
	n    int
	last time.Time
}

// failureRecord is the payload of a control record.
type failureRecord struct {
	Shard   int   `json:"shard"`
	Version int64 `json:"version"`
	// Failures has the counts by part and offset.
	Failures map[string]map[uint64]int `json:"failures"`
}

// locate returns the key of a message, and its shard. The caller must hold f.mu.
func (f *failureCounts) locate(l *lease) (failureKey, *failureShard) {
	key := failureKey{l.part.stream + "/" + l.part.consumer, l.offset}
	return key, &f.shards[crc32.ChecksumIEEE([]byte(key.part))%failureShards]
}

// before returns how often a message failed before this delivery.
func (f *failureCounts) before(l *lease) int {
	if l.deliveries <= 1 {
		return 0
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	key, shard := f.locate(l)
	n := shard.own[key].n
	for _, other := range shard.others {
		if count := other.counts[key]; time.Since(count.last) < failureTimeout {
			n = max(n, count.n)
		}
	}
	// A group that was reset counts its deliveries from 1 again.
	return min(n, l.deliveries-1)
}

// add records that a delivery has failed.
func (f *failureCounts) add(l *lease, now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	key, shard := f.locate(l)
	if shard.own == nil {
		shard.own = map[failureKey]failureCount{}
	}
	shard.own[key] = failureCount{l.failures + 1, now}
	shard.changed = true
}

// forget removes the count of a message that was acknowledged. That is not worth a record of its own.
func (f *failureCounts) forget(l *lease) {
	if l.failures == 0 {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	key, shard := f.locate(l)
	delete(shard.own, key)
}

func (f *failureCounts) recordKey(shard int) string {
	return fmt.Sprintf("%s%s/%s/%d", failuresPrefix, f.region, f.node, shard)
}

// takeUnwritten returns the records of the shards that have changed.
func (f *failureCounts) takeUnwritten(now time.Time) (records []control.Record) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i := range f.shards {
		shard := &f.shards[i]
		if !shard.changed {
			continue
		}
		shard.changed = false
		shard.version = max(shard.version+1, now.UnixMilli())
		maps.DeleteFunc(shard.own, func(_ failureKey, c failureCount) bool { return now.Sub(c.last) > failureTimeout })
		payload, _ := json.Marshal(failureRecord{Shard: i, Version: shard.version, Failures: shard.latest()}) // plain data
		records = append(records, control.Record{
			Kind: control.OffsetsCommitted, Key: f.recordKey(i), Region: f.region, At: now,
			Text: "RocketMQ consumers sent messages back", Payload: control.Payload(payload),
		})
	}
	return records
}

// latest returns as many of the node's latest counts as fit into a record.
func (s *failureShard) latest() map[string]map[uint64]int {
	keys := slices.SortedFunc(maps.Keys(s.own), func(a, b failureKey) int {
		return cmp.Or(s.own[b].last.Compare(s.own[a].last), cmp.Compare(b.offset, a.offset))
	})
	parts, size := map[string]map[uint64]int{}, 0
	for _, key := range keys {
		if size > maxShardBytes {
			break
		}
		if parts[key.part] == nil {
			parts[key.part] = map[uint64]int{}
			size += len(key.part) + len(`"":{},`)
		}
		n := s.own[key].n
		parts[key.part][key.offset] = n
		size += len(itoa(key.offset)) + len(itoa(n)) + len(`"":,`)
	}
	return parts
}

// read applies a record of any node. Records may arrive repeatedly and in any order.
func (f *failureCounts) read(r control.Record) error {
	var received failureRecord
	if err := json.Unmarshal([]byte(r.Payload), &received); err != nil {
		return err
	}
	if received.Shard < 0 || received.Shard >= failureShards {
		return fmt.Errorf("there is no shard %d", received.Shard)
	}
	counts := map[failureKey]failureCount{}
	for part, offsets := range received.Failures {
		for offset, n := range offsets {
			counts[failureKey{part, offset}] = failureCount{n, time.UnixMilli(received.Version)}
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	shard := &f.shards[received.Shard]
	own := r.Key == f.recordKey(received.Shard)
	switch {
	case own && received.Version > shard.version: // an earlier run has written it; nothing is delivered until it is read
		shard.own = counts
		shard.version = received.Version
	case !own && received.Version > shard.others[r.Key].version:
		if shard.others == nil {
			shard.others = map[string]receivedFailures{}
		}
		shard.others[r.Key] = receivedFailures{received.Version, counts}
	}
	return nil
}
