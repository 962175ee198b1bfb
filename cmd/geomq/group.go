package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

func newGroup(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "group",
		Short: "Manage consumer groups that span regions",
		Long: `group manages consumer groups. A group is a durable pull consumer with the same
name on every log of its topic, in every region. Any NATS client can be a
member: it fetches from the consumer NAME on the stream ORDERS, which has the
messages of all regions, and acknowledges the messages that it has processed.`,
		Example: "  geomq group ls",
	}
	asGroup(cmd)
	cmd.AddCommand(newGroupCreate(a), newGroupAdopt(a), newGroupList(a), newGroupShow(a), newGroupReset(a), newDeadLetters(a), newGroupAcceptLoss(a), newGroupDelete(a))
	return cmd
}

func newGroupCreate(a *app) *cobra.Command {
	var f operationFlags
	var topic, scope, from string
	op := api.CreateGroupRequest{}
	cmd := &cobra.Command{
		Use:   "create NAME --topic TOPIC",
		Short: "Create a group, or change its settings",
		Long: `create creates the group NAME in every region. The group consumes TOPIC, a
subject that may contain wildcards.

With --scope once, each message is processed in one region, normally its origin.
If that region is down or has no members, another region takes over at the same
position. With --scope everywhere, every region processes every message.

A message that is not acknowledged in time is redelivered. After --max-deliver
attempts it moves to a dead-letter log, which is created in every region:
ORDERS-DLQ for ORDERS. See geomq group dead-letters.

With --ordered, messages with the same key are processed in publishing order,
one at a time per queue, even during a failover. The log needs one queue, or a
key.

Run create again to change a group's settings. Topic and scope cannot change.` + operationHelp,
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
				return usagef("--from must be beginning or now, not %q", from)
			}
			if op.Ordered && !cmd.Flags().Changed("max-ack-pending") {
				op.MaxAckPending = 1
			}
			op.Name = args[0]
			op.Topic = geo.Topic(topic)
			op.Scope = group.Scope(scope)
			op.New = from == "now"
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	flags := cmd.Flags()
	flags.StringVar(&topic, "topic", "", "consume the messages published to `TOPIC` (required)")
	flags.StringVar(&scope, "scope", string(group.Once), "`once`: one region processes each message; everywhere: every region does")
	flags.StringVar(&from, "from", "beginning", "`beginning`: start at the oldest message; now: only new messages")
	flags.DurationVar(&op.AckWait, "ack-wait", group.DefaultAckWait, "redeliver a message that is unacknowledged after `TIME`")
	flags.DurationSliceVar(&op.Backoff, "backoff", nil, "wait these `TIMES` before successive redeliveries, instead of --ack-wait")
	flags.IntVar(&op.MaxDeliver, "max-deliver", 0, "dead-letter a message after `N` deliveries; 0 means never")
	flags.BoolVar(&op.Ordered, "ordered", false, "process messages with the same key in order")
	flags.IntVar(&op.MaxAckPending, "max-ack-pending", group.DefaultAckPending, "allow at most `N` messages in flight per origin and queue")
	ignoreCase(cmd, "scope", "from")
	return cmd
}

func newGroupDelete(a *app) *cobra.Command {
	var f operationFlags
	cmd := &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a group and its offsets in every region",
		Long: `delete deletes the consumers and committed offsets of the group NAME in every
region. Members get an error from their client. A region that is down deletes
them when it returns.` + operationHelp,
		Example: "  geomq group delete BILLING --yes",
		Args:    arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			op := api.DeleteGroupRequest{Name: args[0]}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	a.completeGroup(cmd, &f.connectionFlags)
	return cmd
}

func newGroupAcceptLoss(a *app) *cobra.Command {
	var f operationFlags
	cmd := &cobra.Command{
		Use:   "accept-loss NAME",
		Short: "Clear the report of messages that expired",
		Long: `accept-loss clears the report that retention removed messages before the group
NAME acknowledged them. The group keeps its position, and a later loss is
reported again.` + operationHelp,
		Example: "  geomq group accept-loss BILLING --yes",
		Args:    arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			op := api.AcceptGroupLossRequest{Name: args[0]}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	a.completeGroup(cmd, &f.connectionFlags)
	return cmd
}

func (a *app) completeGroup(cmd *cobra.Command, w *connectionFlags) {
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		var names []string
		ctx, cancel := context.WithTimeout(context.Background(), completeTimeout)
		defer cancel()
		if d, err := a.find(ctx, *w); err == nil && len(args) == 0 {
			groups, _ := d.node.Groups(ctx) // on error there are no completions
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
	connectionFlags
	json bool
}

func (f *groupFlags) flags(cmd *cobra.Command) {
	f.connectionFlags.flags(cmd)
	cmd.Flags().BoolVar(&f.json, "json", false, "print the result as JSON")
}

func newGroupList(a *app) *cobra.Command {
	var f groupFlags
	cmd := &cobra.Command{
		Use:   "ls",
		Short: "List groups and their lag",
		Long: `ls lists all groups. LAG is the number of unprocessed messages in all logs, as
reported by the regions assigned to them. A question mark, as in 7+?, means that
the lag may be higher; geomq group show says why. MEMBERS lists the regions that
have connected members.`,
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
				return a.printLines([]string{"there are no groups; create one with: geomq group create NAME --topic TOPIC"})
			}
			lines := groupTable(groups).Lines(a.out)
			if slices.ContainsFunc(groups, func(g api.Group) bool { return strings.HasSuffix(lagCell(g.Parts...).Text, "?") }) {
				lines = append(lines, "?: the lag may be higher; see geomq group show NAME")
			}
			return a.printLines(lines)
		},
	}
	f.flags(cmd)
	return cmd
}

