package gate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
)

// Mapping is a subject mapping of an account. Several destinations share the messages equally.
type Mapping struct {
	Source       string
	Destinations []string
}

// MappingsOf maps a topic to the queues of s. Each destination consists of prefix, the queue number, QueueInfix and
// the original subject. Messages without a key avoid the queues in away. The sources do not overlap, because the server
// uses the first match and reorders mappings.
func MappingsOf(topic geo.Topic, s geo.Spread, prefix string, away ...geo.Queue) []Mapping {
	tokens := strings.Split(string(topic), ".")
	open := tokens[len(tokens)-1] == ">" // subjects have at least this many tokens
	if !open || s.Key < len(tokens) {
		return []Mapping{mappingTo(tokens, s, prefix, away)}
	}
	// The key is one of the tokens matched by ">", so its presence depends on the subject's length.
	var all []Mapping
	for tokens[len(tokens)-1] = "*"; len(tokens) < s.Key; tokens = append(tokens, "*") {
		all = append(all, mappingTo(tokens, s, prefix, away))
	}
	return append(all, mappingTo(tokens, s, prefix, away), mappingTo(append(tokens, ">"), s, prefix, away))
}

// mappingTo returns the mapping for a source whose subjects either all have a key or all have none.
func mappingTo(source []string, s geo.Spread, prefix string, away []geo.Queue) Mapping {
	m := Mapping{Source: strings.Join(source, ".")}
	for _, queue := range queueTokens(source, s, away) {
		m.Destinations = append(m.Destinations, prefix+queue+"."+QueueInfix+originalSubject(source))
	}
	return m
}

// mappingToRouter maps a topic to a header router at prefix, followed by the original subject.
func mappingToRouter(topic geo.Topic, prefix string) Mapping {
	return Mapping{string(topic), []string{prefix + originalSubject(strings.Split(string(topic), "."))}}
}

// originalSubject returns a destination template that reproduces the subject matched by source.
func originalSubject(source []string) string {
	repeated, wildcards := slices.Clone(source), 0
	for i, token := range source {
		if token == "*" {
			wildcards++
			repeated[i] = fmt.Sprintf("{{wildcard(%d)}}", wildcards)
		}
	}
	return strings.Join(repeated, ".")
}

// queueTokens returns the destination tokens that select the queue: a mapping function, a constant, or a list of
// alternatives.
func queueTokens(source []string, s geo.Spread, away []geo.Queue) []string {
	if s.Key > len(source) {
		return anyQueue(s, away)
	}
	key := source
	if s.Key > 0 {
		key = source[s.Key-1 : s.Key]
	}
	switch {
	case !slices.ContainsFunc(key, isWildcard):
		queue, _ := s.Of(strings.Join(source, ".")) // it has a key
		return []string{queue.Label()}
	case s.Key == 0:
		return []string{fmt.Sprintf("{{partition(%d)}}", s.Queues)}
	}
	number := 0 // the server counts wildcards, not tokens
	for _, token := range source[:s.Key] {
		if isWildcard(token) {
			number++
		}
	}
	return []string{fmt.Sprintf("{{partition(%d,%d)}}", s.Queues, number)}
}

// anyQueue returns the queue tokens for messages without a key.
func anyQueue(s geo.Spread, away []geo.Queue) (available []string) {
	for queue := range geo.Queue(s.Queues) {
		if !slices.Contains(away, queue) {
			available = append(available, queue.Label())
		}
	}
	if len(available) == s.Queues || len(available) == 0 {
		return []string{fmt.Sprintf("{{random(%d)}}", s.Queues)}
	}
	return available
}

// weighted returns the destinations with weights that add up to 100 percent.
func (m Mapping) weighted() []*server.MapDest {
	all := make([]*server.MapDest, len(m.Destinations))
	for i, d := range m.Destinations {
		n := len(m.Destinations)
		all[i] = server.NewMapDest(d, uint8((i+1)*100/n-i*100/n))
	}
	return all
}

func isWildcard(token string) bool { return token == "*" || token == ">" }
