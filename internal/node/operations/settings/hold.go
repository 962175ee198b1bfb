package settings

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
)

// peerFiles has the last known settings of the region's other nodes, by node name. It is not modified once it is shared.
type peerFiles map[string]api.KeptLogs

func (p peerFiles) equal(other peerFiles) bool {
	return maps.EqualFunc(p, other, func(a, b api.KeptLogs) bool { return reflect.DeepEqual(a, b) })
}

// hold describes a setting of this node's file that is not in effect, because another node's file keeps more.
type hold struct{ field, node string }

// keptLogs returns the settings with which a file keeps the data of its region's logs.
func keptLogs(cfg *configs.Config) api.KeptLogs {
	kept := api.KeptLogs{}
	for _, log := range slices.Concat(cfg.Logs, cfg.DelayedLogs()) {
		if !slices.Contains(log.Regions, cfg.Region) {
			continue
		}
		kept[log.Name] = api.KeptLog{
			Topics: log.Topics, View: log.View, Copies: log.Copies,
			MaxAge: log.Retention.MaxAge, MaxBytes: int64(log.Retention.MaxBytes), MaxEntries: log.Retention.MaxEntries, Hard: log.Retention.Hard,
		}
	}
	return kept
}

// apply returns cfg with each setting that can delete data at the value that keeps most, and the settings that it has changed.
func (p peerFiles) apply(cfg *configs.Config) (*configs.Config, []hold) {
	next := *cfg
	next.Logs = slices.Clone(cfg.Logs)
	var holds []hold
	for _, node := range slices.Sorted(maps.Keys(p)) {
		for i := range next.Logs {
			log := &next.Logs[i]
			other, known := settingsFor(p[node], log)
			if !known {
				continue
			}
			for _, field := range keepMore(&next, log, other) {
				holds = append(holds, hold{field: fmt.Sprintf("logs[%s].%s", log.Name, field), node: node})
			}
		}
	}
	if len(holds) == 0 {
		return cfg, nil
	}
	return &next, holds
}

// settingsFor returns another node's settings for a log. A dead-letter log that its file omits has the limits of its source.
func settingsFor(file api.KeptLogs, log *configs.Log) (other api.KeptLog, known bool) {
	if other, known = file[log.Name]; known {
		return other, true
	}
	source, isDeadLetterLog := log.Name.CutDeadLetter()
	if !isDeadLetterLog {
		return other, false
	}
	other, known = file[source]
	other.Topics = nil
	other.View = false
	return other, known
}

// keepMore raises the settings of a log of cfg to those of another node, and returns the fields that it has changed.
func keepMore(cfg *configs.Config, log *configs.Log, other api.KeptLog) (fields []string) {
	before := *log
	log.Retention.MaxAge = geo.HigherLimit(log.Retention.MaxAge, other.MaxAge)
	log.Retention.MaxBytes = geo.HigherLimit(log.Retention.MaxBytes, configs.Bytes(other.MaxBytes))
	log.Retention.MaxEntries = geo.HigherLimit(log.Retention.MaxEntries, other.MaxEntries)
	log.Retention.Hard = log.Retention.Hard && other.Hard
	if log.Retention != before.Retention {
		fields = append(fields, "retention")
	}
	if !slices.Equal(log.Topics, other.Topics) {
		log.Topics = geo.Topics(log.Topics).With(other.Topics, cfg.TopicsExcept(log.Name))
	}
	if !slices.Equal(log.Topics, before.Topics) || lacksTopic(cfg, log, other) {
		fields = append(fields, "topics")
	}
	if other.View && !log.View {
		log.View = true
		fields = append(fields, "view")
	}
	most := cfg.Broker.Copies()
	if copies := min(cmp.Or(other.Copies, most), most); log.Copies > 0 && copies > log.Copies {
		log.Copies = copies
		fields = append(fields, "copies")
	}
	return fields
}

// lacksTopic reports whether neither log nor another log of cfg covers a topic of other. After keepMore, that leaves the topics
// that overlap partly, such as a.*.c and a.b.*, because no stream can have both.
func lacksTopic(cfg *configs.Config, log *configs.Log, other api.KeptLog) bool {
	return slices.ContainsFunc(other.Topics, func(t geo.Topic) bool {
		return !geo.Topics(log.Topics).Covers(t) && !cfg.TopicsExcept(log.Name).Covers(t)
	})
}

// disputed returns the logs for which cfg, a result of apply, still keeps less than another node's file.
func (p peerFiles) disputed(cfg *configs.Config) map[geo.LogName]bool {
	names := map[geo.LogName]bool{}
	for name := range p.omissions(cfg) {
		names[name] = true // it may be a dead-letter log, whose limits this node derives from its source
	}
	for _, file := range p {
		for i := range cfg.Logs {
			if log := &cfg.Logs[i]; lacksTopic(cfg, log, file[log.Name]) {
				names[log.Name] = true
			}
		}
	}
	return names
}

// omissions returns the logs that another node's file gives the region, and cfg does not, each with the first such node.
func (p peerFiles) omissions(cfg *configs.Config) map[geo.LogName]string {
	own := keptLogs(cfg)
	omitted := map[geo.LogName]string{}
	for _, node := range slices.Sorted(maps.Keys(p)) {
		for name := range p[node] {
			if _, listed := own[name]; !listed && omitted[name] == "" {
				omitted[name] = node
			}
		}
	}
	return omitted
}

// withMoreLogs returns the nodes whose files give the region all logs of cfg, and others. Two nodes never return each other.
func (p peerFiles) withMoreLogs(cfg *configs.Config) (nodes []string) {
	own := slices.Collect(maps.Keys(keptLogs(cfg)))
	for node, file := range p {
		lacks := func(name geo.LogName) bool {
			_, listed := file[name]
			return !listed
		}
		if len(file) > len(own) && !slices.ContainsFunc(own, lacks) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}
