package configs

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Setting is the effective value of one field.
type Setting struct {
	// Path is written like a problem's, with the log's name: logs[ORDERS].topics.
	Path  string
	Value string
	// Regional means that only the nodes of one region must agree on it.
	Regional bool
	// Free means that a difference may be intentional.
	Free bool
}

// agreement describes which nodes must agree on a field.
type agreement struct{ regional, free bool }

// agreed lists the fields on which nodes must agree, by their paths in Reference. A log's queues and key are absent,
// because each region's control log decides them.
var agreed = map[string]agreement{
	"regions":                         {},
	"witnesses":                       {},
	"broker.max_payload":              {}, // a link refuses an origin with a higher limit than its replica's
	"logs[].topics":                   {},
	"logs[].regions":                  {},
	"logs[].later":                    {},
	"logs[].confirm.regions":          {},
	"logs[].confirm.fallback":         {free: true},
	"logs[].confirm.timeout":          {regional: true, free: true},
	"failover.takeover":               {free: true},
	"failover.on_silence":             {free: true},
	"failover.down_after":             {free: true},
	"failover.failback":               {free: true},
	"failover.home_after":             {free: true},
	"logs[].aliases":                  {free: true},
	"logs[].broadcast":                {free: true},
	"logs[].hold_orphans":             {free: true},
	"logs[].view":                     {free: true},
	"logs[].retention.max_age":        {free: true},
	"logs[].retention.max_bytes":      {free: true},
	"logs[].retention.max_entries":    {free: true},
	"logs[].retention.hard":           {free: true},
	"broker.brokers":                  {regional: true},
	"broker.nodes":                    {regional: true},
	"broker.witness":                  {regional: true},
	"broker.no_advertise":             {regional: true, free: true},
	"logs[].mode":                     {regional: true},
	"logs[].copies":                   {regional: true},
	"logs[].flush":                    {regional: true},
	"logs[].dedupe_window":            {regional: true, free: true},
	"logs[].slave_reads":              {regional: true, free: true},
	"logs[].max_unreplicated.entries": {regional: true, free: true},
	"logs[].max_unreplicated.regions": {regional: true, free: true},
	"logs[].max_unreplicated.action":  {regional: true, free: true},
}

// inOrder lists the fields whose order matters: failover order, master preference and gateway preference.
var inOrder = []string{"regions", "broker.nodes", "gateway.prefer", "prefer"}

// SharedSettings lists the settings on which nodes must agree. A log in all regions has the value "all", so that adding a
// region causes only one difference.
func (c *Config) SharedSettings() []Setting {
	var all []Setting
	everywhere := written(textsOf(&c.Regions).encode(), true)
	effective := *c
	effective.Logs = slices.Clone(c.Logs)
	for i := range effective.Logs {
		effective.Logs[i].DedupeWindow = c.Logs[i].EffectiveDedupeWindow()
	}
	for _, s := range effective.fields().settings("") {
		a, ok := agreed[s.general()]
		if !ok {
			continue
		}
		if s.general() == "logs[].regions" && s.Value == everywhere {
			s.Value = "all"
		}
		s.Regional, s.Free = a.regional, a.free
		all = append(all, s)
	}
	return all
}

// general returns the setting's path in the form that Reference uses.
func (s Setting) general() string {
	if _, rest, ok := strings.Cut(s.Path, "]."); ok {
		return "logs[]." + rest
	}
	return s.Path
}

// settings lists all fields of s and of the sections in it.
func (s section) settings(path string) (all []Setting) {
	for _, f := range s {
		at := join(path, f.key)
		switch v := f.value.(type) {
		case section:
			all = append(all, v.settings(at)...)
		case logs:
			for i := range *v.at {
				l := &(*v.at)[i]
				all = append(all, l.fields().settings(at+"["+string(l.Name)+"]")...)
			}
		case aliases:
			all = append(all, Setting{Path: at, Value: v.String()})
		case logFlush:
			all = append(all, Setting{Path: at, Value: string(v.log.Flush)})
		case optionalFlag:
			all = append(all, Setting{Path: at, Value: v.flag.encode().Value})
		case optionalInteger:
			all = append(all, Setting{Path: at, Value: v.integer.encode().Value})
		case backends:
			all = append(all, Setting{Path: at, Value: fmt.Sprint(*v.at)}) // includes passwords, so never display it
		default:
			value := written(f.value.encode(), !slices.Contains(inOrder, at))
			if (value == "0" || value == "0s") && f.derived == unlimited {
				value = unlimited
			}
			all = append(all, Setting{Path: at, Value: value})
		}
	}
	return all
}

// written formats a node. If sorted is set, list items are sorted.
func written(n *yaml.Node, sorted bool) string {
	switch {
	case n == nil:
		return "none"
	case n.Kind == yaml.ScalarNode:
		return n.Value
	}
	parts := make([]string, len(n.Content))
	for i, item := range n.Content {
		parts[i] = written(item, sorted)
	}
	if sorted && n.Kind == yaml.SequenceNode {
		slices.Sort(parts)
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

// Changes names the fields in which now differs from c, and logs that only one of them has.
func (c *Config) Changes(now *Config) []string {
	return changes(c.fields().settings(""), now.fields().settings(""))
}

// Changes names the fields in which now differs from g.
func (g *Gateway) Changes(now *Gateway) []string {
	return changes(g.fields().settings(""), now.fields().settings(""))
}

func changes(before, now []Setting) (paths []string) {
	was := make(map[string]string, len(before))
	for _, s := range before {
		was[s.Path] = s.Value
	}
	note := func(path string) {
		if !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	for _, s := range now {
		value, known := was[s.Path]
		delete(was, s.Path)
		switch {
		case !known:
			note(logOf(s.Path))
		case value != s.Value:
			note(s.Path)
		}
	}
	for _, s := range before {
		if _, left := was[s.Path]; left {
			note(logOf(s.Path))
		}
	}
	return paths
}

// logOf returns the log part of a path, such as logs[ORDERS].
func logOf(path string) string {
	log, _, _ := strings.Cut(path, "].")
	return log + "]"
}
