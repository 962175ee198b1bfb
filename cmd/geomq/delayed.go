package main

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

func newDelayed(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delayed",
		Short: "List and cancel delayed and transactional messages",
		Long: `delayed manages messages that enter their log at a set time, or when their
producer commits them. If the log ORDERS has the option "later", they are held
in the log ORDERS-LATER, which is replicated to the same regions. "geomq pub
--after 1h" publishes a delayed message.`,
		Example: "  geomq delayed ls",
	}
	asGroup(cmd)
	cmd.AddCommand(newDelayedList(a), newDelayedShow(a), newDelayedDrop(a))
	return cmd
}

func newDelayedList(a *app) *cobra.Command {
	var f groupFlags
	limit := 100
	cmd := &cobra.Command{
		Use:   "ls [LOG]",
		Short: "List pending messages in order of their due time",
		Long: `ls lists the pending messages of all regions. LOG is their destination (ORDERS),
or the log that holds them (ORDERS-LATER@us-east). It covers only logs that the
contacted region has; for other logs, use --admin with a node that has them.
ls exits with 1 if there are more messages than --limit, or if some may be
missing because a log has no leader or a region is unreachable.`,
		Example: `  geomq delayed ls
  geomq delayed ls ORDERS --limit 1000 --json | jq -r '.messages[].id'`,
		Args: arguments("[LOG]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := a.find(cmd.Context(), f.connectionFlags)
			if err != nil {
				return err
			}
			list, err := queryAny(cmd.Context(), d, func(n *apiclient.Client) (api.DelayedList, error) {
				return n.Delayed(cmd.Context(), strings.Join(args, ""), limit)
			})
			if err != nil {
				return err
			}
			return a.showDelayedList(cmd.Context(), d, list, f.json)
		},
	}
	f.flags(cmd)
	cmd.Flags().IntVar(&limit, "limit", limit, "list at most `N` messages")
	return cmd
}

// showDelayedList prints list, and fails if more messages may be pending.
func (a *app) showDelayedList(ctx context.Context, d *deployment, list api.DelayedList, asJSON bool) error {
	problems, err := unreplicatedProblems(ctx, d, "pending messages", func(log geo.LogName) bool {
		_, is := log.CutDelayed()
		return is
	})
	if err != nil {
		return err
	}
	if len(list.Missing) > 0 {
		problems = append(problems, fmt.Sprintf("the pending messages of %s are not shown, because no leader is ready to list them: try again, or see geomq status", joined(list.Missing)))
	}
	if list.Waiting > len(list.Messages) {
		problems = append(problems, fmt.Sprintf("%s messages are pending, and those beyond --limit are not shown", term.Count(uint64(list.Waiting))))
	}
	if asJSON {
		err = a.printJSON(struct {
			api.DelayedList
			Problems []string `json:"problems,omitempty"`
		}{list, problems})
	} else {
		err = a.printLines(delayedListLines(a.out, list.Messages, problems))
	}
	if err != nil {
		return err
	}
	return failIfIncomplete(problems)
}

func delayedListLines(out term.Output, messages []api.DelayedMessage, problems []string) []string {
	var lines []string
	switch {
	case len(messages) > 0:
		lines = delayedTable(messages).Lines(out)
	case len(problems) > 0:
		lines = []string{"no pending messages were found"}
	default:
		lines = []string{"there are no pending messages"}
	}
	return append(lines, problemLines(out, &api.Status{Problems: problems})...)
}

func delayedTable(messages []api.DelayedMessage) *term.Table {
	t := term.NewTable(term.Column{Title: "MESSAGE"}, term.Column{Title: "SUBJECT", DropPriority: 1}, term.Column{Title: "DUE"})
	for _, m := range messages {
		due := formatTime(m.Due)
		if m.Producer != "" {
			due = "when " + m.Producer + " commits"
		}
		t.Row(term.Text(fmt.Sprintf("%s/%d", m.Log, m.Offset)), term.Text(m.Subject), term.Text(due))
	}
	return t
}

// parseDelayedID parses a message ID as printed by ls.
func parseDelayedID(text string) (stream string, offset geo.Offset, err error) {
	stream, number, _ := strings.Cut(text, "/")
	_, bad := geo.ParseCommitLog(stream)
	n, err := strconv.ParseUint(number, 10, 64)
	if bad != nil || err != nil || n == 0 {
		return "", 0, usagef("%q is not the ID of a delayed message; use one from geomq delayed ls, such as ORDERS-LATER@us-east/17", text)
	}
	return stream, geo.Offset(n), nil
}

