package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// deadPage is the maximum number of dead letters fetched.
const deadPage = 1000

func newDeadLetters(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dead-letters",
		Short: "List, retry, republish and drop a group's dead letters",
		Long: `dead-letters manages the messages that a group has dead-lettered after
--max-deliver attempts. Those of the log ORDERS are stored in the log
ORDERS-DLQ, which is replicated to every region. Headers record each message's
source and the group that dead-lettered it.`,
		Example: "  geomq group dead-letters ls BILLING",
	}
	asGroup(cmd)
	cmd.AddCommand(newDeadList(a), newDeadRetry(a), newDeadRepublish(a), newDeadDrop(a))
	return cmd
}

func newDeadList(a *app) *cobra.Command {
	var f groupFlags
	var filter letterFilter
	cmd := &cobra.Command{
		Use:   "ls NAME",
		Short: "List a group's newest dead letters",
		Long: fmt.Sprintf(`ls lists up to %d of the newest dead letters of the group NAME, with the
position of each, its source, and the region in which it failed. It exits with 1
if there may be more, for example in a region that is unreachable.`, deadPage),
		Example: `  geomq group dead-letters ls BILLING
  geomq group dead-letters ls BILLING --subject 'orders.*.42'
  geomq group dead-letters ls BILLING --json | jq '.dead_letters[].from'`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			d, err := a.find(cmd.Context(), f.connectionFlags)
			if err != nil {
				return err
			}
			page, err := deadLetters(cmd.Context(), d, args[0], filter.LetterFilter)
			if err != nil {
				return err
			}
			return a.showDeadLetters(cmd.Context(), d, page, f.json)
		},
	}
	f.flags(cmd)
	filter.flag(cmd)
	a.completeGroup(cmd, &f.connectionFlags)
	return cmd
}

// showDeadLetters prints the matching letters, and fails if the group may have more.
func (a *app) showDeadLetters(ctx context.Context, d *deployment, page letterPage, asJSON bool) error {
	problems, err := unreplicatedProblems(ctx, d, "dead letters", func(log geo.LogName) bool {
		_, is := log.CutDeadLetter()
		return is
	})
	if err != nil {
		return err
	}
	if page.isFull() {
		problems = append(problems, fmt.Sprintf("any dead letters before the newest %s are not shown", term.Count(uint64(deadPage))))
	}
	if asJSON {
		err = a.printJSON(struct {
			Letters  []api.DeadLetter `json:"dead_letters"`
			Problems []string         `json:"problems,omitempty"`
		}{orEmpty(page.matching()), problems})
	} else {
		err = a.printLines(deadListLines(a.out, page, problems))
	}
	if err != nil {
		return err
	}
	return failIfIncomplete(problems)
}

func deadListLines(out term.Output, page letterPage, problems []string) []string {
	var lines []string
	switch letters := page.matching(); {
	case len(letters) > 0:
		lines = deadTable(letters).Lines(out)
	case page.filter != "":
		lines = []string{term.Clean(fmt.Sprintf("no dead letters of the group were found that match %s", page.filter))}
	case len(problems) > 0:
		lines = []string{"no dead letters of the group were found"}
	default:
		lines = []string{"the group has no dead letters"}
	}
	return append(lines, problemLines(out, &api.Status{Problems: problems})...)
}

func deadTable(letters []api.DeadLetter) *term.Table {
	t := term.NewTable(term.Column{Title: "DEAD LETTER"}, term.Column{Title: "FROM"}, term.Column{Title: "SUBJECT", DropPriority: 1},
		term.Column{Title: "FAILED IN"}, term.Column{Title: "TIME", DropPriority: 3}, term.Column{Title: "DELIVERIES", Right: true, DropPriority: 2},
		term.Column{Title: "REASON", DropPriority: 1})
	for _, l := range letters {
		t.Row(term.Text(fmt.Sprintf("%s/%d", l.Log, l.Offset)), term.Text(l.From), term.Text(l.Subject), term.Text(string(l.Region)),
			term.Text(formatTime(l.Time)), term.Text(fmt.Sprint(l.Deliveries)), term.Text(fmt.Sprintf("%.40s", cmp.Or(l.Reason, "no deliveries left"))))
	}
	return t
}

func newDeadRetry(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "retry NAME",
		Short: "Deliver a group's dead letters again, to that group only",
		Long: `retry queues the dead letters of the group NAME for that group only. A message
that fails again becomes a dead letter again. With --subject, the dead letters
of other subjects stay as they are.

Members receive retries from the consumer NAME of the dead-letter streams, such
as ORDERS-DLQ@us-east, with the original subject in the header
Dead-Letter-Subject. Consumers on ORDERS, client.Work and geomq.fetch read these
streams already. Members on ORDERS@us-east must fetch from them too.` + operationHelp,
		Example: `  geomq group dead-letters retry BILLING --dry-run
  geomq group dead-letters retry BILLING --subject 'orders.*.42' --dry-run`,
	}
	return resendCommand(a, cmd, func(name string, region geo.Region, filter api.LetterFilter) api.Operation {
		return api.RetryDeadRequest{Name: name, Region: region, Subject: filter}
	})
}

func newDeadRepublish(a *app) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "republish NAME",
		Short: "Republish a group's dead letters to their original subjects",
		Long: `republish publishes the dead letters of the group NAME to their original
subjects, each in the region where it failed, and removes them from the
dead-letter log. They become new messages, so every group on that topic receives
them. To reach one group only, use geomq group dead-letters retry.` + operationHelp,
		Example: "  geomq group dead-letters republish BILLING --dry-run",
	}
	return resendCommand(a, cmd, func(name string, region geo.Region, filter api.LetterFilter) api.Operation {
		return api.RepublishDeadRequest{Name: name, Region: region, Subject: filter}
	})
}

