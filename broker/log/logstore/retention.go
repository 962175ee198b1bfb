package logstore

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/log/part"
	"geomq/broker/server/jsapi"
	"geomq/broker/store/engine"
	"geomq/geo"
	"geomq/geo/chunk"
	"geomq/internal/sys"
)

const (
	// retentionInterval is the time for which a log may exceed its limits. It grows by as much for every partsPerInterval.
	retentionInterval = 200 * time.Millisecond
	partsPerInterval  = 1000
	// retentionBatch is how much is read at once to find the entries that exceed a limit on size or count.
	retentionBatch = 256 << 10
)

// noLimits stands for the definition of a part that is not a log.
var noLimits server.StreamConfig

// enforceRetention trims the parts that this broker leads, until ctx is cancelled.
func (s *Store) enforceRetention(ctx context.Context, e *engine.Engine) {
	task := sys.Task{Name: "enforce the retention of logs"}
	for interval := retentionInterval; sys.Tick(ctx, interval); {
		trims, visited := s.dueTrims(e, time.Now())
		interval = retentionInterval * time.Duration(1+visited/partsPerInterval)
		errs := make([]error, len(trims))
		indexes := make([]int, len(trims))
		for i := range indexes {
			indexes[i] = i
		}
		forEach(indexes, func(i int) {
			if err := s.do(ctx, trims[i]); !isConflict(err) {
				errs[i] = jsapi.IgnoreNoStream(err)
			}
		})
		task.Report(ctx, errors.Join(errs...))
	}
}

// dueTrims returns a request for each part that has offsets to remove. It fails if the part's limits have changed meanwhile.
func (s *Store) dueTrims(e *engine.Engine, now time.Time) (trims []engine.Request, visited int) {
	s.replacing.RLock()
	defer s.replacing.RUnlock()
	for info := range e.Led() {
		visited++
		store, err := e.Open(info.ID)
		if err != nil {
			continue
		}
		extent := store.Extent()
		if extent.Len() == 0 {
			continue
		}
		limits, err := s.definitions.of(info)
		if err != nil {
			limits = &noLimits
		}
		if s.cfg.MaxAge != nil && hasExpired(&extent, limits.MaxAge, now) && !e.Replicated(info.ID) {
			limits = new(*limits) // it is shared
			limits.MaxAge = s.cfg.MaxAge(info.ID, limits.MaxAge)
		}
		if first := s.firstToKeep(info.ID, store, &extent, limits, now); first > extent.First {
			unchanged := map[string]string{definitionKey: info.Metadata[definitionKey]}
			trims = append(trims, engine.Request{Part: info.ID, IfMetadata: unchanged, Trim: first})
		}
	}
	return trims, visited
}

// hasExpired reports whether the first entry is older than a limit, which is 0 for none.
func hasExpired(extent *part.Extent, maxAge time.Duration, now time.Time) bool {
	return maxAge > 0 && extent.Entries > 0 && now.Sub(extent.FirstTime) > maxAge
}

// firstToKeep returns the first offset that the limits retain or that is still needed, and that is not a hole.
func (s *Store) firstToKeep(id geo.CommitLog, store part.Store, extent *part.Extent, limits *server.StreamConfig, now time.Time) geo.Offset {
	first := extent.First
	if hasExpired(extent, limits.MaxAge, now) {
		first = store.OffsetAt(now.Add(-limits.MaxAge))
	}
	permitted := extent.Last + 1
	if due := max(first, estimateWithinSize(extent, limits)); due > extent.First && s.cfg.PermitTrim != nil {
		permitted = max(s.cfg.PermitTrim(id, due), extent.First)
	}
	first = min(max(first, firstWithinSize(store, extent, limits, permitted)), permitted)
	if extent.Absent == 0 || first > extent.Last {
		return first
	}
	err := store.Subjects(geo.Range{First: first, Last: first}, func(geo.Offset, string) bool { return false })
	if hole, isHole := errors.AsType[*part.HoleError](err); isHole && !hole.Corrupt {
		return hole.Offsets.Last + 1
	}
	return first
}

// estimateWithinSize is like firstWithinSize, but reads nothing, because a log may exceed its limits by far and for long. It includes the limits
// that a fence has suspended: a log that was fenced for exceeding them would otherwise seem to be within them.
func estimateWithinSize(extent *part.Extent, definition *server.StreamConfig) geo.Offset {
	limits := definition
	if logdef.IsFenced(definition) {
		limits = new(logdef.Unfence(*definition))
	}
	var excess uint64
	if limits.MaxMsgs > 0 && extent.Entries > uint64(limits.MaxMsgs) {
		excess = extent.Entries - uint64(limits.MaxMsgs)
	}
	if limits.MaxBytes > 0 && extent.Bytes > uint64(limits.MaxBytes) {
		share := 1 - float64(limits.MaxBytes)/float64(extent.Bytes)
		excess = max(excess, uint64(math.Ceil(share*float64(extent.Entries))))
	}
	return extent.First + geo.Offset(excess)
}

// firstWithinSize returns the first offset from which on the extent is within the limits on size and count. If a read fails, it
// returns an earlier one. It stops searching at the offset end.
func firstWithinSize(store part.Store, extent *part.Extent, limits *server.StreamConfig, end geo.Offset) geo.Offset {
	entries := int64(extent.Entries)
	bytes := int64(extent.Bytes)
	exceeds := func() bool {
		return (limits.MaxMsgs > 0 && entries > limits.MaxMsgs) || (limits.MaxBytes > 0 && bytes > limits.MaxBytes)
	}
	first := extent.First
	batch := part.Batch{Uncached: true}
	for exceeds() && first < end && !batch.End {
		if err := store.ReadBatch(first, retentionBatch, &batch); err != nil {
			return first
		}
		if current := store.Extent(); current.First != extent.First || current.Absent != extent.Absent {
			return first // the totals include entries that are gone, so others would be removed in their place
		}
		for i := 0; i < len(batch.Entries) && exceeds(); i++ {
			e := &batch.Entries[i]
			entries--
			bytes -= int64(chunk.EntryBytes(len(e.Subject), len(e.Header), len(e.Body)))
			first = e.Offset + 1
		}
	}
	return first
}

// DiskBytes is engine.Engine.DiskBytes.
func (s *Store) DiskBytes(id geo.CommitLog) int64 {
	if e := s.engine.Load(); e != nil {
		return e.DiskBytes(id)
	}
	return 0
}

// Erase is engine.Engine.Erase.
func (s *Store) Erase(ctx context.Context) error {
	if e := s.engine.Load(); e != nil {
		return e.Erase(ctx)
	}
	return errStopped
}
