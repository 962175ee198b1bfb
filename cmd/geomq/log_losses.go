package main

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
)

func newLosses(a *app) *cobra.Command {
	var f connectionFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "losses",
		Short: "Show which acknowledged messages are lost, or may be",
		Long: `losses shows a report for each incident after which a region may lack messages:
the offsets in each part, their time, how many were republished, and the groups
that missed the others. geomq log republish brings them back from an old disk or
a backup. A report stays until geomq log accept-loss.`,
		Example: `  geomq log losses
  geomq log losses --json`,
		Args: arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			d, err := a.find(cmd.Context(), f)
			if err != nil {
				return err
			}
			list, err := d.node.Losses(cmd.Context())
			if err != nil {
				return err
			}
			if asJSON {
				return a.printJSON(list)
			}
			return a.printLines(lossLines(list.Reports))
		},
	}
	f.flags(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, `print {"reports":[…]}`)
	return cmd
}

func lossLines(reports []api.LossReport) (lines []string) {
	if len(reports) == 0 {
		return []string{"No loss is reported."}
	}
	add := func(format string, args ...any) { lines = append(lines, term.Clean(fmt.Sprintf(format, args...))) }
	for _, r := range reports {
		add("%s, %s: %s known to be lost: %d republished, %d deleted since, %d missing",
			r.Region, formatTime(r.Time), plural(int(r.Lost), "message"), r.Republished, r.Deleted, r.Lost-r.Republished-r.Deleted)
		for _, p := range r.Parts {
			after := "an unknown time"
			if !p.After.IsZero() {
				after = formatTime(p.After)
			}
			add("  %s, between %s and %s", p.Log, after, formatTime(p.Until))
			add("    lost:         %s", describeOffsets(p.Lost))
			add("    may be lost:  %s", describeOffsets(p.MayBeLost))
			add("    republished:  %s", describeOffsets(p.Republished))
			if len(p.Deleted) > 0 {
				add("    deleted:      %s", describeOffsets(p.Deleted))
			}
			if p.Lost.Len() > p.Republished.Len()+p.Deleted.Len() {
				add("    missed by:    %s", orNone(p.Groups))
			}
		}
		for _, text := range r.Other {
			add("  %s", text)
		}
		add("")
	}
	add("To bring messages back: geomq log republish LOG --data OLD_DIRECTORY")
	add("To clear the reports:   geomq log accept-loss")
	return lines
}

func describeOffsets(offsets geo.Ranges) string { return cmp.Or(offsets.Brief(), "none") }
