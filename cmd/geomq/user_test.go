package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"geomq/cmd/geomq/internal/term"
	"geomq/configs"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
)

// The generated password is shown once and never stored.
func TestUserLifecycle(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users.yaml")
	user := func(code int, args ...string) result {
		t.Helper()
		r := newCLI(nil).run(t.Context(), append([]string{"user"}, args...)...)
		if r.code != code {
			t.Fatalf("user %q: exit code %d: %s", args, r.code, r.err)
		}
		return r
	}
	added := user(exitOK, "add", "alice", "--admin", "operate", "--file", file)
	first := strings.TrimSpace(added.out)
	contains(t, added.err, "alice was added, with the role operate", "will not be shown again", "copy "+file+" to every node")
	user(exitFailed, "add", "alice", "--file", file) // a repeated add must not change the password
	good := func(password string) bool {
		t.Helper()
		directory, err := configs.LoadUsers(file)
		if err != nil {
			t.Fatal(err)
		}
		return directory.ByPassword("alice", password) != nil
	}
	if len(first) < 20 || !good(first) {
		t.Errorf("alice can't log in with %q", first)
	}
	second := strings.TrimSpace(user(exitOK, "passwd", "alice", "--file", file).out)
	if good(first) || !good(second) {
		t.Errorf("the old password is good, or %q is not", second)
	}
	c := newCLI(nil)
	c.in = strings.NewReader("chosen by herself\r\nno more\n")
	if r := c.run(t.Context(), "user", "passwd", "alice", "--password-stdin", "--file", file); r.code != exitOK || r.out != "" || !good("chosen by herself") {
		t.Errorf("exit code %d, %q: %s", r.code, r.out, r.err)
	}
	c.in = strings.NewReader("")
	if r := c.run(t.Context(), "user", "passwd", "alice", "--password-stdin", "--file", file); r.code != exitUsage || !good("chosen by herself") {
		t.Errorf("no password: exit code %d: %s", r.code, r.err)
	}

	user(exitOK, "team", "add", "shop", "--publish", "orders.>", "--read", "ORDERS,PAYMENTS", "--max-bytes", "1GiB", "--file", file)
	if r := user(exitOK, "add", "billing", "--team", "shop", "--certificate", "CN=billing", "--json", "--file", file); strings.Contains(r.out, `"password": "`+`A`) || !strings.Contains(r.out, `"file": `) {
		t.Errorf("a user with a certificate needs no password: %s", r.out)
	}
	contains(t, user(exitFailed, "team", "rm", "shop", "--file", file).err, "billing is in team shop")
	contains(t, user(exitFailed, "add", "bob", "--admin", "king", "--file", file).err, "view, operate or admin")
	contains(t, user(exitOK, "team", "ls", "--file", file).out, "shop", "orders.>", "ORDERS, PAYMENTS", "1.0 GiB", "billing")

	var listed struct{ Users []userRow }
	if err := json.Unmarshal([]byte(user(exitOK, "ls", "--json", "--file", file).out), &listed); err != nil || len(listed.Users) != 2 || listed.Users[1].Login[0] != "CN=billing" {
		t.Errorf("%v %+v", err, listed)
	}
	contains(t, user(exitOK, "ls", "--file", file).out, "alice", "operate", "password", "unlisted: refuse")
	user(exitOK, "rm", "billing", "--file", file)
	contains(t, user(exitFailed, "rm", "billing", "--file", file).err, "there is no user billing; there are alice")
	user(exitOK, "team", "rm", "shop", "--file", file)
	text, err := os.ReadFile(file)
	if err != nil || strings.Contains(string(text), "shop") || strings.Contains(string(text), second) {
		t.Errorf("%v\n%s", err, text)
	}
}

