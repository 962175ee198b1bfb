package main

import (
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/admin/api"
)

// maxAdoptHints is the number of consumers for which status suggests geomq group adopt.
const maxAdoptHints = 10

func newGroupAdopt(a *app) *cobra.Command {
	var f operationFlags
	var log, team, from string
	cmd := &cobra.Command{
		Use:   "adopt NAME",
		Short: "Convert an application's durable consumer to a group",
		Long: `adopt converts the durable consumers named NAME on the streams of one log, in
every region, to the group NAME. The group continues at their positions,
receives the messages of all regions, and fails over. It takes their settings;
if the group exists already, it keeps its own.

Afterwards, restart the application with the log's name as its stream. A client
that names the stream of one region, such as ORDERS@us-east, receives only that
region's messages and does not fail over.

Every region that has the log must be up. Streams without such a consumer are
read from the beginning, unless you give --from now.

Consumers with ack policy all, priority groups, replay policy original or a rate
limit cannot be converted.` + operationHelp,
		Example: `  geomq group adopt billing --dry-run
  geomq group adopt billing --log ORDERS --from now --yes
  geomq group adopt billing --team shop`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if from != "beginning" && from != "now" {
				return usagef("--from must be beginning or now, not %q", from)
			}
			op := api.AdoptGroupRequest{Name: args[0], Log: geo.LogName(log), Team: team, New: from == "now"}
			return a.runOperation(cmd, &f, op)
		},
	}
	f.flags(cmd)
	flags := cmd.Flags()
	flags.StringVar(&log, "log", "", "convert the consumers on `LOG`, if several logs have one of this name")
	flags.StringVar(&team, "team", "", "convert the consumers that users of `TEAM` created")
	flags.StringVar(&from, "from", "beginning", "`beginning` or now: where to start on streams without such a consumer")
	ignoreCase(cmd, "from")
	return cmd
}

// adoptLines suggest geomq group adopt for the consumers that miss other regions' messages.
func adoptLines(st *api.Status) (lines []string) {
	regions, names := map[string][]string{}, map[string]string{} // keyed by command
	for _, d := range st.SingleOriginDurables() {
		command := d.AdoptCommand()
		regions[command], names[command] = append(regions[command], string(d.Region)), d.Name
	}
	for i, command := range slices.Sorted(maps.Keys(regions)) {
		if i == maxAdoptHints {
			return append(lines, fmt.Sprintf("and %d more such consumers: see durables in geomq status --json", len(regions)-i))
		}
		lines = append(lines, term.Clean(fmt.Sprintf("consumer %s in %s receives only its own region's messages; to receive all: %s",
			names[command], joined(sortedUnique(regions[command])), command)))
	}
	return lines
}
