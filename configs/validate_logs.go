package configs

import (
	"fmt"
	"slices"
	"strings"

	"geomq/geo"
)

func (c *Config) validateLogs(ps *Problems) {
	if len(c.Logs) > maxLogs {
		ps.add("logs", "%s", tooManyLogs(len(c.Logs)))
	}
	names := map[string]int{}
	for i := range c.Logs {
		l, at := &c.Logs[i], index("logs", i)
		l.validateName(ps, at, names, i)
		c.validateLogRegions(ps, at, l)
		c.validateMode(ps, at, l)
		c.validateCopies(ps, at+".copies", l)
		checkEnum(ps, at+".flush", l.Flush, FlushAsync, FlushSync)
		l.validateTimes(ps, at)
		l.validateLimits(ps, at)
		l.validateUnreplicated(ps, at+".max_unreplicated")
		l.Confirm.validate(ps, at+".confirm", len(l.Regions)-1)
		l.validateQueues(ps, at)
	}
	validateTopics(ps, c.Logs)
	c.validateDelayed(ps)
	c.validateAliases(ps)
}

func tooManyLogs(n int) string { return fmt.Sprintf("lists %d logs, the limit is %d", n, maxLogs) }

// validateName adds l to the names seen. Case is ignored, because stream names
// become file names, and not every file system tells "Orders" from "ORDERS".
func (l *Log) validateName(ps *Problems, at string, names map[string]int, i int) {
	at += ".name"
	if l.Name == "" {
		ps.add(at, "is required; name the log, e.g. ORDERS")
		return
	}
	if bad := badName(string(l.Name), geo.ParseLogName); bad != "" {
		ps.add(at, "%s", bad)
	}
	lower := strings.ToLower(string(l.Name))
	if first, ok := names[lower]; ok {
		ps.add(at, "%s is already the name of logs[%d] (ignoring case); choose another", quote(string(l.Name)), first)
		return
	}
	names[lower] = i
}

func (c *Config) validateLogRegions(ps *Problems, at string, l *Log) {
	at += ".regions"
	if slices.Equal(l.Regions, c.Regions) || len(c.Regions) > maxRegions {
		return // errors are reported for the top-level list
	}
	if len(l.Regions) > maxRegions {
		ps.add(at, "lists %d regions, the deployment has %d", len(l.Regions), len(c.Regions))
		return
	}
	if len(l.Regions) == 0 {
		ps.add(at, "is empty; name the regions that have the log, or leave the field out for all")
	}
	for i, r := range l.Regions {
		if !slices.Contains(c.Regions, r) {
			ps.add(index(at, i), "%s is not one of the deployment's regions (%s)", quote(string(r)), list(c.Regions))
		}
		if slices.Contains(l.Regions[:i], r) {
			ps.add(index(at, i), "%s is a duplicate; keep one", quote(string(r)))
		}
	}
}

func (c *Config) validateMode(ps *Problems, at string, l *Log) {
	at += ".mode"
	here := slices.Contains(l.Regions, c.Region)
	switch l.Mode {
	case ModeMultiMaster:
		if l.Queues <= 1 && c.Broker.Brokers > 1 {
			ps.add(at, "multi-master spreads the queues of a log over brokers, but it has one; set queues, at least to the number of brokers")
		}
	case ModeAsync:
		if len(c.Broker.Nodes) == 0 && here {
			ps.add(at, "async needs broker.nodes, the names of the region's two or more nodes; add them, or use single")
		}
	case ModeSync:
		if c.Broker.Brokers == 1 && len(c.Broker.Nodes) == 0 && here {
			ps.add(at, "sync needs a majority of %d brokers or more in the region, but broker.brokers is 1; use single, add brokers, or name a master and a slave in broker.nodes", syncBrokers)
		}
		if c.DoubleWrites(l) && len(c.Broker.Nodes) > 2 {
			ps.add(at, "sync needs a master and one slave, but broker.nodes lists %d nodes; use async, or make them a cluster with broker.brokers", len(c.Broker.Nodes))
		}
		if c.DoubleWrites(l) && l.Flush == FlushAsync {
			ps.add(at, "sync stores each message on the disks of the master and the slave, which flush: async contradicts; remove that, or use mode async")
		}
	default:
		checkEnum(ps, at, l.Mode, ModeSingle, ModeMultiMaster, ModeAsync, ModeSync)
	}
	if l.Mode != ModeAsync && l.Mode != ModeSync && c.Broker.Elects() && here {
		ps.add(at, "%s cannot be combined with broker.nodes, where one node is master of all the region's logs; use sync or async", l.Mode)
	}
}

