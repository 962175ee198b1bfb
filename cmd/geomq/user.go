package main

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/geo/users"
)

func newUser(a *app) *cobra.Command {
	group := &cobra.Command{
		Use:   "user",
		Short: "Manage users, teams and passwords",
		Long: `user manages a users file, which defines logins, rights and teams. Its commands
edit the file on this machine. Copy it to every node that has it as users_file.
Nodes reload it automatically, and disconnect removed users within a second.

The file contains only password hashes. Commands log in with GEOMQ_USER and
GEOMQ_PASSWORD, or with the certificate in GEOMQ_CERT.`,
		Example: `  geomq user add alice --admin operate --config geomq.yaml
  geomq user ls --file users.yaml`,
	}
	asGroup(group)
	group.AddCommand(newUserAdd(a), newUserLs(a), newUserRm(a), newUserPasswd(a), newTeam(a))
	return group
}

// usersFile holds the flags that select a users file.
type usersFile struct {
	file   string
	config string
	json   bool
	// created is set once change has created the file.
	created bool
}

func (f *usersFile) flags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.file, "file", "", "users `FILE` (default: the users_file of --config)")
	cmd.Flags().StringVarP(&f.config, "config", "c", "", "configuration `FILE` of a node")
	cmd.Flags().BoolVar(&f.json, "json", false, "print JSON")
}

func (f *usersFile) path() (string, error) {
	switch {
	case f.file != "":
		return f.file, nil
	case f.config == "":
		return "", usagef("specify the users file with --file, or a node configuration that uses it with --config")
	}
	cfg, err := configs.Load(f.config)
	if err != nil {
		return "", describeConfig(f.config, err)
	}
	if cfg.UsersFile == "" {
		return "", fmt.Errorf("%s has no users_file: add one to it, e.g. users_file: users.yaml, or specify the file with --file", f.config)
	}
	return cfg.UsersFile, nil
}

func (f *usersFile) read() (*users.Directory, error) {
	path, err := f.path()
	if err != nil {
		return nil, err
	}
	directory, err := configs.LoadUsers(path)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w; geomq user add creates it", err)
	}
	return directory, err
}

// change rewrites the file with the users and teams that with returns, and returns its path. A new file refuses
// unlisted clients.
func (f *usersFile) change(with func(list []users.User, teams []users.Team) ([]users.User, []users.Team, error)) (path string, err error) {
	if path, err = f.path(); err != nil {
		return "", err
	}
	return path, configs.ChangeUsers(path, func(d *users.Directory) (*users.Directory, error) {
		list, teams, err := with(d.Users(), d.Teams())
		if err != nil {
			return nil, err
		}
		if d.RefusesUnlisted() && len(d.Users()) > 0 && len(list) == 0 {
			return nil, errors.New("this is the last user, and the file refuses unlisted clients; add another user first")
		}
		f.created = d == nil
		return users.New(list, teams, f.created || d.RefusesUnlisted())
	})
}

const distributeUsersHint = "copy %s to every node that uses it; nodes reload it automatically"

// usersChanged reports a change of the file, as JSON or as a notice.
func (a *app) usersChanged(f *usersFile, path, text string, document map[string]string) error {
	if f.json {
		document["file"] = path
		return a.printJSON(document)
	}
	a.notice("%s; "+distributeUsersHint, text, path)
	if f.created {
		a.notice("%s is new and refuses unlisted clients; for a running deployment, write unlisted: allow until all its clients are listed", path)
	}
	if password := document["password"]; password != "" {
		return a.printLines([]string{password})
	}
	return nil
}

func passwordFlag(cmd *cobra.Command, given *bool) {
	cmd.Flags().BoolVar(given, "password-stdin", false, "read the password from the first line of standard input instead of generating one")
}

// password reads a password or generates a random one. shown is the generated password, to be printed.
func (a *app) password(cmd *cobra.Command, given bool) (hash, shown string, err error) {
	password := rand.Text()
	shown = password
	if given {
		line, err := a.readLine(cmd.Context())
		if err != nil {
			return "", "", err
		}
		password, shown = strings.TrimSuffix(line, "\r"), ""
	}
	if hash, err = users.Hash(password); errors.Is(err, users.ErrPassword) {
		err = &usageError{err}
	}
	return hash, shown, err
}

