package configs

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// singleItem matches one name, topic or address. It excludes "$", so that an expanded value is not expanded again as an item.
var singleItem = regexp.MustCompile(`^\w[\w.:/*>+=-]*$`)

// asList returns a list of one item if n can only be that item, as in "topics: orders.>". Otherwise it returns n:
// "witnesses: 1", "witnesses: no" and "witnesses: none" do not name a witness.
func asList(n *yaml.Node) *yaml.Node {
	if n.ShortTag() != "!!str" || !singleItem.MatchString(n.Value) {
		return n
	}
	word := keyword(n)
	_, isBoolean := booleans[word]
	if isBoolean || wholeNumber.MatchString(word) || word == "none" || word == "all" {
		return n
	}
	return &yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{n}}
}

// texts is a list of strings.
type texts[T ~string] struct{ at *[]T }

func textsOf[T ~string](at *[]T) value { return texts[T]{at} }

func (ts texts[T]) decode(d *decoder, path string, n *yaml.Node) {
	n = asList(n)
	if n.Kind != yaml.SequenceNode {
		d.fail(path, "is %s, not a list; write e.g. [a, b]", kindOf(n))
		return
	}
	*ts.at = make([]T, len(n.Content))
	for i, item := range n.Content {
		d.read(index(path, i), item.Line, item, text[T]{&(*ts.at)[i]})
	}
}

func (ts texts[T]) encode() *yaml.Node {
	if *ts.at == nil {
		return nil
	}
	n := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
	for _, t := range *ts.at {
		n.Content = append(n.Content, textNode(string(t)))
	}
	return n
}

// logs decodes a YAML sequence into a []Log.
type logs struct{ at *[]Log }

func logsOf(at *[]Log) value { return logs{at} }

func (l logs) decode(d *decoder, path string, n *yaml.Node) {
	if n.Kind != yaml.SequenceNode {
		d.fail(path, "is %s, not a list of logs; begin each with \"- name: NAME\"", kindOf(n))
		return
	}
	if len(n.Content) > maxLogs {
		d.fail(path, "%s", tooManyLogs(len(n.Content)))
		return
	}
	*l.at = make([]Log, len(n.Content))
	for i, item := range n.Content {
		d.read(index(path, i), item.Line, item, (*l.at)[i].fields())
	}
}

func (l logs) encode() *yaml.Node {
	if *l.at == nil {
		return nil
	}
	n := &yaml.Node{Kind: yaml.SequenceNode}
	if len(*l.at) == 0 {
		n.Style = yaml.FlowStyle
	}
	for i := range *l.at {
		n.Content = append(n.Content, (*l.at)[i].fields().encode())
	}
	return n
}

// encode encodes the non-empty fields in table order.
func (s section) encode() *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for _, f := range s {
		if item := f.value.encode(); item != nil {
			n.Content = append(n.Content, scalar("!!str", f.key), item)
		}
	}
	if len(n.Content) == 0 {
		return nil
	}
	return n
}

// textNode uses plain style only for values that are certain to round-trip, and double quotes otherwise.
func textNode(value string) *yaml.Node {
	n := scalar("!!str", value)
	if strings.Trim(value, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./") != "" {
		n.Style = yaml.DoubleQuotedStyle
	}
	return n
}
