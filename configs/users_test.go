package configs

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/users"
)

const hash = "$2a$04$E5jUY5vJuPuFdlJyLGO7Q.lFv9mqBiFVSKMkCq5iVmx4kVMzYfGUm" // an arbitrary bcrypt hash

const usersText = `# who may do what
unlisted: refuse
users:
  # the shop's invoices
  - {name: billing, password: ` + hash + `, team: shop}
  - name: ops # on call
    certificate: CN=ops
    admin: operate
teams:
  - {name: shop, publish: [orders.>], read: [ORDERS], groups: [BILLING], max_bytes: 10GiB}
`

func TestUsersAreRead(t *testing.T) {
	d, err := ParseUsers([]byte(usersText))
	if err != nil {
		t.Fatal(err)
	}
	want := []users.User{
		{Name: "billing", Password: hash, Team: "shop"},
		{Name: "ops", Certificate: "CN=ops", Admin: users.Operate},
	}
	if !reflect.DeepEqual(d.Users(), want) || !d.RefusesUnlisted() {
		t.Errorf("%+v", d)
	}
	shop := users.Team{Name: "shop", Publish: []geo.Topic{"orders.>"}, Read: []geo.LogName{"ORDERS"}, Groups: []string{"BILLING"}, MaxBytes: 10 << 30}
	if got := d.Teams(); !reflect.DeepEqual(got, []users.Team{shop}) {
		t.Errorf("%+v", got)
	}
	if d, err := ParseUsers([]byte("unlisted: allow")); err != nil || d.RefusesUnlisted() || len(d.Users()) != 0 {
		t.Errorf("a file without users: %+v, %v", d, err)
	}
	if d, err := ParseUsers([]byte("users: [{name: ann, certificate: CN=ann}]")); err != nil || !d.RefusesUnlisted() {
		t.Errorf("a file without the option unlisted: %+v, %v", d, err)
	}
	if _, err := ParseUsers([]byte("# nobody yet")); err == nil || !strings.Contains(err.Error(), "it is empty") {
		t.Errorf("an empty file: %v", err)
	}
}

// All errors are reported at once, with their lines.
func TestInvalidUsersFile(t *testing.T) {
	_, err := ParseUsers([]byte(`unlisted: never
users:
  - {name: billing, password: secret}
  - {name: ops, certificate: CN=ops, admin: root}
  - {name: ops, nkey: UABC, team: shp}
  - {name: geomq, certificat: CN=x}
teams:
  - {name: shop, publish: [">"], read: ["A B"]}
`))
	if _, ok := errors.AsType[Problems](err); !ok {
		t.Fatal(err)
	}
	for _, want := range []string{
		`unlisted (line 1): "never" is unknown`, `users[0].password (line 3): is not a bcrypt hash`, `users[1].admin (line 4): "root" is unknown`,
		`users[2].name (line 5): "ops" is already the name of users[1]`, `users[2].nkey (line 5): is not a public user key`, `users[2].team (line 5): "shp" is not defined in teams`,
		`users[3].certificat (line 6): unknown field; did you mean certificate?`, `users[3].name (line 6): geomq is reserved for geomq`,
		`teams[0].publish[0] (line 8): not a topic`, `teams[0].read[0] (line 8): not a log name`,
	} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q is not in\n%v", want, err)
		}
	}
}

// Comments and formatting are preserved, and world read permission is removed.
func TestUsersAreChanged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.yaml")
	if err := os.WriteFile(path, []byte(usersText), 0o644); err != nil {
		t.Fatal(err)
	}
	change := func(to func([]users.User) []users.User) error {
		return ChangeUsers(path, func(d *users.Directory) (*users.Directory, error) {
			return users.New(to(d.Users()), d.Teams(), d.RefusesUnlisted())
		})
	}
	if err := change(func(us []users.User) []users.User {
		us[1].Admin = users.Admin
		return append(us, users.User{Name: "ann", Certificate: "CN=ann"})
	}); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(path)
	want := strings.Replace(usersText, "operate", "admin", 1)
	want = strings.Replace(want, "teams:", "  - {name: ann, certificate: \"CN=ann\"}\nteams:", 1)
	if string(text) != want {
		t.Errorf("%s\nwant\n%s", text, want)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o640 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	err := change(func(us []users.User) []users.User { return append(us, us[0]) })
	if after, _ := os.ReadFile(path); err == nil || string(after) != want {
		t.Errorf("an invalid change returned %v and\n%s", err, after)
	}
	if left, _ := filepath.Glob(filepath.Join(filepath.Dir(path), ".*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestChangeUsersCreatesFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "users.yaml")
	list := []users.User{{Name: "ann", Certificate: "CN=ann,O=Shop"}}
	if err := ChangeUsers(path, func(d *users.Directory) (*users.Directory, error) { return users.New(list, nil, false) }); err != nil {
		t.Fatal(err)
	}
	if d, err := LoadUsers(path); err != nil || !reflect.DeepEqual(d.Users(), list) {
		t.Errorf("%+v, %v", d, err)
	}
}

// Without a key, anyone could impersonate a node.
func TestNodesWithUsersNeedAKey(t *testing.T) {
	for key, missing := range map[string]bool{"": true, "gossip: {key: MDEyMzQ1Njc4OWFiY2RlZg==}": false} {
		_, err := Parse([]byte("region: us-east\ndata: data\nusers_file: users.yaml\n" + key))
		if missing != (err != nil && strings.Contains(err.Error(), "gossip.key")) {
			t.Errorf("with %q: %v", key, err)
		}
	}
}

func TestUsersSettingIgnoresFormattingAndOrder(t *testing.T) {
	const base = "users: [{name: a, certificate: CN=a}, {name: b, certificate: CN=b, team: t}]\nteams: [{name: t, read: [X, Y]}]\n"
	setting := func(old, new string) Setting {
		t.Helper()
		d, err := ParseUsers([]byte(strings.Replace(base, old, new, 1)))
		if err != nil {
			t.Fatal(err)
		}
		return UsersSetting(d)
	}
	for _, c := range []struct {
		old, new string
		same     bool
	}{
		{"users:", "# a comment\nunlisted: refuse\nusers:", true},
		{"[X, Y]", "[Y, X]", true},
		{"CN=a", "CN=a, rights: all", true},
		{"{name: a, certificate: CN=a}, {name: b, certificate: CN=b, team: t}", "{name: b, certificate: CN=b, team: t}, {name: a, certificate: CN=a}", true},
		{"users:", "unlisted: allow\nusers:", false},
		{"CN=a", "CN=a, forwards_logins: true", false},
		{"CN=a", "CN=c", false},
		{"CN=a", "CN=a, rights: read", false},
		{"CN=a", "CN=a, admin: view", false},
		{", team: t", "", false},
		{"[X, Y]", "[X]", false},
		{"[X, Y]", "[X, Y], publish: [x]", false},
		{"[X, Y]", "[X, Y], groups: [G]", false},
	} {
		if same := setting(c.old, c.new) == setting("", ""); same != c.same {
			t.Errorf("replacing %q with %q: same is %v", c.old, c.new, same)
		}
	}
}
