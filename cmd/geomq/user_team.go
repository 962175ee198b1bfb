package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/users"
)

func newTeam(a *app) *cobra.Command {
	group := &cobra.Command{
		Use:     "team",
		Short:   "Manage teams of users with the same rights",
		Long:    "team manages the teams of a users file. A team defines the topics that its users\nmay publish to and the logs that they may read.",
		Example: "  geomq user team add shop --publish 'orders.>' --read ORDERS --file users.yaml\n  geomq user team ls --file users.yaml",
	}
	asGroup(group)
	group.AddCommand(newTeamAdd(a), newTeamLs(a), newTeamRm(a))
	return group
}

func newTeamAdd(a *app) *cobra.Command {
	var f usersFile
	var publish, read, groups []string
	var maxBytes string
	var createGroups bool
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a team",
		Long:  "add adds a team. Assign users to it with geomq user add --team, or in the file.",
		Example: `  geomq user team add shop --publish 'orders.>' --read ORDERS,PAYMENTS --group BILLING --file users.yaml
  geomq user team add audit --read ORDERS --max-bytes 1GiB --file users.yaml`,
		Args: arguments("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			bytes, err := configs.ParseBytes(cmp.Or(maxBytes, "0"))
			if err != nil {
				return usagef("--max-bytes: %w", err)
			}
			team := users.Team{Name: args[0], Publish: listOf[geo.Topic](publish), Read: listOf[geo.LogName](read), Groups: groups, CreateGroups: createGroups, MaxBytes: uint64(max(0, bytes))}
			path, err := f.change(func(list []users.User, teams []users.Team) ([]users.User, []users.Team, error) {
				if slices.ContainsFunc(teams, func(t users.Team) bool { return t.Name == team.Name }) {
					return nil, nil, fmt.Errorf("team %s already exists; change it in the file", team.Name)
				}
				return list, append(teams, team), nil
			})
			if err != nil {
				return err
			}
			return a.usersChanged(&f, path, "team "+team.Name+" was added", map[string]string{"name": team.Name})
		},
	}
	f.flags(cmd)
	cmd.Flags().StringSliceVar(&publish, "publish", nil, "comma-separated `TOPICS` that the team may publish to")
	cmd.Flags().StringSliceVar(&read, "read", nil, "`LOGS` that the team may read")
	cmd.Flags().StringSliceVar(&groups, "group", nil, "consumer `GROUPS` that belong to the team")
	cmd.Flags().BoolVar(&createGroups, "create-groups", false, "let its applications create, update and delete these groups")
	cmd.Flags().StringVar(&maxBytes, "max-bytes", "", "maximum total `SIZE` of the team's own streams per region, e.g. 1GiB (default: no limit)")
	return cmd
}

// listOf converts strings to a string type.
func listOf[T ~string](texts []string) []T {
	var all []T
	for _, text := range texts {
		all = append(all, T(text))
	}
	return all
}

func newTeamRm(a *app) *cobra.Command {
	var f usersFile
	cmd := &cobra.Command{
		Use:     "rm NAME",
		Short:   "Remove a team",
		Long:    "rm removes a team that has no users.",
		Example: "  geomq user team rm shop --file users.yaml",
		Args:    arguments("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			path, err := f.change(func(list []users.User, teams []users.Team) ([]users.User, []users.Team, error) {
				i := slices.IndexFunc(teams, func(t users.Team) bool { return t.Name == args[0] })
				if i < 0 {
					return nil, nil, fmt.Errorf("there is no team %s", args[0])
				}
				if u := slices.IndexFunc(list, func(u users.User) bool { return u.Team == args[0] }); u >= 0 {
					return nil, nil, fmt.Errorf("%s is in team %s: remove the team's users first, with geomq user rm or in the file", list[u].Name, args[0])
				}
				return list, slices.Delete(teams, i, i+1), nil
			})
			if err != nil {
				return err
			}
			return a.usersChanged(&f, path, "team "+args[0]+" was removed", map[string]string{"name": args[0]})
		},
	}
	f.flags(cmd)
	return cmd
}

// teamRow is a team as `geomq user team ls` shows it.
type teamRow struct {
	Name         string        `json:"name"`
	Publish      []geo.Topic   `json:"publish"`
	Read         []geo.LogName `json:"read"`
	Groups       []string      `json:"groups"`
	CreateGroups bool          `json:"create_groups,omitempty"`
	MaxBytes     uint64        `json:"max_bytes,omitempty"`
	Users        []string      `json:"users"`
}

func teamRows(d *users.Directory) (rows []teamRow) {
	for _, t := range d.Teams() {
		row := teamRow{Name: t.Name, Publish: orEmpty(t.Publish), Read: orEmpty(t.Read), Groups: orEmpty(t.Groups), CreateGroups: t.CreateGroups, MaxBytes: t.MaxBytes, Users: []string{}}
		for _, u := range d.Users() {
			if u.Team == t.Name {
				row.Users = append(row.Users, u.Name)
			}
		}
		rows = append(rows, row)
	}
	return rows
}

func newTeamLs(a *app) *cobra.Command {
	var f usersFile
	cmd := &cobra.Command{
		Use:     "ls",
		Short:   "List teams",
		Long:    "ls lists the teams of a users file with their rights and their users.",
		Example: "  geomq user team ls --config geomq.yaml\n  geomq user team ls --file users.yaml --json",
		Args:    arguments(),
		RunE: func(*cobra.Command, []string) error {
			directory, err := f.read()
			if err != nil {
				return err
			}
			rows := teamRows(directory)
			if f.json {
				return a.printJSON(struct {
					Teams []teamRow `json:"teams"`
				}{orEmpty(rows)})
			}
			t := term.NewTable(term.Column{Title: "TEAM"}, term.Column{Title: "PUBLISHES"}, term.Column{Title: "READS"}, term.Column{Title: "GROUPS"}, term.Column{Title: "OWN STREAMS", Right: true}, term.Column{Title: "USERS"})
			for _, r := range rows {
				maxBytes := "no limit"
				if r.MaxBytes > 0 {
					maxBytes = term.Bytes(r.MaxBytes)
				}
				groups := orNone(r.Groups)
				if r.CreateGroups && len(r.Groups) > 0 {
					groups += " (may create)"
				}
				t.Row(term.Text(r.Name), term.Text(orNone(r.Publish)), term.Text(orNone(r.Read)), term.Text(groups), term.Text(maxBytes), term.Text(orNone(r.Users)))
			}
			return a.printLines(t.Lines(a.out))
		},
	}
	f.flags(cmd)
	return cmd
}

func orNone[T ~string](list []T) string { return cmp.Or(joined(list), term.None) }
