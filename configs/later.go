package configs

import (
	"slices"
	"strings"
	"time"

	"geomq/geo"
	"geomq/geo/later"
)

const (
	// laterSuffix ends the name of a log in which messages wait: for SHOP that is SHOP-LATER.
	laterSuffix = "-LATER"
	// keptLater is how long a message may wait for a region to come back where its own log keeps entries for ever.
	keptLater = week

	minLater, maxLater = time.Second, 366 * day
)

// Awaited is the log whose messages wait in l; false where l is another kind of log.
func (l *Log) Awaited() (geo.LogName, bool) {
	name, is := strings.CutSuffix(string(l.Name), laterSuffix)
	return geo.LogName(name), is && slices.Contains(l.Topics, later.Topic(geo.LogName(name)))
}

// LaterLogs are the logs in which messages wait: one for each that has them do so. They follow from the configuration
// without standing in it.
func (c *Config) LaterLogs() (all []Log) {
	for i := range c.Logs {
		if log := &c.Logs[i]; log.Later > 0 {
			all = append(all, c.laterLog(log))
		}
	}
	return all
}

func (c *Config) laterLog(log *Log) Log {
	awaits := Log{
		Name: log.Name + laterSuffix, Topics: []geo.Topic{later.Topic(log.Name)}, Regions: log.Regions, Mode: log.Mode, Copies: log.Copies,
		Flush: log.Flush, DedupeWindow: log.DedupeWindow, Queues: 1, Retention: Retention{MaxAge: log.Later + keptLater},
	}
	if log.Retention.MaxAge > 0 {
		awaits.Retention.MaxAge = log.Later + log.Retention.MaxAge
	}
	if log.Mode == ModeMultiMaster { // which needs several queues
		awaits.Mode = ModeSingle
		if c.Broker.Clustered() {
			awaits.Mode = ModeSync
		}
	}
	c.fillLog(&awaits)
	return awaits
}

// validateLater judges what follows from logs that have messages wait: a log for these, and subjects at which they come.
func (c *Config) validateLater(ps *Problems) {
	if !slices.ContainsFunc(c.Logs, func(l Log) bool { return l.Later != 0 }) {
		return
	}
	tree, taken := newTopicTree(), []place{}
	for i := range c.Logs {
		for j, topic := range c.Logs[i].Topics {
			tree.add(topic, len(taken))
			taken = append(taken, place{log: i, topic: topic, path: index(index("logs", i)+".topics", j)})
		}
	}
	for i := range c.Logs {
		log, at := &c.Logs[i], index("logs", i)+".later"
		if log.Later == 0 {
			continue
		}
		checkRange(ps, at, Duration(log.Later), Duration(minLater), Duration(maxLater))
		name := log.Name + laterSuffix
		if _, err := geo.ParseLogName(string(name)); err != nil {
			ps.add(at, "has messages wait in a log %s, which can't be called so; give this one a shorter name", quote(string(name)))
		}
		for j := range c.Logs {
			if strings.EqualFold(string(c.Logs[j].Name), string(name)) {
				ps.add(index("logs", j)+".name", "%s is the log in which messages of %s wait; choose another", quote(string(name)), quote(string(log.Name)))
			}
		}
		for _, topic := range log.Topics {
			before := geo.Topic(later.Before) + topic
			if first := tree.find(strings.Split(string(before), ".")); first != none {
				ps.add(taken[first].path, "%s overlaps %s, at which messages of log %s come that wait; choose another", quote(string(taken[first].topic)), quote(string(before)), quote(string(log.Name)))
			}
		}
	}
}
