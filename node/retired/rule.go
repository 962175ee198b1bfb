package retired

import (
	"fmt"
	"slices"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/node/logs"
)

// Rule says which logs are retired in a region.
type Rule struct {
	Region geo.Region
	// Named finds a log of the region's configuration.
	Named func(geo.LogName) (log configs.Log, known bool)
}

// Retired tells whether the configuration gives the region no such log, or view.
func (r Rule) Retired(id geo.CommitLog) bool {
	if id.Compacted() { // package buckets looks after those of buckets
		return false
	}
	log, named := r.Named(id.Log)
	if !named || !slices.Contains(log.Regions, r.Region) {
		return true
	}
	return id.Origin != logs.ViewRegion && !slices.Contains(log.Regions, id.Origin)
}

// why says what of the configuration keeps the region from having the log.
func (r Rule) why(id geo.CommitLog) string {
	log, named := r.Named(id.Log)
	if !named {
		return fmt.Sprintf("its configuration names no log %s", id.Log)
	}
	return fmt.Sprintf("its configuration gives %s the regions %s", id.Log, geo.Names(log.Regions))
}

// Topics are those that producers could write into retired logs when the broker starts whose
// data lies in a folder. Those that another log has taken by now are its own affair.
func (r Rule) Topics(folder string, taken []geo.Topic) (shut []geo.Topic, err error) {
	there, err := broker.Topics(folder)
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
