package configs

import (
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"geomq/geo"
)

const (
	// maxAliases limits the aliases of one log.
	maxAliases = 256
	// maxStreamName is JetStream's limit on a stream name, in bytes.
	maxStreamName = 255
)

// Alias is an additional stream name under which a log answers the JetStream API.
type Alias struct {
	Name string
	// Topics restricts the alias to some of the log's subjects. Empty means all of them.
	Topics []geo.Topic
}

func (a *Alias) fields() section {
	return section{
		{"name", textOf(&a.Name), "required", ""},
		{"topics", textsOf(&a.Topics), "all of the log's topics", ""},
	}
}

// aliases is a list whose items are either a name or a mapping with a name and topics.
type aliases struct{ at *[]Alias }

func aliasesOf(at *[]Alias) value { return aliases{at} }

func (a aliases) decode(d *decoder, path string, n *yaml.Node) {
	n = asList(n)
	if n.Kind != yaml.SequenceNode {
		d.fail(path, "is %s, not a list; write e.g. [orders, {name: created, topics: [orders.created]}]", kindOf(n))
		return
	}
	*a.at = make([]Alias, len(n.Content))
	for i, item := range n.Content {
		alias := &(*a.at)[i]
		form := textOf(&alias.Name)
		if item.Kind == yaml.MappingNode {
			form = alias.fields()
		}
		d.read(index(path, i), item.Line, item, form)
	}
}

func (a aliases) encode() *yaml.Node {
	if *a.at == nil {
		return nil
	}
	n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, alias := range *a.at {
		item := textNode(alias.Name)
		if alias.Topics != nil {
			item = alias.fields().encode()
		}
		n.Content = append(n.Content, item)
	}
	return n
}

// String formats the list for comparison between nodes, independently of the order of aliases and topics.
func (a aliases) String() string {
	if len(*a.at) == 0 {
		return "none"
	}
	parts := make([]string, len(*a.at))
	for i, alias := range *a.at {
		parts[i] = alias.Name
		if len(alias.Topics) > 0 {
			parts[i] += " (" + geo.Topics(sorted(alias.Topics)).String() + ")"
		}
	}
	return "[" + strings.Join(sorted(parts), ", ") + "]"
}

// validateAliases compares names case-sensitively, as JetStream does: an alias never becomes a file name, and
// "orders" is a likely alias of ORDERS.
func (c *Config) validateAliases(ps *Problems) {
	if !slices.ContainsFunc(c.Logs, func(l Log) bool { return len(l.Aliases) > 0 }) {
		return
	}
	owners := map[string]string{}
	for _, l := range c.Logs {
		name := string(l.Name)
		owners[string(l.Name.DeadLetterLog())] = "the name of the dead-letter log of " + clip(name)
		if l.Later != 0 {
			owners[string(l.Name.DelayedLog())] = "the name of the delayed-message log of " + clip(name)
		}
	}
	for i, l := range c.Logs {
		owners[string(l.Name)] = "the name of " + index("logs", i)
	}
	for i, l := range c.Logs {
		list := index("logs", i) + ".aliases"
		if len(l.Aliases) > maxAliases {
			ps.add(list, "has %d aliases; the limit is %d", len(l.Aliases), maxAliases)
			continue
		}
		for j, alias := range l.Aliases {
			at := index(list, j)
			alias.validateName(ps, at)
			alias.validateTopics(ps, at+".topics", l.Topics)
			if owner, taken := owners[alias.Name]; taken && alias.Name != "" {
				ps.add(at, "%s is already %s; choose another name", quote(alias.Name), owner)
				continue
			}
			owners[alias.Name] = "an alias of " + clip(string(l.Name))
		}
	}
}

func (a Alias) validateName(ps *Problems, at string) {
	illegal := func(r rune) bool {
		return strings.ContainsRune(`.*>/\@`, r) || unicode.IsSpace(r) || !unicode.IsPrint(r)
	}
	switch {
	case a.Name == "":
		ps.add(at+".name", "is required; give the stream name that applications use, e.g. orders")
	case len(a.Name) > maxStreamName:
		ps.add(at, "is %d bytes long; the limit for a stream name is %d", len(a.Name), maxStreamName)
	case strings.ContainsFunc(a.Name, illegal):
		ps.add(at, `%s is not a valid alias: it must not contain white space, control characters or any of . * > / \ @`, quote(a.Name))
	case strings.HasPrefix(strings.ToUpper(a.Name), "GEOMQ"):
		ps.add(at, "%s begins with GEOMQ, which is reserved for geomq's own streams; choose another name", quote(a.Name))
	case strings.HasPrefix(a.Name, "KV_"), strings.HasPrefix(a.Name, "OBJ_"):
		ps.add(at, "%s begins with KV_ or OBJ_, which are reserved for buckets and object stores; choose another name", quote(a.Name))
	}
}

func (a Alias) validateTopics(ps *Problems, list string, logTopics geo.Topics) {
	tree := newTopicTree()
	for i, topic := range a.Topics {
		at := index(list, i)
		if bad := badName(string(topic), geo.ParseTopic); bad != "" {
			ps.add(at, "%s", bad)
		} else if !logTopics.Covers(topic) {
			ps.add(at, "%s is not covered by the log's topics (%s); narrow it, or add it to the log", quote(string(topic)), clip(logTopics.String()))
		} else if first := tree.add(topic, i); first != none { // JetStream rejects overlapping filter subjects
			ps.add(at, "%s overlaps %s of the same alias; keep the wider one", quote(string(topic)), quote(string(a.Topics[first])))
		}
	}
}
