package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/cmd/geomq/internal/table"
	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/geo/group"
)

func newGroup(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "group",
		Short: "Make, watch and remove consumer groups that span regions",
		Long: `group holds the commands about consumer groups. A group is a durable pull
consumer of the same name on every log of its topic, in every region. Any NATS
client works for it: it fetches from the consumer NAME of the stream
ORDERS@us-east, and of those of the other origins, and acknowledges what it has
done.`,
		Example: "  geomq group ls",
	}
	asGroup(cmd)
	cmd.AddCommand(newGroupCreate(a), newGroupAdopt(a), newGroupList(a), newGroupShow(a), newGroupReset(a), newDeadLetters(a), newGroupAcceptLoss(a), newGroupDelete(a))
	return cmd
}

func newGroupCreate(a *app) *cobra.Command {
	var f orderFlags
	var topic, scope, from string
	order := admin.CreateGroupOrder{}
	cmd := &cobra.Command{
		Use:   "create NAME --topic TOPIC",
		Short: "Make a group, or change the settings of one",
		Long: `create makes the group NAME for what is published to TOPIC, a subject with
wildcards, in every region.

With --scope once, an entry is worked on in one region: that of its origin, or
where that is lost or has no members, in another one, which goes on where the
first one was. With --scope everywhere, each region works on every entry.

An entry that is not acknowledged in time is delivered again. With --max-deliver
it is given up in the end, and goes into a log for dead letters, which create
makes in every region: ORDERS-DLQ for ORDERS. See geomq group dead-letters.

With --ordered, what has one key is worked on in the order in which it was
published, one entry of a queue after the other, also while a region is lost.
The log needs one queue, or a key.

Said again with other settings, create changes them; topic and scope stay.` + orderHelp,
		Example: `  geomq group create BILLING --topic 'orders.created.*' --yes
  geomq group create CACHES --topic 'orders.>' --scope everywhere --from now
  geomq group create LEDGER --topic 'orders.>' --ordered
  geomq group create BILLING --topic 'orders.created.*' --backoff 1s,30s,5m --max-deliver 10`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if topic == "" {
				return usagef("geomq group create needs --topic TOPIC, such as 'orders.created.*'")
			}
			if from != "beginning" && from != "now" {
				return usagef("--from is beginning or now, not %q", from)
			}
			if order.Ordered && !cmd.Flags().Changed("max-ack-pending") {
				order.MaxAckPending = 1
			}
			order.Name, order.Topic, order.Scope, order.New = args[0], geo.Topic(topic), group.Scope(scope), from == "now"
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	flags := cmd.Flags()
	flags.StringVar(&topic, "topic", "", "work on what is published to `TOPIC` (required)")
	flags.StringVar(&scope, "scope", string(group.Once), "`once`: one region works on an entry; everywhere: each does")
	flags.StringVar(&from, "from", "beginning", "`beginning`: with all that is there; now: with what is published from now on")
	flags.DurationVar(&order.AckWait, "ack-wait", group.DefaultAckWait, "deliver an entry again that nobody acknowledged for `TIME`")
	flags.DurationSliceVar(&order.Backoff, "backoff", nil, "wait these `TIMES` before the first, second, … repetition instead")
	flags.IntVar(&order.MaxDeliver, "max-deliver", 0, "give an entry up after `N` deliveries; 0 is never")
	flags.BoolVar(&order.Ordered, "ordered", false, "work on what has one key in its order")
	flags.IntVar(&order.MaxAckPending, "max-ack-pending", group.DefaultAckPending, "have at most `N` entries under way in a region")
	return cmd
}

func newGroupDelete(a *app) *cobra.Command {
	var f orderFlags
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Remove a group and its positions in every region",
		Long: `delete removes the consumers of the group NAME in every region, and forgets how
far it was. Members get an error from their client. A region that is down
follows when it is back.` + orderHelp,
		Example: "  geomq group delete BILLING --yes",
		Args:    arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			order := admin.DeleteGroupOrder{Name: args[0]}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	a.completeGroup(cmd, &f.where)
	return cmd
}

func newGroupAcceptLoss(a *app) *cobra.Command {
	var f orderFlags
	cmd := &cobra.Command{
		Use:   "accept-loss NAME",
		Short: "Clear the report of messages that expired unprocessed",
		Long: `accept-loss clears the report that retention removed messages before the group
NAME acknowledged them. The group keeps its position, and a later loss is
reported again.` + orderHelp,
		Example: "  geomq group accept-loss BILLING --yes",
		Args:    arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			order := admin.AcceptGroupLossOrder{Name: args[0]}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	a.completeGroup(cmd, &f.where)
	return cmd
}

// completeGroup lets the shell complete the name of a group.
func (a *app) completeGroup(cmd *cobra.Command, w *where) {
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		var names []string
		ctx, cancel := context.WithTimeout(context.Background(), completeTimeout)
		defer cancel()
		if d, err := a.find(ctx, *w); err == nil && len(args) == 0 {
			groups, _ := d.node.Groups(ctx) // an error completes nothing
			for _, g := range groups {
				if strings.HasPrefix(g.Name, typed) {
					names = append(names, g.Name)
				}
			}
		}
		return names, cobra.ShellCompDirectiveNoFileComp
	}
}

type groupFlags struct {
	where
	json bool
}

func (f *groupFlags) flags(cmd *cobra.Command) {
	f.where.flags(cmd)
	cmd.Flags().BoolVar(&f.json, "json", false, "print the result as JSON")
}

func newGroupList(a *app) *cobra.Command {
	var f groupFlags
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List groups with what is left for them to do",
		Long: `ls lists all groups. LEFT is how many entries of all logs are not done yet, as
the regions that work on them count; MEMBERS are the regions with anybody at
work, or waiting for some.`,
		Example: `  geomq group ls
  geomq group ls --json | jq '.groups[] | {name, left: ([.parts[].left] | add)}'`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			groups, err := a.groups(cmd.Context(), &f)
			if err != nil {
				return err
			}
			if f.json {
				return a.printJSON(map[string]any{"groups": orEmpty(groups)})
			}
			if len(groups) == 0 {
				return a.printLines([]string{"there are no groups; make one with: geomq group create NAME --topic TOPIC"})
			}
			return a.printLines(groupTable(groups).Lines(a.out))
		},
	}
	f.flags(cmd)
	return cmd
}

