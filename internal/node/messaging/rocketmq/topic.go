package rocketmq

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/group"
)

const (
	// topicPrefix begins the subjects of the topics that no log stores under their own name.
	topicPrefix = "rmq."
	// These are followed by the name of a consumer group.
	retryPrefix, deadLetterPrefix = "%RETRY%", "%DLQ%"
	// groupSeparator joins a consumer group's name and its topic to the name of a geomq group.
	groupSeparator = "--"
)

// topic is a RocketMQ topic in geomq.
type topic struct {
	name string
	// prefix begins the topic's subjects. The tag and a number that selects the queue follow.
	prefix string
	log    configs.Log
	spread geo.Spread // in this region
	// A dead-letter topic has a queue for each of deadLetterLogs, with the messages of the groups whose names begin with
	// deadLetterGroups. Of the other fields, it has only a name.
	deadLetterLogs   []geo.LogName
	deadLetterGroups string
}

// lookupTopic returns the topic of that name.
func lookupTopic(node Node, name string) (topic, error) {
	if name == "" || len(name) > maxName {
		return topic{}, fmt.Errorf("a topic must have 1 to %d bytes, not %d", maxName, len(name))
	}
	cfg := node.Config()
	if consumers, ok := strings.CutPrefix(name, deadLetterPrefix); ok {
		t := topic{name: name, deadLetterGroups: groupsOf(consumers)}
		for _, log := range cfg.Logs {
			if slices.Contains(log.Regions, cfg.Region) && slices.ContainsFunc(node.Definitions(), func(g *group.Definition) bool {
				return strings.HasPrefix(g.Name, t.deadLetterGroups) && g.MayDeadLetter(log.Name, log.Topics)
			}) {
				t.deadLetterLogs = append(t.deadLetterLogs, log.Name)
			}
		}
		if len(t.deadLetterLogs) == 0 {
			return topic{}, fmt.Errorf("topic %s does not exist in %s until the consumer group %s has started", name, cfg.Region, consumers)
		}
		return t, nil
	}
	if t, ok := findTopic(node, name, func(log configs.Log) bool { return slices.Contains(log.Regions, cfg.Region) }); ok {
		return t, nil
	}
	return topic{}, fmt.Errorf("no log in %s stores topic %s; add %s.> or %s> to the topics of a log", cfg.Region, name, client.Token(name), topicPrefix)
}

// lookupRoutedTopic is like lookupTopic, but also finds a topic that only other regions store. Clients ask any one of
// their name servers for a route.
func lookupRoutedTopic(node Node, name string) (topic, error) {
	t, err := lookupTopic(node, name)
	if err == nil || name == "" || len(name) > maxName || strings.HasPrefix(name, deadLetterPrefix) {
		return t, err
	}
	if t, ok := findTopic(node, name, func(configs.Log) bool { return true }); ok {
		return t, nil
	}
	return topic{}, err
}

// findTopic returns the topic in the first eligible log that stores its subjects.
func findTopic(node Node, name string, eligible func(configs.Log) bool) (topic, bool) {
	cfg, token := node.Config(), client.Token(name)
	for _, prefix := range [...]string{token + ".", topicPrefix + token + "."} {
		for _, log := range cfg.Logs {
			if prefix != topicPrefix && eligible(log) && geo.Topics(log.Topics).Covers(geo.Topic(prefix+"*.*")) {
				return topic{name: name, prefix: prefix, log: log, spread: node.Spread(log, cfg.Region)}, true
			}
		}
	}
	return topic{}, false
}

// topicOf returns the name of the topic whose subjects begin with prefix, or "".
func topicOf(prefix string) string {
	name, _ := client.Untoken(strings.TrimSuffix(strings.TrimPrefix(prefix, topicPrefix), "."))
	return name
}

func (t topic) isDeadLetters() bool { return t.deadLetterGroups != "" }

func (t topic) queues() int { return max(t.spread.Queues, len(t.deadLetterLogs), 1) }

// source returns the log that holds a queue, and the filter for the topic's messages.
func (t topic) source(queue int) (log geo.LogName, filter string) {
	if t.isDeadLetters() {
		log = t.deadLetterLogs[queue%t.queues()]
		return log.DeadLetterLog(), geo.DeadLetterPrefix + string(log) + ".>"
	}
	return t.log.Name, t.prefix + ">"
}

// readQueues returns the streams of an origin by the queue IDs under which consumers read them.
//
// Consumers store offsets by queue ID, so an ID never changes its stream, and closed queues keep theirs. A queue's ID is
// its number, unless the log has also had an unnumbered queue. The IDs then follow the order of creation.
func (t topic) readQueues(node Node, origin geo.Region) (streams []geo.CommitLog) {
	for _, log := range t.deadLetterLogs {
		streams = append(streams, geo.CommitLog{Log: log.DeadLetterLog(), Queue: geo.SoleQueue, Origin: origin})
	}
	if t.isDeadLetters() {
		return streams
	}
	queues := node.Queues(t.log, origin)
	if !slices.Contains(queues, geo.SoleQueue) {
		slices.Sort(queues)
	}
	for _, queue := range queues {
		streams = append(streams, geo.CommitLog{Log: t.log.Name, Queue: queue, Origin: origin})
	}
	return streams
}

// address is where a topic's messages with one tag and queue are published.
type address struct {
	tag     string
	subject string
	// key is the subject's last token. It is the first number with which the message goes to its queue. If the log's key is another
	// token, that token alone selects the queue.
	key string
}

func (t *topic) address(tag string, queue int) address {
	start, want := t.prefix+client.Token(tag)+".", geo.Queue(queue%t.queues())
	selects := t.spread.Several() && (t.spread.Key == 0 || t.spread.Key == strings.Count(start, ".")+1)
	for n := 0; ; n++ {
		key := strconv.Itoa(n)
		hashed := key
		if t.spread.Key == 0 && t.spread.Header == "" {
			hashed = start + key
		}
		if !selects || t.spread.OfKey([]byte(hashed)) == want || n == 100*t.queues() {
			return address{tag: tag, subject: start + key, key: key}
		}
	}
}

// logQueue returns the queue of the log in which a message will be stored. If its key selects none, it is the one that the client has chosen.
func (t *topic) logQueue(m *logMessage, chosen int) geo.Queue {
	if queue, keyed := t.spread.Of(m.subject); keyed {
		return queue
	}
	if t.spread.Header != "" {
		return t.spread.OfKey([]byte(m.header.get(t.spread.Header)))
	}
	return geo.Queue(chosen % t.queues())
}

// groupName returns the name of the geomq group for a RocketMQ consumer group and a topic.
func groupName(consumers, topic string) string { return groupsOf(consumers) + namePart(topic) }

// groupsOf returns how the names of a RocketMQ consumer group's geomq groups begin.
func groupsOf(consumers string) string { return namePart(consumers) + groupSeparator }

// namePart returns name if it can be half of a group's name. Otherwise it returns an abbreviation with a checksum.
func namePart(name string) string {
	const maxLength = 31
	if len(name) <= maxLength && group.CheckName(name) == nil && !strings.Contains("-"+name+"-", groupSeparator) {
		return name
	}
	valid := strings.Map(func(r rune) rune {
		if r == '-' || group.CheckName(string(r)) != nil {
			return '_'
		}
		return r
	}, name)
	return fmt.Sprintf("%.22s_%08x", valid, crc32.ChecksumIEEE([]byte(name)))
}
