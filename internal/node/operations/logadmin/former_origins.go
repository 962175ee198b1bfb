package logadmin

import (
	"fmt"
	"slices"
	"strconv"
	"sync"

	"geomq/broker/cluster"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service/logs"
)

// FormerOrigins decides which logs without an origin a region replicates. No configuration names them, so each region
// announces those that it stores in its control log. A new region, or one that has lost its disks, then fetches them.
// It is safe for concurrent use.
type FormerOrigins struct {
	Region     geo.Region
	Configured logs.Configured

	mu   sync.Mutex                            // guards kept
	kept map[geo.CommitLog]map[geo.Region]bool // false if an operator has removed the region's replica
}

// keptRecord returns the record that announces whether this region keeps its replica of a log.
func keptRecord(id geo.CommitLog, kept bool) control.Record {
	return control.Record{
		Kind: control.ReplicaKept, Key: string(control.ReplicaKept) + "/" + id.Stream(), Log: id.Stream(),
		Text: fmt.Sprintf("the replica of %s is kept: %t", id, kept), Payload: control.Payload(strconv.FormatBool(kept)),
	}
}

// Read processes a control log record of the kind ReplicaKept.
func (f *FormerOrigins) Read(from geo.Region, r control.Record) {
	id, err := geo.ParseCommitLog(r.Log)
	if err != nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.kept == nil {
		f.kept = map[geo.CommitLog]map[geo.Region]bool{}
	}
	if f.kept[id] == nil {
		f.kept[id] = map[geo.Region]bool{}
	}
	f.kept[id][from] = r.Payload == "true"
}

// Includes reports whether this region holds the log of id, but the origin of id no longer does.
func (f *FormerOrigins) Includes(id geo.CommitLog) bool {
	if id.Compacted() || id.Origin == logs.ViewRegion {
		return false
	}
	log, named := f.Configured.Named(id.Log)
	return named && slices.Contains(log.Regions, f.Region) && !slices.Contains(log.Regions, id.Origin)
}

// announced returns this region's last announcement about a log.
func (f *FormerOrigins) announced(id geo.CommitLog) (kept, found bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	kept, found = f.kept[id][f.Region]
	return kept, found
}

// removedIn reports whether an operator has removed a region's replica of a log.
func (f *FormerOrigins) removedIn(id geo.CommitLog, region geo.Region) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	kept, found := f.kept[id][region]
	return found && !kept
}

// wanted returns the logs without an origin that this region stores, or that another region keeps. That may be the
// former origin, if it is among the deployment's members.
func (f *FormerOrigins) wanted(held []cluster.Held, members []geo.Region) (wanted []geo.CommitLog) {
	for i := range held {
		wanted = append(wanted, held[i].ID)
	}
	for id, regions := range f.holders() {
		log, _ := f.Configured.Named(id.Log)
		offered := slices.ContainsFunc(regions, func(r geo.Region) bool {
			return slices.Contains(log.Regions, r) || (r == id.Origin && slices.Contains(members, r))
		})
		if offered && !slices.Contains(wanted, id) {
			wanted = append(wanted, id)
		}
	}
	return slices.DeleteFunc(wanted, func(id geo.CommitLog) bool { return !f.Includes(id) || f.removedIn(id, f.Region) })
}

// holders returns the regions that keep each log.
func (f *FormerOrigins) holders() map[geo.CommitLog][]geo.Region {
	f.mu.Lock()
	defer f.mu.Unlock()
	holders := map[geo.CommitLog][]geo.Region{}
	for id, announcements := range f.kept {
		for region, kept := range announcements {
			if kept {
				holders[id] = append(holders[id], region)
			}
		}
	}
	return holders
}

// syncFormerOrigins starts and stops the workers of logs without an origin, and announces those that are stored here.
func (r *RetiredLogs) syncFormerOrigins(held []cluster.Held) {
	wanted := r.Former.wanted(held, r.Settings.Current().Regions)
	for _, log := range r.Workers.Logs() {
		if r.Former.Includes(log.ID) && !slices.Contains(wanted, log.ID) {
			r.Node.StopReplica(log.ID)
		}
	}
	for _, id := range wanted {
		r.Node.StartReplica(id)
	}
	if r.Role.CheckLeader() != nil {
		return
	}
	for i := range held {
		id := held[i].ID
		kept, found := r.Former.announced(id)
		if kept || held[i].Leader != r.Config.Node {
			continue
		}
		_, named := r.Shared.Configured.Named(id.Log)
		leftHere := id.Origin == r.Region && named && r.Retired(id) // its last entries may not have been replicated
		backInUse := found && !r.Former.Includes(id) && !r.Retired(id)
		if leftHere || backInUse || slices.Contains(wanted, id) {
			r.Events.Record(keptRecord(id, true))
		}
	}
}
