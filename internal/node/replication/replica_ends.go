package replication

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/wan"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// replicaEnds tracks the last offsets of a log's replicas while this node leads the log. It stores them in the region's
// control log, so that the backlog of an unreachable region is still known after a restart or a change of leader.
type replicaEnds struct {
	log        *logs.Log
	controlLog service.ControlLog
	caughtUp   <-chan struct{} // closed once controlLog has read the records of earlier leaders

	current map[geo.Region]geo.Offset
	stored  map[geo.Region]geo.Offset // nil until it is loaded
}

func newReplicaEnds(log *logs.Log, controlLog service.ControlLog) *replicaEnds {
	e := &replicaEnds{log: log, controlLog: controlLog}
	if log.IsOrigin() {
		e.caughtUp = controlLog.PutReliable(control.Record{}, nil)
	} else {
		e.stored = map[geo.Region]geo.Offset{} // a replica's record is its backlogRecord
	}
	return e
}

// poll returns the last offsets of the regions that respond.
func (e *replicaEnds) poll(ctx context.Context, regions []geo.Region) map[geo.Region]geo.Offset {
	ctx, cancel := wan.WithTimeout(ctx, logs.QueryTimeout, e.log.Querier, regions...)
	defer cancel()
	replies, _ := e.log.QueryAll(ctx, regions)
	ends := map[geo.Region]geo.Offset{}
	for region, state := range replies {
		ends[region] = state.Extent.Last
	}
	return ends
}

// update takes the replies of some of the regions. Any other keeps its last known offset, or 0 if it never had one.
// update reports false if it needs the stored offsets, and the control log has not been read yet.
func (e *replicaEnds) update(regions []geo.Region, replies map[geo.Region]geo.Offset) bool {
	e.load()
	next := map[geo.Region]geo.Offset{}
	for _, region := range regions {
		end, known := replies[region]
		if !known {
			end, known = e.current[region]
		}
		if !known && e.stored == nil {
			return false
		}
		if !known {
			end = e.stored[region]
		}
		next[region] = end
	}
	e.current = next
	return true
}

func (e *replicaEnds) load() {
	if e.stored != nil {
		return
	}
	select {
	case <-e.caughtUp:
	default:
		return
	}
	e.stored = map[geo.Region]geo.Offset{}
	r, _ := e.controlLog.Last(e.log.Key(control.ReplicaEnds))
	_ = json.Unmarshal([]byte(r.Payload), &e.stored) // without a valid record, the replicas count as empty
}

// store records the offsets if one of them has moved by more than step.
func (e *replicaEnds) store(step uint64) {
	moved := false
	for region, end := range e.current {
		distance := max(end, e.stored[region]) - min(end, e.stored[region])
		moved = moved || uint64(distance) > step
	}
	if moved {
		e.write()
	}
}

// storeSilent records the offsets if that of a region without a reply has changed.
func (e *replicaEnds) storeSilent(replies map[geo.Region]geo.Offset) {
	for region, end := range e.current {
		if _, replied := replies[region]; !replied && end != e.stored[region] {
			e.write()
			return
		}
	}
}

func (e *replicaEnds) write() {
	if e.stored == nil || !e.log.IsOrigin() {
		return
	}
	e.stored = maps.Clone(e.current)
	payload, _ := json.Marshal(e.stored) // plain data
	e.log.Events.Record(control.Record{
		Kind: control.ReplicaEnds, Key: e.log.Key(control.ReplicaEnds),
		Text: fmt.Sprintf("the replicas of %s have advanced", e.log.ID), Payload: control.Payload(payload),
	})
}