func newUserAdd(a *app) *cobra.Command {
	var f usersFile
	var u users.User
	var role, limit string
	var given bool
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a user and generate a password",
		Long: `add adds a user. Unless the user logs in with a certificate or an nkey, it
generates a password and prints it once.

Without --admin, the user can connect to brokers but cannot use geomq commands
or the dashboard.

Without --team, --rights sets the user's rights at brokers: all (can publish to
and read every log, and delete consumers), read (can only read logs) or none
(cannot connect, and with --admin view cannot read messages in the dashboard
either). The default is read with --admin view, and all otherwise.`,
		Example: `  geomq user add alice --admin operate --file users.yaml
  geomq user add billing --team shop --certificate CN=billing --file users.yaml
  geomq user add ci --admin view --password-stdin --file users.yaml < password.txt`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			u.Name = args[0]
			u.Admin = users.Role(role)
			u.Rights = users.Rights(limit)
			if u.Admin == users.View && u.Team == "" && u.Rights == "" {
				u.Rights = users.RightsRead
			}
			shown := ""
			needsPassword := u.NKey == "" && u.Certificate == ""
			if given || needsPassword {
				var err error
				if u.Password, shown, err = a.password(cmd, given); err != nil {
					return err
				}
			}
			path, err := f.change(func(list []users.User, teams []users.Team) ([]users.User, []users.Team, error) {
				if at(list, u.Name) >= 0 {
					return nil, nil, fmt.Errorf("%s already exists: change the password with geomq user passwd %s, and other settings in the file", u.Name, u.Name)
				}
				return append(list, u), teams, nil
			})
			if err != nil {
				return err
			}
			text := fmt.Sprintf("%s was added, %s", u.Name, rights(u))
			if shown != "" {
				text += "; the password below will not be shown again"
			}
			return a.usersChanged(&f, path, text, map[string]string{"name": u.Name, "password": shown})
		},
	}
	f.flags(cmd)
	passwordFlag(cmd, &given)
	cmd.Flags().StringVar(&u.Team, "team", "", "`TEAM` whose rights the user has at brokers")
	cmd.Flags().StringVar(&role, "admin", "", "administrative `ROLE`: view, operate or admin")
	cmd.Flags().StringVar(&u.Certificate, "certificate", "", "full `SUBJECT` of the user's certificate, e.g. CN=billing")
	cmd.Flags().StringVar(&u.NKey, "nkey", "", "the user's public nkey (`KEY`), which starts with U")
	cmd.Flags().StringVar(&limit, "rights", "", "`RIGHTS` at brokers of a user without a team: all, read or none")
	cmd.Flags().BoolVar(&u.ForwardsLogins, "forwards-logins", false, "trust gateways with this certificate to log their clients in by certificate")
	ignoreCase(cmd, "admin", "rights")
	cmd.MarkFlagsMutuallyExclusive("certificate", "nkey")
	cmd.MarkFlagsMutuallyExclusive("team", "rights")
	_ = cmd.RegisterFlagCompletionFunc("rights", cobra.FixedCompletions([]string{"all", "read", "none"}, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("admin", cobra.FixedCompletions([]string{"view", "operate", "admin"}, cobra.ShellCompDirectiveNoFileComp)) // as in completeFlag
	return cmd
}

func rights(u users.User) string {
	role, team := "with no administrative role", ", with rights at brokers: "+string(brokerRights(u))
	if u.Admin != "" {
		role = "with the role " + string(u.Admin)
	}
	if u.Team != "" {
		team = ", in team " + u.Team
	}
	if u.ForwardsLogins {
		team += ", and may forward its clients' certificate logins"
	}
	return role + team
}

// brokerRights returns the rights of a user without a team, and "" for a team's member.
func brokerRights(u users.User) users.Rights {
	if u.Unrestricted() {
		return users.RightsAll
	}
	return u.Rights
}

func at(list []users.User, name string) int {
	return slices.IndexFunc(list, func(u users.User) bool { return u.Name == name })
}

func newUserRm(a *app) *cobra.Command {
	var f usersFile
	cmd := &cobra.Command{
		Use:     "rm NAME",
		Short:   "Remove a user",
		Long:    "rm removes a user. Nodes close that user's connections within a second of\nreceiving the file.",
		Example: "  geomq user rm alice --file users.yaml",
		Args:    arguments("NAME"),
		RunE: func(_ *cobra.Command, args []string) error {
			path, err := f.change(func(list []users.User, teams []users.Team) ([]users.User, []users.Team, error) {
				i := at(list, args[0])
				if i < 0 {
					return nil, nil, unlisted(args[0], list)
				}
				return append(list[:i], list[i+1:]...), teams, nil
			})
			if err != nil {
				return err
			}
			return a.usersChanged(&f, path, args[0]+" was removed", map[string]string{"name": args[0]})
		},
	}
	f.flags(cmd)
	return cmd
}

func unlisted(name string, list []users.User) error {
	var names []string
	for _, u := range list {
		names = append(names, u.Name)
	}
	return fmt.Errorf("there is no user %s; there are %s", name, cmp.Or(strings.Join(names, ", "), "no users"))
}

func newUserPasswd(a *app) *cobra.Command {
	var f usersFile
	var given bool
	cmd := &cobra.Command{
		Use:   "passwd NAME",
		Short: "Change a user's password",
		Long:  "passwd generates a new password and prints it once. The old one remains valid\nuntil the nodes have the new file.",
		Example: `  geomq user passwd alice --file users.yaml
  geomq user passwd ci --password-stdin --file users.yaml < password.txt`,
		Args: arguments("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			hash, shown, err := a.password(cmd, given)
			if err != nil {
				return err
			}
			path, err := f.change(func(list []users.User, teams []users.Team) ([]users.User, []users.Team, error) {
				i := at(list, args[0])
				if i < 0 {
					return nil, nil, unlisted(args[0], list)
				}
				list[i].Password = hash
				return list, teams, nil
			})
			if err != nil {
				return err
			}
			text := args[0] + " has a new password"
			if shown != "" {
				text += ", shown below only this once"
			}
			return a.usersChanged(&f, path, text, map[string]string{"name": args[0], "password": shown})
		},
	}
	f.flags(cmd)
	passwordFlag(cmd, &given)
	return cmd
}

// userRow is a user as `geomq user ls` shows it.
type userRow struct {
	Name  string     `json:"name"`
	Team  string     `json:"team,omitempty"`
	Admin users.Role `json:"admin,omitempty"`
	// Rights is empty for a team's member.
	Rights users.Rights `json:"rights,omitempty"`
	// Login lists the login methods: password, nkey, or a certificate's subject.
	Login []string `json:"login"`
}

func newUserLs(a *app) *cobra.Command {
	var f usersFile
	cmd := &cobra.Command{
		Use:     "ls",
		Short:   "List users",
		Long:    "ls lists the users of a file with their teams, administrative roles and login\nmethods.",
		Example: "  geomq user ls --config geomq.yaml\n  geomq user ls --file users.yaml --json",
		Args:    arguments(),
		RunE: func(*cobra.Command, []string) error {
			directory, err := f.read()
			if err != nil {
				return err
			}
			rows := userRows(directory)
			if f.json {
				return a.printJSON(struct {
					Users    []userRow `json:"users"`
					Unlisted string    `json:"unlisted"`
				}{orEmpty(rows), unlistedPolicy(directory)})
			}
			t := term.NewTable(term.Column{Title: "USER"}, term.Column{Title: "TEAM"}, term.Column{Title: "RIGHTS"}, term.Column{Title: "ADMIN"}, term.Column{Title: "LOGIN"})
			for _, r := range rows {
				t.Row(term.Text(r.Name), term.Text(cmp.Or(r.Team, term.None)), term.Text(cmp.Or(string(r.Rights), term.None)), term.Text(cmp.Or(string(r.Admin), term.None)), term.Text(strings.Join(r.Login, ", ")))
			}
			text := "Clients that are not listed have all rights at brokers (unlisted: allow)."
			if directory.RefusesUnlisted() {
				text = "Clients that are not listed are refused (unlisted: refuse)."
			}
			return a.printLines(append(t.Lines(a.out), a.out.Paint(term.Faint, text)))
		},
	}
	f.flags(cmd)
	return cmd
}

func unlistedPolicy(d *users.Directory) string {
	if d.RefusesUnlisted() {
		return "refuse"
	}
	return "allow"
}

func userRows(d *users.Directory) (rows []userRow) {
	for _, u := range d.Users() {
		row := userRow{Name: u.Name, Team: u.Team, Admin: u.Admin, Rights: brokerRights(u), Login: []string{}}
		if u.Password != "" {
			row.Login = append(row.Login, "password")
		}
		if u.NKey != "" {
			row.Login = append(row.Login, "nkey")
		}
		if u.Certificate != "" {
			row.Login = append(row.Login, u.Certificate)
		}
		rows = append(rows, row)
	}
	return rows
}