func newDeadDrop(a *app) *cobra.Command {
	var f operationFlags
	var filter letterFilter
	cmd := &cobra.Command{
		Use:   "drop NAME [LETTER]",
		Short: "Delete one of a group's dead letters, or those of a subject",
		Long: `drop permanently deletes a dead letter of the group NAME in every region. LETTER
is its position, from "geomq group dead-letters ls". With --subject instead, it
deletes each dead letter that ls lists with that flag.` + operationHelp,
		Example: "  geomq group dead-letters drop BILLING ORDERS-DLQ@us-east/3 --dry-run",
		Args:    arguments("NAME", "[LETTER]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !api.ExactlyOne(len(args) > 1, filter.LetterFilter != "") {
				return usagef("%s needs either LETTER or --subject", cmd.CommandPath())
			}
			if len(args) == 1 {
				return a.dropMatching(cmd.Context(), &f, args[0], filter.LetterFilter)
			}
			stream, number, _ := strings.Cut(args[1], "/")
			offset, err := strconv.ParseUint(number, 10, 63)
			if err != nil || offset == 0 {
				return usagef("%q is not the position of a dead letter, such as ORDERS-DLQ@us-east/3", args[1])
			}
			op := api.DropDeadRequest{Name: args[0], Log: stream, Offset: geo.Offset(offset)}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	filter.flag(cmd)
	a.completeGroup(cmd, &f.connectionFlags)
	return cmd
}

// dropMatching deletes the dead letters of a group that pass a filter.
func (a *app) dropMatching(ctx context.Context, f *operationFlags, group string, filter api.LetterFilter) error {
	d, err := a.find(ctx, f.connectionFlags)
	if err != nil {
		return err
	}
	page, err := deadLetters(ctx, d, group, filter)
	if err != nil {
		return err
	}
	var ops []api.Operation
	for _, l := range page.matching() {
		ops = append(ops, api.DropDeadRequest{Name: group, Log: l.Log, Offset: l.Offset})
	}
	if len(ops) == 0 {
		return a.showDeadLetters(ctx, d, page, f.json)
	}
	if page.isFull() {
		a.notice("Only the newest %d dead letters are searched. Run this again for the others.", deadPage)
	}
	_, err = a.execute(ctx, d, f, ops...)
	return err
}

// resendCommand makes cmd run an operation in each region that has matching dead letters of the group.
func resendCommand(a *app, cmd *cobra.Command, op func(name string, region geo.Region, filter api.LetterFilter) api.Operation) *cobra.Command {
	var f operationFlags
	var filter letterFilter
	cmd.Args = arguments("NAME")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		d, err := a.find(cmd.Context(), f.connectionFlags)
		if err != nil {
			return err
		}
		page, err := deadLetters(cmd.Context(), d, args[0], filter.LetterFilter)
		if err != nil {
			return err
		}
		var ops []api.Operation
		for _, region := range page.regions() {
			ops = append(ops, op(args[0], region, filter.LetterFilter))
		}
		if len(ops) == 0 {
			return a.showDeadLetters(cmd.Context(), d, page, false)
		}
		if page.isFull() {
			a.notice("Only regions with one of the newest %d dead letters are asked. Run this again for the others.", deadPage)
		}
		_, err = a.execute(cmd.Context(), d, &f, ops...)
		return err
	}
	f.flags(cmd)
	filter.flag(cmd)
	a.completeGroup(cmd, &f.connectionFlags)
	return cmd
}

// letterFilter is the flag --subject. It refuses an empty value, such as an unset shell variable, which would select every letter.
type letterFilter struct{ api.LetterFilter }

func (f *letterFilter) flag(cmd *cobra.Command) {
	cmd.Flags().Var(f, "subject", "only the dead letters whose original subject matches `FILTER`")
}

func (f *letterFilter) Type() string   { return "string" }
func (f *letterFilter) String() string { return string(f.LetterFilter) }

func (f *letterFilter) Set(text string) error {
	f.LetterFilter = api.LetterFilter(text)
	if text == "" || f.Check() != nil {
		return errors.New("use a subject filter, such as orders.*.42 or orders.>")
	}
	return nil
}

// letterPage has the newest dead letters of a group, of which a command uses those that pass its filter.
type letterPage struct {
	letters []api.DeadLetter
	filter  api.LetterFilter
}

func deadLetters(ctx context.Context, d *deployment, group string, filter api.LetterFilter) (letterPage, error) {
	letters, err := queryAny(ctx, d, func(n *apiclient.Client) ([]api.DeadLetter, error) {
		return n.MatchingDeadLetters(ctx, group, filter, deadPage)
	})
	return letterPage{letters: letters, filter: filter}, err
}

// isFull reports whether the group may have older letters.
func (p letterPage) isFull() bool { return len(p.letters) == deadPage }

func (p letterPage) matching() []api.DeadLetter {
	return slices.DeleteFunc(slices.Clone(p.letters), func(l api.DeadLetter) bool { return !p.filter.Matches(l) })
}

// regions returns the regions of the page whose own logs may have matching letters.
func (p letterPage) regions() (regions []geo.Region) {
	for _, l := range p.letters {
		log, err := geo.ParseCommitLog(l.Log)
		mayMatch := p.filter.Matches(l) || p.isFull()
		if err == nil && mayMatch && !slices.Contains(regions, log.Origin) {
			regions = append(regions, log.Origin)
		}
	}
	return regions
}