func (a *app) groups(ctx context.Context, f *groupFlags) ([]api.Group, error) {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return nil, err
	}
	return queryAny(ctx, d, func(n *apiclient.Client) ([]api.Group, error) { return n.Groups(ctx) })
}

func groupTable(groups []api.Group) *term.Table {
	t := term.NewTable(term.Column{Title: "GROUP"}, term.Column{Title: "TOPIC"}, term.Column{Title: "SCOPE"},
		term.Column{Title: "LOGS", Right: true, DropPriority: 2}, term.Column{Title: "LAG", Right: true}, term.Column{Title: "MEMBERS"})
	for i := range groups {
		g := &groups[i]
		var logs []string
		var members []geo.Region
		for _, p := range g.Parts {
			logs, members = append(logs, p.Log), append(members, p.Members...)
		}
		t.Row(term.Text(g.Name), term.Text(string(g.Topic)), term.Text(string(g.Scope)),
			term.Text(fmt.Sprint(len(sortedUnique(logs)))), lagCell(g.Parts...), membersCell(members))
	}
	return t
}

// lagCell shows the backlog of parts, with a question mark if it may be larger.
func lagCell(parts ...api.GroupPart) term.Cell {
	left, known := uint64(0), len(parts) > 0
	for _, p := range parts {
		left, known = left+p.Left, known && p.LeftUnknown == ""
	}
	switch {
	case known:
		return term.Text(term.Count(left))
	case left == 0:
		return term.Cell{Text: "?", Style: term.Warn}
	}
	return term.Cell{Text: term.Count(left) + "+?", Style: term.Warn}
}

func membersCell(members []geo.Region) term.Cell {
	var names []string
	for _, m := range members {
		names = append(names, string(m))
	}
	if len(names) == 0 {
		return term.Cell{Text: "none", Style: term.Warn}
	}
	return term.Text(strings.Join(sortedUnique(names), " "))
}

func newGroupShow(a *app) *cobra.Command {
	var f groupFlags
	cmd := &cobra.Command{
		Use:   "show NAME",
		Short: "Show a group's offsets, lag and assigned region for each log",
		Long: `show lists for each log the assigned region, the offset up to which all messages
are acknowledged (COMMITTED), the number acknowledged beyond it (AHEAD), and the
number of unprocessed messages (LAG). FAILOVERS counts how often the assignment
has moved between regions. The figures come from the region that is contacted.
While regions are connected, offsets are at most a second old, and lag a few
seconds.

A message that a producer resent in another region is stored in two logs. show
counts the duplicates that were skipped because the other copy was processed.

A region that was declared down may have kept processing the same messages as
its failover region. After the failback, show counts the messages processed
twice.`,
		Example: `  geomq group show BILLING
  geomq group show BILLING --json | jq '.parts[] | {log, region, left}'`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			groups, err := a.groups(cmd.Context(), &f)
			if err != nil {
				return err
			}
			at := slices.IndexFunc(groups, func(g api.Group) bool { return g.Name == args[0] })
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
	a.completeGroup(cmd, &f.connectionFlags)
	return cmd
}

func groupLines(out term.Output, g *api.Group) []string {
	lines := []string{
		out.Paint(term.Strong, term.Clean(fmt.Sprintf("%s consumes %s, scope %s", g.Name, g.Topic, g.Scope))),
		term.Clean("  " + groupSettings(g)),
	}
	t := term.NewTable(term.Column{Title: "  LOG"}, term.Column{Title: "REGION"}, term.Column{Title: "COMMITTED", Right: true},
		term.Column{Title: "AHEAD", Right: true, DropPriority: 2}, term.Column{Title: "LAG", Right: true},
		term.Column{Title: "FAILOVERS", Right: true, DropPriority: 3}, term.Column{Title: "MEMBERS", DropPriority: 1})
	for _, p := range g.Parts {
		t.Row(term.Text("  "+p.Log), term.Text(string(p.Region)), term.Text(term.Count(p.Floor)), term.Text(term.Count(p.Above)),
			lagCell(p), term.Text(term.Count(p.Turn)), membersCell(p.Members))
	}
	lines = append(lines, t.Lines(out)...)
	for _, p := range g.Parts {
		if p.Repeats > 0 {
			lines = append(lines, term.Clean(fmt.Sprintf("  the group skipped %s of %s that another region's log also has", plural(int(p.Repeats), "duplicate message"), p.Log)))
		}
		if p.Twice > 0 {
			lines = append(lines, term.Clean(fmt.Sprintf("  the group processed %s of %s twice: in a region that was declared down, and in its failover region", plural(int(p.Twice), "message"), p.Log)))
		}
		if p.WaitsFor != "" {
			lines = append(lines, term.Clean(fmt.Sprintf("  %s waits until %s is finished, to preserve order", p.Log, p.WaitsFor)))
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

func groupSettings(g *api.Group) string {
	text := fmt.Sprintf("redelivered after %gs", g.AckWaitSeconds)
	if len(g.BackoffSeconds) > 0 {
		var waits []string
		for _, s := range g.BackoffSeconds {
			waits = append(waits, fmt.Sprintf("%gs", s))
		}
		text = "redelivered after " + strings.Join(waits, ", ")
	}
	if g.MaxDeliver > 0 {
		text += fmt.Sprintf(", delivery limit %d", g.MaxDeliver)
	}
	if g.Ephemeral != "" {
		text = fmt.Sprintf("ephemeral consumer %q; %s", g.Ephemeral, text)
	}
	if !g.PausedUntil.IsZero() {
		text = fmt.Sprintf("paused until %s; %s", g.PausedUntil.Format(time.RFC3339), text)
	}
	if g.Ordered {
		return text + "; in strict order"
	}
	return text + fmt.Sprintf("; up to %d in flight per origin and queue", g.MaxAckPending)
}