func TestUsersFileFromTheConfiguration(t *testing.T) {
	config := writeConfig(t, validConfig+"\nusers_file: people.yaml\ngossip: {key: MDEyMzQ1Njc4OWFiY2RlZg==}\n")
	if r := newCLI(nil).run(t.Context(), "user", "add", "alice", "-c", config); r.code != exitOK {
		t.Fatalf("exit code %d: %s", r.code, r.err)
	}
	if _, err := configs.LoadUsers(filepath.Join(filepath.Dir(config), "people.yaml")); err != nil {
		t.Error(err)
	}
	for _, c := range []struct{ args, says string }{
		{"user ls", "--config"}, {"user ls -c " + writeConfig(t, validConfig), "has no users_file"}, {"user ls --file " + t.TempDir() + "/none.yaml", "geomq user add creates it"},
	} {
		r := newCLI(nil).run(t.Context(), strings.Fields(c.args)...)
		if r.code == exitOK {
			t.Errorf("%s: exit code 0", c.args)
		}
		contains(t, r.err, c.says)
	}
}

func TestUserAddLimitsOnlyViewersByDefault(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users.yaml")
	newCLI(nil).run(t.Context(), "user", "team", "add", "shop", "--file", file)
	for name, c := range map[string]struct {
		flags string
		want  users.Rights
	}{
		"viewer":     {"--admin view", users.RightsRead},
		"overridden": {"--admin view --rights all", users.RightsAll},
		"member":     {"--admin view --team shop", ""},
		"operator":   {"--admin operate", ""},
		"program":    {"", ""},
		"person":     {"--admin admin --rights none", users.RightsNone},
	} {
		r := newCLI(nil).run(t.Context(), append([]string{"user", "add", name, "--certificate", "CN=" + name, "--file", file}, strings.Fields(c.flags)...)...)
		directory, err := configs.LoadUsers(file)
		if u, _ := directory.User(name); r.code != exitOK || err != nil || u.Rights != c.want {
			t.Errorf("user add %s: rights %q, want %q; %v %s", c.flags, u.Rights, c.want, err, r.err)
		}
	}
	contains(t, newCLI(nil).run(t.Context(), "user", "add", "x", "--certificate", "CN=x", "--rights", "write", "--file", file).err, "use all, read or none")
}

func TestConfigCheckReviewsTheUsersFile(t *testing.T) {
	config := writeConfig(t, validConfig+"\nusers_file: users.yaml\ngossip: {key: MDEyMzQ1Njc4OWFiY2RlZg==}\n")
	const text = `
unlisted: allow
teams:
  - {name: shop, publish: [orders.eu.>, order.>], read: [ORDERS, ORDERS-DLQ, ORDER], groups: [BILLING]}
  - {name: idle, groups: [AUDIT]}
users:
  - {name: ann, certificate: CN=ann, admin: view}
  - {name: bob, certificate: CN=bob, rights: read}
  - {name: cy, certificate: CN=cy, team: shop}
  - {name: di, certificate: CN=di, rights: all}
`
	if err := os.WriteFile(filepath.Join(filepath.Dir(config), "users.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	r := newCLI(nil).run(t.Context(), "config", "check", config)
	contains(t, r.out, "may read ORDER, but no log", "may publish to order.>, but no log", "delete consumers: ann, di;", "BILLING, AUDIT", "unlisted: refuse")
	if r.code != exitOK {
		t.Errorf("exit code %d: %s", r.code, r.err)
	}
	var got usersReview
	if err := json.Unmarshal([]byte(newCLI(nil).run(t.Context(), "config", "check", config, "--json").out), &got); err != nil {
		t.Fatal(err)
	}
	var paths []string
	for _, w := range got.Warnings {
		paths = append(paths, w.Path)
	}
	if joined(paths) != "teams[0].read[2], teams[0].publish[1], teams[1].groups" || joined(got.Unrestricted) != "ann, di" {
		t.Errorf("got %+v", got)
	}
}

func TestStatusNamesUnrestrictedUsers(t *testing.T) {
	st := api.Status{Unlisted: []api.Unlisted{{Refuses: true, Unrestricted: []string{"bob", "ann"}}, {Refuses: true, Unrestricted: []string{"ann", "cy"}}}}
	st.Verdict = assess.Assess(st)
	contains(t, strings.Join(statusLines(term.Output{}, &st), "\n"), "delete consumers: ann, bob, cy;")
	if len(st.Verdict.Troubles) > 0 {
		t.Errorf("unrestricted users are reported as problems: %+v", st.Verdict.Troubles)
	}
}
