package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/tool/copies"
)

func newBroker(a *app) *cobra.Command {
	group := &cobra.Command{
		Use:     "broker",
		Short:   "List, drain and remove brokers",
		Long:    "broker manages the individual brokers of a region.",
		Example: "  geomq broker ls\n  geomq broker drain us-east-2",
	}
	asGroup(group)
	group.AddCommand(newBrokerLs(a), newBrokerDrain(a), newBrokerEvacuate(a), newBrokerRemove(a))
	return group
}

func newBrokerLs(a *app) *cobra.Command {
	return newView(a, &cobra.Command{
		Use:   "ls",
		Short: "List brokers and the logs that each is the master of",
		Long: `ls lists every known broker with the logs that it is the master of (its region's
own logs and replicas), the number of logs that it is a slave of, and how many
of those are out of sync.`,
		Example: `  geomq broker ls
  geomq broker ls --json | jq '.brokers[] | select(.state == "drained")'`,
	}, view{
		lines: func(out term.Output, st *api.Status) []string {
			return append(brokerTable(brokerRows(st)).Lines(out), problemLines(out, st)...)
		},
		document: func(st *api.Status) any {
			return struct {
				Brokers  []brokerRow `json:"brokers"`
				Problems []string    `json:"problems,omitempty"`
			}{orEmpty(brokerRows(st)), st.Problems}
		},
	})
}

// brokerRow is one broker as `geomq broker ls` shows it.
type brokerRow struct {
	Region geo.Region `json:"region"`
	Node   string     `json:"node"`
	// State is up, drained or silent.
	State string `json:"state"`
	// Master lists the streams for which the broker accepts writes.
	Master []string `json:"master"`
	// Slave is the number of logs that the broker copies from another master, and Behind the number of those that are
	// out of sync.
	Slave  int `json:"slave"`
	Behind int `json:"behind"`
}

func brokerRows(st *api.Status) []brokerRow {
	var rows []brokerRow
	for _, r := range st.Regions {
		for _, n := range r.Nodes {
			row := brokerRow{Region: r.Name, Node: n.Name, State: "up", Master: []string{}}
			if slices.ContainsFunc(st.Drains, func(d api.Drain) bool { return d.Region == r.Name && d.Node == n.Name }) {
				row.State = "drained"
			}
			if !n.Answering {
				row.State = "silent"
			}
			for i := range st.Logs {
				row.count(&st.Logs[i])
			}
			rows = append(rows, row)
		}
		for _, name := range copies.MissingNodes(st, &r) {
			row := brokerRow{Region: r.Name, Node: name, State: "silent", Master: []string{}}
			for i := range st.Logs {
				row.count(&st.Logs[i])
			}
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(x, y brokerRow) int { return cmp.Or(cmp.Compare(x.Region, y.Region), cmp.Compare(x.Node, y.Node)) })
	return rows
}

func (r *brokerRow) count(l *api.Log) {
	for _, c := range l.Copies {
		switch {
		case l.Region != r.Region || c.Node != r.Node:
		case c.Master:
			r.Master = append(r.Master, l.Stream)
		default:
			r.Slave++
			if !c.InSync {
				r.Behind++
			}
		}
	}
}

func brokerTable(rows []brokerRow) *term.Table {
	t := term.NewTable(
		term.Column{Title: "REGION"}, term.Column{Title: "BROKER"}, term.Column{Title: "STATE"},
		term.Column{Title: "SLAVE OF", Right: true, DropPriority: 2}, term.Column{Title: "NOT IN SYNC", Right: true, DropPriority: 1},
		term.Column{Title: "MASTER OF"},
	)
	styles := map[string]term.Style{"up": term.Good, "drained": term.Warn, "silent": term.Bad}
	for _, r := range rows {
		t.Row(term.Text(string(r.Region)), term.Text(r.Node), term.Cell{Text: r.State, Style: styles[r.State]},
			term.Text(fmt.Sprint(r.Slave)), term.Text(fmt.Sprint(r.Behind)), term.Text(r.masterText()))
	}
	return t
}

// masterText names the first logs that the broker leads. --json has all.
func (r *brokerRow) masterText() string {
	const shown = 8
	switch {
	case len(r.Master) == 0:
		return term.None
	case len(r.Master) > shown:
		return fmt.Sprintf("%s and %d more", strings.Join(r.Master[:shown], ", "), len(r.Master)-shown)
	}
	return strings.Join(r.Master, ", ")
}

func newBrokerDrain(a *app) *cobra.Command {
	var undo bool
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Drain a broker so that it can be stopped without disruption",
		Long: `drain moves all leadership from the broker NODE to the other brokers of its
region, and waits until gateways have moved its clients to them. The node can
then be stopped. The drain ends when the node restarts, or with --undo.
Only the brokers of a cluster can be drained.` + operationHelp,
		Example: `  geomq broker drain us-east-2 --dry-run
  geomq broker drain us-east-2 --yes
  geomq broker drain us-east-2 --undo --yes`,
	}
	cmd.Flags().BoolVar(&undo, "undo", false, "return a drained broker to service")
	return a.asBrokerOperation(cmd, regionOfBroker, func(region geo.Region, node string) api.Operation {
		return api.DrainRequest{Region: region, Node: node, Undo: undo}
	})
}

