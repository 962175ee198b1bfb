package configs

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// MarshalBrief encodes only the fields that differ from the defaults, for files that people will edit. comments maps
// field paths such as "broker.nodes" to comments, and "" to the file's header. Parse returns a Config equal to c after
// FillDefaults. If c is invalid, the error is Problems.
func (c *Config) MarshalBrief(comments map[string]string) ([]byte, error) {
	filled := *c
	filled.Logs = slices.Clone(c.Logs)
	filled.FillDefaults()
	if err := filled.Validate().Err(); err != nil {
		return nil, err
	}
	own, base := *c, Defaults()
	root := own.fields().diff("", base.fields(), comments)
	for i, item := range root.Content {
		if i > 0 && root.Content[i-1].Value == "logs" {
			filled.briefLogs(item, comments)
		}
	}
	root.HeadComment = comment(comments[""])
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(&yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{root}}); err != nil {
		return nil, fmt.Errorf("write the configuration: %w", err)
	}
	return paragraphs(out.Bytes()), nil
}

// diff encodes the fields that differ from base, a section of the same kind.
func (s section) diff(path string, base section, comments map[string]string) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for i, f := range s {
		at := join(path, f.key)
		item := f.value.encode()
		if below, ok := f.value.(section); ok {
			item = below.diff(at, base[i].value.(section), comments)
		}
		if item == nil || reflect.DeepEqual(item, base[i].value.encode()) {
			continue
		}
		if item.Kind == yaml.MappingNode && len(item.Content) == 0 {
			continue
		}
		key := scalar("!!str", f.key)
		key.HeadComment = comment(comments[at])
		n.Content = append(n.Content, key, item)
	}
	return n
}

// briefLogs encodes c's logs into list, omitting derived defaults. c must have its defaults filled in.
func (c *Config) briefLogs(list *yaml.Node, comments map[string]string) {
	for i := range c.Logs {
		var base Log
		c.fillLog(&base)
		list.Content[i] = c.Logs[i].fields().diff("logs[]", base.fields(), comments)
		comments = nil // comment only the first log
	}
}

func comment(text string) string {
	if text == "" {
		return ""
	}
	return "# " + strings.ReplaceAll(text, "\n", "\n# ")
}

// paragraphs inserts an empty line before each top-level comment.
func paragraphs(text []byte) []byte {
	var out bytes.Buffer
	before := "#"
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") && !strings.HasPrefix(before, "#") && strings.TrimSpace(before) != "" {
			out.WriteByte('\n')
		}
		out.WriteString(line)
		before = line
	}
	return out.Bytes()
}