// delayedState is the state of a delayed or transactional message.
type delayedState struct {
	// State is "waits", "sent", "dropped" or "lapsed", or "ended" if the outcome is no longer recorded. It is empty if
	// the node could not be queried.
	State string `json:"state,omitempty"`
	// Due is the delivery time of a pending message, unless it awaits a commit from Producer.
	Due      time.Time `json:"due,omitzero"`
	Producer string    `json:"producer,omitempty"`
}

func fetchDelayedState(ctx context.Context, d *deployment, stream string, offset geo.Offset) delayedState {
	list, err := queryAny(ctx, d, func(n *apiclient.Client) (api.DelayedList, error) {
		return n.Delayed(ctx, fmt.Sprintf("%s/%d", stream, offset), 1)
	})
	switch {
	case err != nil: // show the message without its state
		return delayedState{}
	case len(list.Messages) == 0:
		return delayedState{State: cmp.Or(list.Outcome, "ended")}
	case list.Messages[0].Producer != "":
		return delayedState{State: "waits", Producer: list.Messages[0].Producer}
	}
	return delayedState{State: "waits", Due: list.Messages[0].Due}
}

func (s delayedState) text() string {
	switch {
	case s.Producer != "":
		return "pending until " + s.Producer + " commits"
	case s.Due.Unix() > 0:
		return "pending until " + formatTime(s.Due)
	}
	return map[string]string{
		"waits":                  "is about to be sent or dropped",
		string(schedule.Sent):    "was sent",
		string(schedule.Dropped): "was dropped",
		string(schedule.Lapsed):  "became a dead letter",
		"ended":                  "is no longer pending",
	}[s.State]
}

func newDelayedShow(a *app) *cobra.Command {
	var f groupFlags
	cmd := &cobra.Command{
		Use:   "show MESSAGE",
		Short: "Show a delayed message with its state, header and body",
		Long: `show prints MESSAGE as its producer sent it, with its due time or its outcome.
MESSAGE is an ID from "geomq delayed ls".`,
		Example: "  geomq delayed show ORDERS-LATER@us-east/17",
		Args:    arguments("MESSAGE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			stream, offset, err := parseDelayedID(args[0])
			if err != nil {
				return err
			}
			d, err := a.find(cmd.Context(), f.connectionFlags)
			if err != nil {
				return err
			}
			e, err := queryAny(cmd.Context(), d, func(n *apiclient.Client) (api.EntryView, error) { return n.Entry(cmd.Context(), stream, offset) })
			if err != nil {
				return err
			}
			subject, ok := schedule.Subject(e.Subject)
			if !ok {
				return fmt.Errorf("%w: %s is not a delayed message", api.ErrNotFound, args[0])
			}
			state := fetchDelayedState(cmd.Context(), d, stream, offset)
			e.Subject = subject
			if f.json {
				return a.printJSON(struct {
					api.EntryView
					delayedState
				}{e, state})
			}
			s := newDetailView(a.out)
			s.title(term.Strong, "%s", args[0])
			s.pair("subject", "%s", e.Subject)
			s.pair("published", "%s", formatTime(e.Time))
			s.pair("state", "%s", state.text())
			s.headers(e.Header)
			s.pair("body", "%s", bytesText(e.Body))
			return a.printLines(s.end())
		},
	}
	f.flags(cmd)
	return cmd
}

func newDelayedDrop(a *app) *cobra.Command {
	var f operationFlags
	cmd := &cobra.Command{
		Use:   "drop MESSAGE",
		Short: "Cancel a pending message",
		Long: `drop cancels MESSAGE, an ID from "geomq delayed ls". It works in any region that
has the message's log, and reports if the message has already been sent.` + operationHelp,
		Example: "  geomq delayed drop ORDERS-LATER@us-east/17 --yes",
		Args:    arguments("MESSAGE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			stream, offset, err := parseDelayedID(args[0])
			if err != nil {
				return err
			}
			op := api.DropDelayedRequest{Log: stream, Offset: offset}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	return cmd
}