// validateCopies checks the number of brokers only in mode sync, because regions with other modes share the same list
// of logs.
func (c *Config) validateCopies(ps *Problems, at string, l *Log) {
	switch {
	case l.Copies != 0 && l.Copies != syncBrokers && l.Copies != maxCopies:
		ps.add(at, "%d is not supported; use %d to tolerate one broker failure, or %d to tolerate two", l.Copies, syncBrokers, maxCopies)
	case l.Mode == ModeSync && l.Copies > c.Broker.Brokers && c.Broker.Brokers > 1:
		ps.add(at, "is %d, but the region has %d brokers; add some, or use %d", l.Copies, c.Broker.Brokers, syncBrokers)
	}
}

func (l *Log) validateTimes(ps *Problems, at string) {
	age, window := Duration(l.Retention.MaxAge), Duration(l.EffectiveDedupeWindow())
	switch {
	case age < 0:
		ps.add(at+".retention.max_age", "%v is negative; leave the field out for no limit", age)
	case age > 0 && age < Duration(minMaxAge):
		ps.add(at+".retention.max_age", "%v is less than the minimum, %v", age, Duration(minMaxAge))
	case age > 0 && window > age:
		ps.add(at+".dedupe_window", "%v is longer than retention.max_age (%v), which the broker refuses; shorten it", window, age)
	}
	checkRange(ps, at+".dedupe_window", window, Duration(minDedupe), Duration(maxDedupe))
}

func (l *Log) validateLimits(ps *Problems, at string) {
	if l.Retention.MaxBytes < 0 {
		ps.add(at+".retention.max_bytes", "%v is negative; leave the field out for no limit", l.Retention.MaxBytes)
	}
	if l.Retention.MaxEntries < 0 {
		ps.add(at+".retention.max_entries", "%d is negative; leave the field out for no limit", l.Retention.MaxEntries)
	}
}

func (l *Log) validateUnreplicated(ps *Problems, at string) {
	m := l.MaxUnreplicated
	if m.Entries < 0 {
		ps.add(at+".entries", "%d is negative; leave the field out for no limit", m.Entries)
	}
	if others := len(l.Regions) - 1; m.Entries > 0 && (m.Regions < 1 || m.Regions > others) {
		ps.add(at+".regions", "%d is not possible: the log is in %d regions besides each origin", m.Regions, others)
	}
	checkEnum(ps, at+".action", m.Action, ActionWarn, ActionSlow, ActionRefuse)
}

func (l *Log) validateQueues(ps *Problems, at string) {
	checkRange(ps, at+".queues", l.Queues, 1, geo.MaxQueues)
	l.Key.validate(ps, at+".key")
	if l.Queues <= 1 {
		return
	}
	for i, topic := range l.Topics {
		for token := range strings.SplitSeq(string(topic), ".") {
			if special(token) {
				ps.add(index(at+".topics", i), "%s contains %s, which NATS would interpret as a subject mapping function in a log with several queues; choose another token",
					quote(string(topic)), quote(token))
			}
		}
	}
}

func (k *Key) validate(ps *Problems, at string) {
	checkRange(ps, at+".token", k.Token, 0, maxKeyToken)
	if k.Header == "" {
		return
	}
	if k.Token != 0 {
		ps.add(at, "names a token of the subject and a header; keep one of them")
	}
	if len(k.Header) > maxKeyHeader || strings.ContainsFunc(k.Header, func(r rune) bool { return r <= ' ' || r > '~' || r == ':' }) {
		ps.add(at+".header", "%s is not a valid header name: it must have at most %d characters, and no spaces or colons",
			quote(k.Header), maxKeyHeader)
	}
}

// special reports whether NATS interprets token as a function in a subject mapping.
func special(token string) bool {
	wildcardRef := len(token) > 1 && token[0] == '$' && strings.Trim(token[1:], "+-0123456789") == ""
	functionCall := strings.HasPrefix(token, "{{") && strings.HasSuffix(token, "}}")
	return wildcardRef || functionCall
}
