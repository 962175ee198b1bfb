package logs

import (
	"cmp"
	"slices"

	"geomq/configs"
	"geomq/geo"
)

// Configured provides the settings of a region's logs according to a node's configuration.
type Configured struct {
	*configs.Config
	// Logs returns the logs that are currently configured.
	Logs func() []configs.Log
	// Implicit returns the logs that no configuration names: those of dead letters, delayed messages, buckets and orders.
	Implicit func() []configs.Log
	// Agreed implements MayDelete. It is nil if no other node's file matters.
	Agreed func(geo.LogName) bool
}

// MayDelete reports whether a log's settings may be used to delete data, because they reflect the files of all running nodes
// of the region. Call it before reading them.
func (c Configured) MayDelete(name geo.LogName) bool { return c.Agreed == nil || c.Agreed(name) }

// All returns the configured and the implicit logs.
func (c Configured) All() []configs.Log { return slices.Concat(c.Logs(), c.Implicit()) }

// Named returns the log with the given name.
func (c Configured) Named(name geo.LogName) (log configs.Log, known bool) {
	for _, list := range []func() []configs.Log{c.Logs, c.Implicit} {
		logs := list()
		for i := range logs {
			if logs[i].Name == name {
				return logs[i], true
			}
		}
	}
	return configs.Log{}, false
}

// Own returns the logs that this region writes.
func (c Configured) Own() []configs.Log {
	return slices.DeleteFunc(c.All(), func(l configs.Log) bool { return !slices.Contains(l.Origins(), c.Region) })
}

// Topics returns the topics that this region's producers publish to.
func (c Configured) Topics() (topics []geo.Topic) {
	for _, log := range c.Own() {
		topics = append(topics, log.Topics...)
	}
	return topics
}

// History returns how many entries per subject a log keeps; 0 means all.
func (c Configured) History(name geo.LogName) int {
	log, _ := c.Named(name)
	return log.History
}

// Compressed reports whether a log's chunks are compressed. That includes its merged view.
func (c Configured) Compressed(id geo.CommitLog) bool {
	log, _ := c.Named(id.Log)
	return !log.Uncompressed
}

// Copies returns how many brokers of this region store a log.
func (c Configured) Copies(name geo.LogName) int {
	if name == geo.ControlLog(c.Region).Log {
		return c.RecordCopies()
	}
	if log, known := c.Named(name); known {
		return c.CopiesOf(log)
	}
	return 1
}

// CopiesOf returns how many brokers of this region store a log with the given settings. A master and its slave each have
// their own broker, and so one copy.
func (c Configured) CopiesOf(log configs.Log) int {
	if log.Mode != configs.ModeSync || c.Broker.Elects() {
		return 1
	}
	return cmp.Or(log.Copies, c.Broker.Copies())
}

// RecordCopies returns how many brokers of the region store geomq's internal records.
func (c Configured) RecordCopies() int {
	if !c.Broker.Clustered() {
		return 1
	}
	return c.Broker.Copies()
}

// FlushOf returns the flush policy that applies to a log with the given settings. A replicated shard always syncs.
func (c Configured) FlushOf(log configs.Log) configs.Flush {
	if c.CopiesOf(log) > 1 && c.Broker.Clustered() {
		return configs.FlushSync
	}
	return log.Flush
}

// Flushes reports whether entries of a log are synced to this node's disk before they are acknowledged. That is true for a
// log that is not configured.
func (c Configured) Flushes(id geo.CommitLog) bool {
	log, known := c.Named(id.Log)
	return !known || c.FlushOf(log) == configs.FlushSync
}