func (a *app) groups(ctx context.Context, f *groupFlags) ([]admin.Group, error) {
	d, err := a.find(ctx, f.where)
	if err != nil {
		return nil, err
	}
	return read(ctx, d, func(n *admin.Client) ([]admin.Group, error) { return n.Groups(ctx) })
}

func groupTable(groups []admin.Group) *table.Table {
	t := table.New(table.Column{Title: "GROUP"}, table.Column{Title: "TOPIC"}, table.Column{Title: "SCOPE"},
		table.Column{Title: "LOGS", Right: true, Spare: 2}, table.Column{Title: "LEFT", Right: true}, table.Column{Title: "MEMBERS"})
	for i := range groups {
		g := &groups[i]
		var logs []string
		var members []geo.Region
		for _, p := range g.Parts {
			logs, members = append(logs, p.Log), append(members, p.Members...)
		}
		t.Row(table.Text(g.Name), table.Text(string(g.Topic)), table.Text(string(g.Scope)),
			table.Text(fmt.Sprint(len(sortedOnce(logs)))), leftCell(g.Parts...), membersCell(members))
	}
	return t
}

// leftCell shows the backlog of parts, with a question mark if it may be larger.
func leftCell(parts ...admin.GroupPart) table.Cell {
	left, known := uint64(0), len(parts) > 0
	for _, p := range parts {
		left, known = left+p.Left, known && p.LeftUnknown == ""
	}
	switch {
	case known:
		return table.Text(table.Count(left))
	case left == 0:
		return table.Cell{Text: "?", Style: term.Warn}
	}
	return table.Cell{Text: table.Count(left) + "+?", Style: term.Warn}
}

func membersCell(members []geo.Region) table.Cell {
	var names []string
	for _, m := range members {
		names = append(names, string(m))
	}
	if len(names) == 0 {
		return table.Cell{Text: "none", Style: term.Warn}
	}
	return table.Text(strings.Join(sortedOnce(names), " "))
}

