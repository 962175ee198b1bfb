package main

import (
	"regexp"
	"strings"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
)

// Every node reports its problems for every log, so one cause, such as a lost quorum, yields dozens of messages. They
// carry no cause, so they are grouped by their text.

var (
	// namePattern matches the words that may name a stream, a node or REGION/NODE.
	namePattern = regexp.MustCompile(`\w([\w.@/-]*\w)?`)
	// agePattern matches how long a problem has lasted, which differs slightly between its reports.
	agePattern = regexp.MustCompile(`\b\d+ (s|min|h)\b`)
)

// cause is a set of messages that differ only in nodes, logs and ages.
type cause struct {
	text        string // the first message
	style       term.Style
	nodes, logs []string
	shared      bool // there is more than one message
}

// problemGroups groups messages in the order in which their causes first appear.
type problemGroups struct {
	nodes     map[string]bool // the words that name a node
	all       []*cause
	byPattern map[causeKey]*cause
}

type causeKey struct {
	pattern string
	style   term.Style
}

func newProblemGroups(st *api.Status) *problemGroups {
	c := &problemGroups{nodes: map[string]bool{}, byPattern: map[causeKey]*cause{}}
	for _, r := range st.Regions {
		for _, n := range r.Nodes {
			c.nodes[string(r.Name)+"/"+n.Name] = true
			c.nodes[n.Name] = true
		}
	}
	for _, r := range st.Regions {
		delete(c.nodes, string(r.Name)) // a node may be named after its region
	}
	return c
}

func (g *problemGroups) add(text string, style term.Style) {
	var nodes, logs []string
	pattern := namePattern.ReplaceAllStringFunc(text, func(word string) string {
		if g.nodes[word] {
			nodes = append(nodes, word)
			return "NODE"
		}
		if _, err := geo.ParseCommitLog(word); err == nil {
			logs = append(logs, word)
			return "LOG"
		}
		return word
	})
	key := causeKey{agePattern.ReplaceAllString(pattern, "AGE"), style}
	found := g.byPattern[key]
	if found == nil {
		found = &cause{text: text, style: style}
		g.byPattern[key] = found
		g.all = append(g.all, found)
	} else {
		found.shared = true
	}
	found.nodes = append(found.nodes, nodes...)
	found.logs = append(found.logs, logs...)
}

// lines returns the first message of each cause, followed by the affected nodes and logs if there are several.
func (g *problemGroups) lines(out term.Output) (lines []string) {
	for _, found := range g.all {
		lines = append(lines, out.Paint(found.style, "! "+term.Clean(found.text)))
		var affected []string
		if nodes := sortedUnique(found.nodes); len(nodes) > 1 {
			affected = append(affected, "the nodes "+strings.Join(nodes, ", "))
		}
		if logs := sortedUnique(found.logs); len(logs) > 1 {
			affected = append(affected, "the logs "+strings.Join(logs, ", "))
		}
		if found.shared && len(affected) > 0 {
			lines = append(lines, out.Paint(found.style, "  this affects "+strings.Join(affected, " and ")))
		}
	}
	return lines
}
