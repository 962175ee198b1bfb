package configs

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// decoder collects problems during decoding. It follows the field tables, so recursion depth does not depend on the
// input.
type decoder struct {
	problems Problems
	lines    map[string]int // line of every field and item, by path
	// failed holds the paths that could not be decoded. Validation errors for them are suppressed.
	failed map[string]bool
	// expands enables references to the environment and to files; see expand.go. Files are relative to dir, and are not
	// allowed if it is empty.
	expands bool
	dir     string
	files   []string // referenced files
}

// newExpander returns a decoder that expands references.
func newExpander(dir string) *decoder {
	d := newDecoder()
	d.expands, d.dir = true, dir
	return d
}

func newDecoder() *decoder {
	return &decoder{lines: map[string]int{}, failed: map[string]bool{}}
}

// read decodes n into v. line is that of the field's key.
func (d *decoder) read(path string, line int, n *yaml.Node, v value) {
	d.lines[path] = line
	switch {
	case n.Kind == yaml.AliasNode:
		d.fail(path, "is an alias (*%s); write the value out", clip(n.Value))
	case n.ShortTag() == "!!null":
		d.fail(path, "has no value; give it one or leave the field out")
	default:
		if n = d.expanded(path, n); n != nil {
			v.decode(d, path, n)
		}
	}
}

// fail records that the value at path can't be read.
func (d *decoder) fail(path, format string, args ...any) {
	d.failed[path] = true
	d.report(path, d.lines[path], format, args...)
}

func (d *decoder) report(path string, line int, format string, args ...any) {
	d.problems = append(d.problems, Problem{Path: path, Line: line, Text: fmt.Sprintf(format, args...)})
}

// addProblems adds validation problems with their lines, except those caused by values that could not be decoded.
func (d *decoder) addProblems(found Problems) {
	for _, p := range found {
		if d.underFailure(p.Path) {
			continue
		}
		p.Line = d.lineOf(p.Path)
		d.problems = append(d.problems, p)
	}
}

func (d *decoder) underFailure(path string) bool {
	for ; path != ""; path = parentOf(path) {
		if d.failed[path] {
			return true
		}
	}
	return false
}

// lineOf returns the line of path or of its nearest ancestor that has one.
func (d *decoder) lineOf(path string) int {
	for ; path != ""; path = parentOf(path) {
		if line, ok := d.lines[path]; ok {
			return line
		}
	}
	return 0
}

// sorted returns the problems in file order, those without a line first.
func (d *decoder) sorted() Problems {
	slices.SortStableFunc(d.problems, func(a, b Problem) int { return a.Line - b.Line })
	return d.problems
}

// decode decodes a mapping and reports unknown and duplicate fields.
func (s section) decode(d *decoder, path string, n *yaml.Node) {
	if n.Kind != yaml.MappingNode || n.ShortTag() != "!!map" {
		d.fail(path, "is %s, not a mapping of fields", kindOf(n))
		return
	}
	first := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, item := n.Content[i], n.Content[i+1]
		at := join(path, keyOf(key))
		line, twice := first[keyOf(key)]
		known := slices.IndexFunc(s, func(f field) bool { return key.Kind == yaml.ScalarNode && f.key == key.Value })
		switch {
		case twice:
			d.report(at, key.Line, "is a duplicate, first defined in line %d; keep one", line)
			continue
		case known < 0:
			d.report(at, key.Line, "unknown field; %s", s.suggest(key))
		default:
			d.read(at, key.Line, item, s[known].value)
		}
		first[keyOf(key)] = key.Line
	}
}

func keyOf(n *yaml.Node) string {
	if n.Kind != yaml.ScalarNode {
		return "?"
	}
	return keyText(n.Value)
}

// keyText formats a key for use in a path.
func keyText(key string) string {
	if strings.Trim(key, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-") == "" && key != "" {
		return clip(key)
	}
	return quote(key)
}

func join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}

func index(path string, i int) string { return fmt.Sprintf("%s[%d]", path, i) }

func parentOf(path string) string { return path[:max(strings.LastIndexAny(path, ".["), 0)] }

// suggest names the closest field, or lists all of them.
func (s section) suggest(key *yaml.Node) string {
	const maxKeyLength = 64 // longer keys are not typos
	if key.Kind == yaml.ScalarNode && key.Value == "<<" {
		return "merge keys are not supported, write the fields out"
	}
	best, least := "", maxKeyLength
	if key.Kind == yaml.ScalarNode && len(key.Value) < maxKeyLength {
		word := strings.ReplaceAll(strings.ToLower(key.Value), "-", "_")
		least = max(1, len(word)/3) + 1
		for name, last := range s.names {
			if edits := distance(word, last); edits < least {
				best, least = name, edits
			}
		}
	}
	if best != "" {
		return fmt.Sprintf("did you mean %s?", best)
	}
	keys := make([]string, len(s))
	for i, f := range s {
		keys[i] = f.key
	}
	return "valid fields are " + strings.Join(keys, ", ")
}

// names yields the path and key of each field, then those of nested sections,
// such as "retention.max_age" and "max_age".
func (s section) names(yield func(name, last string) bool) {
	for _, f := range s {
		if !yield(f.key, f.key) {
			return
		}
	}
	for _, f := range s {
		inner, _ := f.value.(section)
		for _, g := range inner {
			if !yield(f.key+"."+g.key, g.key) {
				return
			}
		}
	}
}

// kindOf describes a node's type.
func kindOf(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	}
	switch n.ShortTag() {
	case "!!str":
		return "text"
	case "!!bool":
		return "true or false"
	case "!!int", "!!float":
		return "a number"
	case "!!timestamp":
		return "a date"
	}
	return "of type " + quote(n.ShortTag())
}
