package replication

import (
	"encoding/json"
	"fmt"
	"maps"

	"geomq/geo"
	"geomq/geo/control"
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
	return &replicaEnds{log: log, controlLog: controlLog, caughtUp: controlLog.PutReliable(control.Record{}, nil)}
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
	if !moved || e.stored == nil {
		return
	}
	e.stored = maps.Clone(e.current)
	payload, _ := json.Marshal(e.stored) // plain data
	e.log.Events.Record(control.Record{
		Kind: control.ReplicaEnds, Key: e.log.Key(control.ReplicaEnds),
		Text: fmt.Sprintf("the replicas of %s have advanced", e.log.ID), Payload: control.Payload(payload),
	})
}
