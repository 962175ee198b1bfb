package main

import (
	"fmt"
	"slices"
	"strings"

	"geomq/admin"
	"geomq/cmd/geomq/internal/table"
	"geomq/cmd/geomq/internal/term"
)

// masterTable shows the master and slaves of each queue in regions with several brokers. It covers only origin logs;
// geomq log show also covers replicas.
func masterTable(st *admin.Status) *table.Table {
	t := table.New(
		table.Column{Title: "QUEUE"}, table.Column{Title: "MASTER"}, table.Column{Title: "SLAVES"},
		table.Column{Title: "EPOCH", Right: true, Spare: 2}, table.Column{Title: "TERM", Right: true, Spare: 3},
		table.Column{Title: "MODE", Spare: 1}, table.Column{Title: "FLUSH", Spare: 1},
	)
	for _, l := range sortedLogs(st.Logs) {
		if l.Role != admin.RoleOrigin || !severalBrokers(st, &l) {
			continue
		}
		number := table.None
		if l.Term > 0 {
			number = fmt.Sprint(l.Term)
		}
		t.Row(table.Text(l.Stream), masterCell(&l), slavesCell(&l), table.Text(fmt.Sprint(l.Epoch)),
			table.Text(number), table.Text(l.Mode), table.Text(l.Flush))
	}
	return t
}

func severalBrokers(st *admin.Status, l *admin.Log) bool {
	return len(l.Copies) > 1 || l.Election != nil ||
		slices.ContainsFunc(st.Regions, func(r admin.Region) bool { return r.Name == l.Region && len(r.Nodes) > 1 })
}

func masterCell(l *admin.Log) table.Cell {
	for _, c := range l.Copies {
		if c.Master {
			return table.Text(c.Node)
		}
	}
	return table.Cell{Text: "none", Style: term.Bad}
}

// slavesCell lists the slaves, with the lag of those that are out of sync.
func slavesCell(l *admin.Log) table.Cell {
	cell := table.Text(table.None)
	var names []string
	for _, c := range l.Copies {
		name := c.Node
		switch {
		case c.Master:
			continue
		case c.Offline:
			name += " (unreachable)"
		case !c.InSync:
			name += fmt.Sprintf(" (diff %s)", table.Count(c.Diff))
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