func newGroupShow(a *app) *cobra.Command {
	var f groupFlags
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show how far a group is with each log, and who works on it",
		Long: `show tells for each log which region works on it, up to which offset everything
is done (DONE), how much is done beyond that (ABOVE), and how much is left.
TURN counts how often the work went from one region to another. All of it is
what the region that answers knows: where regions reach each other, positions
are a second old at most, and what is left a few seconds.

What a producer sent again in another region stands in two logs. show counts
the entries that were left out since the group had worked on the other copy.

A region that was given up may have gone on working, and others worked on the
same. show counts what was worked on twice when that region's work is home.`,
		Example: `  geomq group show BILLING
  geomq group show BILLING --json | jq '.parts[] | {log, region, left}'`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			groups, err := a.groups(cmd.Context(), &f)
			if err != nil {
				return err
			}
			at := slices.IndexFunc(groups, func(g admin.Group) bool { return g.Name == args[0] })
			if at < 0 {
				return fmt.Errorf("there is no group %q; see geomq group ls", args[0])
			}
			if f.json {
				return a.printJSON(groups[at])
			}
			return a.printLines(groupLines(a.out, &groups[at]))
		},
	}
	f.flags(cmd)
	a.completeGroup(cmd, &f.where)
	return cmd
}

func groupLines(out term.Output, g *admin.Group) []string {
	lines := []string{
		out.Paint(term.Strong, term.Clean(fmt.Sprintf("%s works on %s, scope %s", g.Name, g.Topic, g.Scope))),
		term.Clean("  " + groupSettings(g)),
	}
	t := table.New(table.Column{Title: "  LOG"}, table.Column{Title: "WORKS"}, table.Column{Title: "DONE", Right: true},
		table.Column{Title: "ABOVE", Right: true, Spare: 2}, table.Column{Title: "LEFT", Right: true},
		table.Column{Title: "TURN", Right: true, Spare: 3}, table.Column{Title: "MEMBERS", Spare: 1})
	for _, p := range g.Parts {
		t.Row(table.Text("  "+p.Log), table.Text(string(p.Region)), table.Text(table.Count(p.Floor)), table.Text(table.Count(p.Above)),
			leftCell(p), table.Text(table.Count(p.Turn)), membersCell(p.Members))
	}
	lines = append(lines, t.Lines(out)...)
	for _, p := range g.Parts {
		if p.Repeats > 0 {
			lines = append(lines, term.Clean(fmt.Sprintf("  %s entries of %s were left out: the same was done in another region's log", table.Count(p.Repeats), p.Log)))
		}
		if p.Twice > 0 {
			lines = append(lines, term.Clean(fmt.Sprintf("  %s entries of %s were worked on in two regions: one was given up, and had done them, too", table.Count(p.Twice), p.Log)))
		}
		if p.WaitsFor != "" {
			lines = append(lines, term.Clean(fmt.Sprintf("  %s waits until %s is finished, for the sake of order", p.Log, p.WaitsFor)))
		}
		if p.LeftUnknown != "" {
			lines = append(lines, term.Clean(fmt.Sprintf("  the backlog of %s is unknown: %s", p.Log, p.LeftUnknown)))
		}
		if p.Expired > 0 {
			lines = append(lines, out.Paint(term.Bad, term.Clean(fmt.Sprintf("! %s: retention removed at least %s before the group acknowledged them; to clear this: geomq group accept-loss %s", p.Log, geo.Entries(p.Expired), g.Name))))
		}
		if p.Stuck != "" {
			lines = append(lines, out.Paint(term.Bad, term.Clean("! "+p.Stuck)))
		}
		if p.Problem != "" {
			lines = append(lines, out.Paint(term.Bad, term.Clean("! "+p.Log+": "+p.Problem)))
		}
	}
	return lines
}

func groupSettings(g *admin.Group) string {
	text := fmt.Sprintf("delivered again after %gs", g.AckWaitSeconds)
	if len(g.BackoffSeconds) > 0 {
		var waits []string
		for _, s := range g.BackoffSeconds {
			waits = append(waits, fmt.Sprintf("%gs", s))
		}
		text = "delivered again after " + strings.Join(waits, ", ")
	}
	if g.MaxDeliver > 0 {
		text += fmt.Sprintf(", %d times at most", g.MaxDeliver)
	}
	if g.Ordered {
		return text + "; in strict order"
	}
	return text + fmt.Sprintf("; up to %d under way in a region", g.MaxAckPending)
}
