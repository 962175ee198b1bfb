package main

import (
	"fmt"
	"slices"
	"strings"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
	"geomq/internal/tool/copies"
)

// masterTable shows the master and slaves of each queue in regions with several brokers. It covers only origin logs;
// geomq log show also covers replicas.
func masterTable(st *api.Status) *term.Table {
	t := term.NewTable(
		term.Column{Title: "QUEUE"}, term.Column{Title: "MASTER"}, term.Column{Title: "SLAVES"},
		term.Column{Title: "EPOCH", Right: true, DropPriority: 2}, term.Column{Title: "TERM", Right: true, DropPriority: 3},
		term.Column{Title: "MODE", DropPriority: 1}, term.Column{Title: "FLUSH", DropPriority: 1},
	)
	for _, l := range copies.Sorted(st.Logs) {
		if l.Role != api.RoleOrigin || !severalBrokers(st, &l) {
			continue
		}
		number := term.None
		if l.Term > 0 {
			number = fmt.Sprint(l.Term)
		}
		t.Row(term.Text(l.Stream), masterCell(&l), slavesCell(&l), term.Text(fmt.Sprint(l.Epoch)),
			term.Text(number), term.Text(l.Mode), term.Text(l.Flush))
	}
	return t
}

func severalBrokers(st *api.Status, l *api.Log) bool {
	return len(l.Copies) > 1 || l.Election != nil ||
		slices.ContainsFunc(st.Regions, func(r api.Region) bool { return r.Name == l.Region && len(r.Nodes) > 1 })
}

func masterCell(l *api.Log) term.Cell {
	for _, c := range l.Copies {
		if c.Master && c.Alone {
			return term.Cell{Text: c.Node + " (alone)", Style: term.Warn}
		}
		if c.Master {
			return term.Text(c.Node)
		}
	}
	return term.Cell{Text: "none", Style: term.Bad}
}

// slavesCell lists the slaves, with the lag of those that are out of sync.
func slavesCell(l *api.Log) term.Cell {
	cell := term.Text(term.None)
	var names []string
	for _, c := range l.Copies {
		name := c.Node
		switch {
		case c.Master:
			continue
		case c.Offline:
			name += " (unreachable)"
		case !c.InSync:
			name += fmt.Sprintf(" (diff %s)", term.Count(c.Diff))
		}
		if name != c.Node {
			cell.Style = term.Warn
		}
		names = append(names, name)
	}
	if len(names) > 0 {
		cell.Text = strings.Join(names, ", ")
	}
	return cell
}
