package configs

import (
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/schedule"
)

const (
	// delayedRetention is how long a delayed message is kept past the maximum delay, so that a region can recover, if its
	// log has no age limit.
	delayedRetention = week

	minDelayed, maxDelayed = time.Second, 366 * day
)

// Awaited returns the log whose delayed messages l stores. It returns false if l is not a delayed-message log.
func (l *Log) Awaited() (geo.LogName, bool) {
	name, is := l.Name.CutDelayed()
	return name, is && slices.Contains(l.Topics, schedule.Topic(name))
}

// DelayedLogs returns the implicit delayed-message log of each log that enables delays.
func (c *Config) DelayedLogs() (all []Log) {
	for i := range c.Logs {
		if log := &c.Logs[i]; log.Later > 0 {
			all = append(all, c.delayedLog(log))
		}
	}
	return all
}

func (c *Config) delayedLog(log *Log) Log {
	delayed := Log{
		Name: log.Name.DelayedLog(), Topics: []geo.Topic{schedule.Topic(log.Name)}, Regions: log.Regions, Mode: log.Mode, Copies: log.Copies,
		Flush: log.Flush, ConfirmsSynced: log.ConfirmsSynced, Confirm: log.Confirm,
		DedupeWindow: log.EffectiveDedupeWindow(), Queues: 1, Retention: Retention{MaxAge: log.Later + delayedRetention, Hard: log.Retention.Hard},
	}
	if log.Retention.MaxAge > 0 {
		delayed.Retention.MaxAge = log.Later + log.Retention.MaxAge
	}
	if log.Mode == ModeMultiMaster { // multi-master needs several queues
		delayed.Mode = ModeSingle
		if c.Broker.Clustered() {
			delayed.Mode = ModeSync
		}
	}
	c.fillLog(&delayed)
	return delayed
}

// validateDelayed checks the names and subjects that delayed messages reserve.
func (c *Config) validateDelayed(ps *Problems) {
	if !slices.ContainsFunc(c.Logs, func(l Log) bool { return l.Later != 0 }) {
		return
	}
	tree, taken := newTopicTree(), []topicRef{}
	for i := range c.Logs {
		for j, topic := range c.Logs[i].Topics {
			tree.add(topic, len(taken))
			taken = append(taken, topicRef{log: i, topic: topic, path: index(index("logs", i)+".topics", j)})
		}
	}
	for i := range c.Logs {
		log, at := &c.Logs[i], index("logs", i)+".later"
		if log.Later == 0 {
			continue
		}
		checkRange(ps, at, Duration(log.Later), Duration(minDelayed), Duration(maxDelayed))
		name := log.Name.DelayedLog()
		if _, err := geo.ParseLogName(string(name)); err != nil {
			ps.add(at, "needs a delayed-message log %s, which is not a valid name; give this log a shorter name", quote(string(name)))
		}
		for j := range c.Logs {
			if strings.EqualFold(string(c.Logs[j].Name), string(name)) {
				ps.add(index("logs", j)+".name", "%s is the delayed-message log of %s; choose another", quote(string(name)), quote(string(log.Name)))
			}
		}
		for _, topic := range log.Topics {
			before := geo.Topic(schedule.Before) + topic
			if first := tree.find(strings.Split(string(before), ".")); first != none {
				ps.add(taken[first].path, "%s overlaps %s, which is reserved for delayed messages of log %s; choose another", quote(string(taken[first].topic)), quote(string(before)), quote(string(log.Name)))
			}
		}
	}
}
