package configs

import (
	"fmt"
	"math"
	"strings"

	"geomq/geo"
)

// maxTopics limits the topics of all logs, because the overlap check is quadratic with many wildcards.
const maxTopics = 10_000

// validateTopics checks each topic and reports overlaps within and between logs.
func validateTopics(ps *Problems, logs []Log) {
	var count int
	for i := range logs {
		count += len(logs[i].Topics)
	}
	if count > maxTopics {
		ps.add("logs", "have %d topics, the limit is %d", count, maxTopics)
		return
	}
	var seen []topicRef
	tree := newTopicTree()
	for i := range logs {
		at := index("logs", i) + ".topics"
		if len(logs[i].Topics) == 0 {
			ps.add(at, "is required; name the subjects that the log stores, e.g. [orders.>]")
		}
		for j, topic := range logs[i].Topics {
			here := topicRef{log: i, topic: topic, path: index(at, j)}
			if bad := badName(string(topic), geo.ParseTopic); bad != "" {
				ps.add(here.path, "%s", bad)
				continue
			}
			if first := tree.add(topic, len(seen)); first != none {
				ps.add(here.path, "%s", here.overlap(seen[first], logs))
			}
			seen = append(seen, here)
		}
	}
}

// topicRef locates a topic in the configuration.
type topicRef struct {
	log   int
	topic geo.Topic
	path  string
}

func (p topicRef) overlap(first topicRef, logs []Log) string {
	if p.log == first.log {
		return fmt.Sprintf("%s overlaps %s of the same log; keep the wider one", quote(string(p.topic)), quote(string(first.topic)))
	}
	return fmt.Sprintf("%s overlaps %s of log %s (%s); a subject belongs to one log",
		quote(string(p.topic)), quote(string(first.topic)), clip(string(logs[first.log].Name)), first.path)
}

// topicTree is a trie of topics by token. It evaluates geo.Topic.Overlaps against all of them at once.
type topicTree struct {
	next map[string]*topicTree
	// here is the number of the topic that ends at this node, and least is the smallest number below it. Both are none
	// if there is no such topic.
	here, least int
}

const none = math.MaxInt

func newTopicTree() *topicTree {
	return &topicTree{next: map[string]*topicTree{}, here: none, least: none}
}

// add inserts topic with a number larger than all previous ones. It returns the smallest number of an existing topic
// that overlaps it.
func (t *topicTree) add(topic geo.Topic, number int) (overlapping int) {
	tokens := strings.Split(string(topic), ".")
	overlapping = t.find(tokens)
	t.insert(tokens, number)
	return overlapping
}

// insert adds the topic with these tokens.
func (t *topicTree) insert(tokens []string, number int) {
	for _, token := range tokens {
		t.least = min(t.least, number)
		if t.next[token] == nil {
			t.next[token] = newTopicTree()
		}
		t = t.next[token]
	}
	t.here = min(t.here, number)
}

// find returns the smallest number of a topic that overlaps tokens.
func (t *topicTree) find(tokens []string) int {
	if len(tokens) == 0 {
		return t.here
	}
	if tokens[0] == ">" {
		return t.least
	}
	least := none
	if rest := t.next[">"]; rest != nil {
		least = rest.here
	}
	if tokens[0] == "*" {
		for token, child := range t.next {
			if token != ">" {
				least = min(least, child.find(tokens[1:]))
			}
		}
		return least
	}
	for _, token := range []string{tokens[0], "*"} {
		if child := t.next[token]; child != nil {
			least = min(least, child.find(tokens[1:]))
		}
	}
	return least
}

// TopicsExcept returns the topics of all logs but one.
func (c *Config) TopicsExcept(log geo.LogName) (topics geo.Topics) {
	for i := range c.Logs {
		if c.Logs[i].Name != log {
			topics = append(topics, c.Logs[i].Topics...)
		}
	}
	return topics
}
