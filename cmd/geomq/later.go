package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/admin"
	"geomq/cmd/geomq/internal/table"
	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/geo/later"
)

func newLater(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "later",
		Short: "See and drop messages that wait for their time, or for a commit",
		Long: `later holds the commands about messages that come into their log later: at a
time, or when their producer commits them. Where the log ORDERS has the option
later, they wait in the log ORDERS-LATER, which the same regions have.
"geomq pub --after 1h" publishes one.`,
		Example: "  geomq later ls",
	}
	asGroup(cmd)
	cmd.AddCommand(newLaterList(a), newLaterShow(a), newLaterDrop(a))
	return cmd
}

func newLaterList(a *app) *cobra.Command {
	var f groupFlags
	limit := 100
	cmd := &cobra.Command{
		Use:   "ls [LOG]",
		Short: "List messages that wait, those that are due first standing first",
		Long: `ls lists messages that wait for all regions. LOG is the one into which they are
to come (ORDERS), or where they wait (ORDERS-LATER@us-east). It knows the logs
that the region has which answers: for others name a node of theirs by --admin.`,
		Example: `  geomq later ls
  geomq later ls ORDERS --limit 1000 --json | jq -r '.messages[].id'`,
		Args: arguments("[LOG]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := a.find(cmd.Context(), f.where)
			if err != nil {
				return err
			}
			list, err := read(cmd.Context(), d, func(n *admin.Client) (admin.LaterList, error) {
				return n.Later(cmd.Context(), strings.Join(args, ""), limit)
			})
			switch {
			case err != nil:
				return err
			case f.json:
				return a.printJSON(list)
			case len(list.Messages) == 0:
				return a.printLines([]string{"no message waits"})
			}
			lines := laterTable(list.Messages).Lines(a.out)
			if more := list.Waiting - len(list.Messages); more > 0 {
				lines = append(lines, fmt.Sprintf("and %s more", table.Count(uint64(more))))
			}
			return a.printLines(lines)
		},
	}
	f.flags(cmd)
	cmd.Flags().IntVar(&limit, "limit", limit, "list at most `N`")
	return cmd
}

func laterTable(messages []admin.LaterMessage) *table.Table {
	t := table.New(table.Column{Title: "MESSAGE"}, table.Column{Title: "SUBJECT", Spare: 1}, table.Column{Title: "COMES"})
	for _, m := range messages {
		comes := stampText(m.Due)
		if m.Producer != "" {
			comes = "when " + m.Producer + " commits"
		}
		t.Row(table.Text(fmt.Sprintf("%s/%d", m.Log, m.Offset)), table.Text(m.Subject), table.Text(comes))
	}
	return t
}

// laterPlace reads how ls names a message.
func laterPlace(text string) (stream string, offset geo.Offset, err error) {
	stream, number, _ := strings.Cut(text, "/")
	_, bad := geo.ParseCommitLog(stream)
	n, err := strconv.ParseUint(number, 10, 64)
	if bad != nil || err != nil || n == 0 {
		return "", 0, usagef("%q names no message that waits; write it as geomq later ls does, such as ORDERS-LATER@us-east/17", text)
	}
	return stream, geo.Offset(n), nil
}

// laterState is what has become of a message that was to wait.
type laterState struct {
	// State is waits, sent, dropped or lapsed; ended where it is too long ago to tell which. It is empty where the node
	// can't say.
	State string `json:"state,omitempty"`
	// Due is when one that waits comes, unless it waits for its Producer's commit.
	Due      time.Time `json:"due,omitzero"`
	Producer string    `json:"producer,omitempty"`
}

func askLaterState(ctx context.Context, d *deployment, stream string, offset geo.Offset) laterState {
	list, err := read(ctx, d, func(n *admin.Client) (admin.LaterList, error) {
		return n.Later(ctx, fmt.Sprintf("%s/%d", stream, offset), 1)
	})
	switch {
	case err != nil: // the message is worth showing without it
		return laterState{}
	case len(list.Messages) == 0:
		return laterState{State: cmp.Or(list.Outcome, "ended")}
	case list.Messages[0].Producer != "":
		return laterState{State: "waits", Producer: list.Messages[0].Producer}
	}
	return laterState{State: "waits", Due: list.Messages[0].Due}
}

func (s laterState) text() string {
	switch {
	case s.Producer != "":
		return "waits until " + s.Producer + " commits"
	case s.Due.Unix() > 0:
		return "waits until " + stampText(s.Due)
	}
	return map[string]string{
		"waits":               "is about to be sent or dropped",
		string(later.Sent):    "was sent",
		string(later.Dropped): "was dropped",
		string(later.Lapsed):  "became a dead letter",
		"ended":               "waits no more",
	}[s.State]
}

func newLaterShow(a *app) *cobra.Command {
	var f groupFlags
	cmd := &cobra.Command{
		Use:   "show MESSAGE",
		Short: "Show a message that waits, or has waited, with its header and body",
		Long: `show prints MESSAGE, as "geomq later ls" names it, as its producer sent it, and
until when it waits, or what has become of it.`,
		Example: "  geomq later show ORDERS-LATER@us-east/17",
		Args:    arguments("MESSAGE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			stream, offset, err := laterPlace(args[0])
			if err != nil {
				return err
			}
			d, err := a.find(cmd.Context(), f.where)
			if err != nil {
				return err
			}
			e, err := read(cmd.Context(), d, func(n *admin.Client) (admin.EntryView, error) { return n.Entry(cmd.Context(), stream, offset) })
			if err != nil {
				return err
			}
			subject, is := later.Subject(e.Subject)
			if !is {
				return fmt.Errorf("%w: %s is no message", admin.ErrNotFound, args[0])
			}
			state := askLaterState(cmd.Context(), d, stream, offset)
			if e.Subject = subject; f.json {
				return a.printJSON(struct {
					admin.EntryView
					laterState
				}{e, state})
			}
			s := newSheet(a.out)
			s.title(term.Strong, "%s", args[0])
			s.pair("subject", "%s", e.Subject)
			s.pair("published", "%s", stampText(e.Time))
			s.pair("state", "%s", state.text())
			s.pair("header", "%s", bytesText(e.Header))
			s.pair("body", "%s", bytesText(e.Body))
			return a.printLines(s.end())
		},
	}
	f.flags(cmd)
	return cmd
}

func newLaterDrop(a *app) *cobra.Command {
	var f orderFlags
	cmd := &cobra.Command{
		Use:   "drop MESSAGE",
		Short: "Have a message that waits never come",
		Long: `drop recalls MESSAGE, as "geomq later ls" names it, in any region that has its
log. If it was sent just before, drop says so.` + orderHelp,
		Example: "  geomq later drop ORDERS-LATER@us-east/17 --yes",
		Args:    arguments("MESSAGE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			stream, offset, err := laterPlace(args[0])
			if err != nil {
				return err
			}
			order := admin.DropLaterOrder{Log: stream, Offset: offset}
			return a.order(cmd, &f, order, func(dry bool) admin.Order { order.DryRun = dry; return order })
		},
	}
	f.flags(cmd)
	return cmd
}
