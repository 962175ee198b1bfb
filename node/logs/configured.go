package logs

import (
	"cmp"
	"slices"

	"geomq/configs"
	"geomq/geo"
)

// Configured says what the configuration of a node has its region's logs be.
type Configured struct {
	*configs.Config
	// Logs are those that its configuration names by now.
	Logs func() []configs.Log
	// Made are the logs that no configuration names: for dead letters, and those of buckets.
	Made func() []configs.Log
}

// All are the logs of the configuration, and the others.
func (c Configured) All() []configs.Log { return slices.Concat(c.Logs(), c.Made()) }

// Named finds one of them.
func (c Configured) Named(name geo.LogName) (log configs.Log, known bool) {
	for _, list := range []func() []configs.Log{c.Logs, c.Made} {
		logs := list()
		for i := range logs {
			if logs[i].Name == name {
				return logs[i], true
			}
		}
	}
	return configs.Log{}, false
}

// Own are those that this region writes.
func (c Configured) Own() []configs.Log {
	return slices.DeleteFunc(c.All(), func(l configs.Log) bool { return !slices.Contains(l.Origins(), c.Region) })
}

// Topics are those that this region's producers publish to.
func (c Configured) Topics() (topics []geo.Topic) {
	for _, log := range c.Own() {
		topics = append(topics, log.Topics...)
	}
	return topics
}

// History is how many entries of each subject a log keeps; 0: all.
func (c Configured) History(name geo.LogName) int {
	log, _ := c.Named(name)
	return log.History
}

// Copies is how many brokers of this region keep a copy of a log.
func (c Configured) Copies(name geo.LogName) int {
	if name == geo.ControlLog(c.Region).Log {
		return c.RecordCopies()
	}
	if log, known := c.Named(name); known {
		return c.CopiesOf(log)
	}
	return 1
}

// CopiesOf is how many brokers of this region keep a copy of what log describes.
func (c Configured) CopiesOf(log configs.Log) int {
	if log.Mode != configs.ModeSync {
		return 1
	}
	return cmp.Or(log.Copies, c.Broker.Copies())
}

// RecordCopies is how many brokers of the region keep geomq's own records.
func (c Configured) RecordCopies() int {
	if !c.Broker.Clustered() {
		return 1
	}
	return c.Broker.Copies()
}

// Flushes tells whether entries of a log are on this node's disk before they are
// acknowledged. Several brokers have one policy for all logs; and what isn't configured
// is as safe as the safest log.
func (c Configured) Flushes(id geo.CommitLog) bool {
	if !c.SomeFlushed() {
		return false
	}
	log, known := c.Named(id.Log)
	return c.Broker.Clustered() || !known || log.Flush == configs.FlushSync
}

// SomeFlushed tells whether some log is to be on the disk before entries are acknowledged. That is decided when
// the broker starts.
func (c Configured) SomeFlushed() bool {
	for i := range c.Config.Logs { // without copying them: each log asks each second
		if c.Config.Logs[i].Flush == configs.FlushSync {
			return true
		}
	}
	return false
}
