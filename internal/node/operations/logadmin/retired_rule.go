package logadmin

import (
	"fmt"
	"slices"

	"geomq/broker"
	"geomq/geo"
	"geomq/internal/node/service/logs"
)

// RetirementRule decides which logs are retired in a region.
type RetirementRule struct {
	Region     geo.Region
	Configured logs.Configured
	Former     *FormerOrigins
}

// Retired reports whether the region's configuration excludes the log or view. A replica whose origin has left the
// log is retired only once an operator removes it.
func (r RetirementRule) Retired(id geo.CommitLog) bool {
	if id.Compacted() { // package kv manages those
		return false
	}
	log, named := r.Configured.Named(id.Log)
	if !named || !slices.Contains(log.Regions, r.Region) {
		return true
	}
	return r.Former.Includes(id) && r.Former.removedIn(id, r.Region)
}

// why explains how the configuration excludes the log.
func (r RetirementRule) why(id geo.CommitLog) string {
	log, named := r.Configured.Named(id.Log)
	if !named {
		return fmt.Sprintf("its configuration has no log %s", id.Log)
	}
	return fmt.Sprintf("its configuration gives %s the regions %s", id.Log, geo.Names(log.Regions))
}

// Topics returns the topics of the retired logs in a data directory, which must be blocked when the broker starts.
// Topics in taken now belong to other logs, and are omitted.
func (r RetirementRule) Topics(dir string, taken []geo.Topic) (shut []geo.Topic, err error) {
	there, err := broker.Topics(dir)
	for id, topics := range there {
		if !r.Retired(id) {
			continue
		}
		for _, topic := range topics {
			if !slices.Contains(taken, topic) && !slices.Contains(shut, topic) {
				shut = append(shut, topic)
			}
		}
	}
	return shut, err
}