func newBrokerEvacuate(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "evacuate NODE",
		Short: "Move all data off a running broker, so that it can be removed",
		Long: `evacuate drains the broker NODE, and moves its copies of all logs and clients'
streams to the other brokers of its cluster. A stream that is on every broker
loses one copy. All other brokers must be running, and there must be three.

Afterwards, stop the node and run "geomq broker remove".` + operationHelp,
		Example: `  geomq broker evacuate us-east-4 --dry-run
  geomq broker evacuate us-east-4 --yes`,
	}
	return a.asBrokerOperation(cmd, regionOfBroker, func(region geo.Region, node string) api.Operation {
		return api.EvacuateRequest{Region: region, Node: node}
	})
}

func newBrokerRemove(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a stopped broker from its cluster",
		Long: `remove takes the stopped broker NODE out of all quorums of its cluster. Other
brokers replace the copies that it still has. The command is refused if a stream
has no leader without that broker, or if fewer than three others are running.

For a broker that no node remembers, pass --region. NODE can then also be the ID
that "geomq status" reports.` + operationHelp,
		Example: `  geomq broker remove us-east-4 --dry-run
  geomq broker remove us-east-4 --region us-east --yes`,
	}
	locate := func(st *api.Status, name string, region geo.Region) (geo.Region, error) {
		if region != "" {
			return region, nil
		}
		if !slices.Contains(brokerNames(st), name) {
			return "", usagef("no node remembers a broker %s: name its region with --region", name)
		}
		return regionOfBroker(st, name, "")
	}
	return a.asBrokerOperation(cmd, locate, func(region geo.Region, node string) api.Operation {
		return api.RemoveBrokerRequest{Region: region, Node: node}
	})
}

// brokerLocator has the signature of regionOfBroker.
type brokerLocator func(st *api.Status, name string, region geo.Region) (geo.Region, error)

// asBrokerOperation makes cmd run an operation on the broker that its argument names.
func (a *app) asBrokerOperation(cmd *cobra.Command, locate brokerLocator, operation func(geo.Region, string) api.Operation) *cobra.Command {
	var f operationFlags
	var region string
	cmd.Args = arguments("NODE")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		d, err := a.find(cmd.Context(), f.connectionFlags)
		if err != nil {
			return err
		}
		st, err := fetchStatus(cmd.Context(), d, api.ScopeAll, requestTimeout)
		if err != nil {
			return err
		}
		in, err := locate(&st, args[0], geo.Region(region))
		if err != nil {
			return err
		}
		_, err = a.execute(cmd.Context(), d, &f, operation(in, args[0]))
		return err
	}
	f.flags(cmd)
	cmd.Flags().StringVar(&region, "region", "", "`REGION` of the broker, if its name does not identify it")
	a.completeFirst(cmd, &f.connectionFlags, brokerNames)
	a.completeFlag(cmd, "region", &f.connectionFlags, regionNames)
	return cmd
}

func brokerNames(st *api.Status) []string {
	var names []string
	for _, r := range brokerRows(st) {
		names = append(names, r.Node)
	}
	return names
}

// regionOfBroker returns the region of the named broker. If region is not empty, only that region is searched.
func regionOfBroker(st *api.Status, name string, region geo.Region) (geo.Region, error) {
	var found []geo.Region
	for _, r := range brokerRows(st) {
		if r.Node == name && (region == "" || region == r.Region) {
			found = append(found, r.Region)
		}
	}
	switch len(found) {
	case 0:
		return "", usagef("there is no broker %s; there are %s", name, strings.Join(brokerNames(st), ", "))
	case 1:
		return found[0], nil
	}
	return "", usagef("%v each have a broker %s: choose one with --region", found, name)
}
