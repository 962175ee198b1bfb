package apiserver

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/bcrypt"

	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// testUsers is a users file in which each password equals the user name.
type testUsers struct {
	atomic.Pointer[users.Directory]
}

func newTestUsers(t *testing.T, refuse bool, roles map[string]users.Role) *testUsers {
	t.Helper()
	s := &testUsers{}
	s.list(t, refuse, roles)
	return s
}

func (tu *testUsers) list(t *testing.T, refuse bool, roles map[string]users.Role) {
	t.Helper()
	var all []users.User
	for name, role := range roles {
		hash, err := bcrypt.GenerateFromPassword([]byte(name), bcrypt.MinCost)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, users.User{Name: name, Password: string(hash), Admin: role, Certificate: "CN=" + name})
	}
	directory, err := users.New(all, nil, refuse)
	if err != nil {
		t.Fatal(err)
	}
	tu.Store(directory)
}

// configure makes a server use the file and a shared node secret.
func (tu *testUsers) configure(cfg *Config) {
	cfg.Users = tu.Load
	cfg.Secrets = func() [][]byte { return [][]byte{[]byte("of the deployment")} }
}

var allRoles = map[string]users.Role{"app": "", "viewer": users.View, "operator": users.Operate, "root": users.Admin}

// as returns a client that logs in as name.
func as(t *testing.T, s *Server, name string) *apiclient.Client {
	t.Helper()
	c, err := apiclient.Login{User: name, Password: name}.Client(s.URL(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// The test covers every route, so that none is left open by mistake.
func TestEachRouteRequiresARole(t *testing.T) {
	s := serve(t, &operator{node: orders("us-east", 5)}, newTestUsers(t, true, allRoles).configure)
	request := func(path, user string) int {
		method, op := http.MethodGet, strings.HasPrefix(path, api.OperationPath)
		if op {
			method = http.MethodPost
		}
		request, err := http.NewRequestWithContext(t.Context(), method, s.URL()+path, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Content-Type", "application/json")
		request.Header.Set(api.OperationHeader, "1")
		if user != "" {
			request.SetBasicAuth(user, user)
		}
		answer, err := http.DefaultTransport.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if login := answer.Header.Get("WWW-Authenticate") != ""; login != (answer.StatusCode == http.StatusUnauthorized) {
			t.Errorf("%s returned for %s status %d, with a login prompt: %v", path, user, answer.StatusCode, login)
		}
		return answer.StatusCode
	}
	destroy := []string{"log/purge", "log/delete", "log/await-erasure", "log/release", "log/republish", "log/remove", "log/queues", "link/accept-gap", "group/delete", "group/drop-dead", "bucket/delete", "broker/evacuate", "broker/remove", "region/promote", "region/remove", "region/rebuild", "region/open"}
	for _, pattern := range s.Routes() {
		path := strings.NewReplacer("{stream}", "ORDERS@us-east", "{offset}", "1", "{name}", "BILLING", "{$}", "").Replace(pattern)
		route, isOperation := strings.CutPrefix(pattern, api.OperationPath)
		route = strings.TrimPrefix(route, api.Prefix)
		may := []string{"viewer", "operator", "root"}
		switch {
		case path == "/healthz", path == "/readyz":
			may = []string{"", "app", "viewer", "operator", "root"}
		case route == "reach": // only for nodes
			may = nil
		case slices.Contains(destroy, route), strings.HasPrefix(route, "backup"): // a backup includes secrets
			may = []string{"root"}
		case strings.HasPrefix(path, "/debug/pprof/"):
			may = []string{"root"}
		case isOperation:
			may = []string{"operator", "root"}
		}
		for _, user := range []string{"", "app", "viewer", "operator", "root"} {
			code := request(path, user)
			if refused := code == http.StatusUnauthorized || code == http.StatusForbidden; refused == slices.Contains(may, user) || user == "" && refused && code != http.StatusUnauthorized {
				t.Errorf("%s answers %q with %d", path, user, code)
			}
		}
	}
	if found := len(s.Routes()); found < 40 {
		t.Errorf("found only %d routes", found)
	}
	if code := request(api.Prefix+"status", "unlisted"); code != http.StatusUnauthorized {
		t.Errorf("a wrong password: %d", code)
	}
}

func (operation[O]) verb() string {
	var kind O
	return kind.Verb()
}

// A client derives the path from the request's verb.
func TestOperationsAreServedAtThePathsOfTheirVerbs(t *testing.T) {
	for path, op := range serve(t, &node{}).operations {
		verb := op.(interface{ verb() string }).verb()
		if api.OperationPath+path != api.PathOf(verb) {
			t.Errorf("%q is served at %s", verb, path)
		}
	}
}

func TestOperationsOfferedToTeams(t *testing.T) {
	for want, team := range map[string]*users.Team{
		"":                            {},
		"group/retry-dead":            {Groups: []string{"BILLING"}},
		"group/drop-dead group/reset": {CreateGroups: true},
		"later/drop message/publish":  {Publish: []geo.Topic{"orders.>"}},
	} {
		var offered []string
		for path, op := range serve(t, &node{}).operations {
			if op.offeredTo(caller{team: team}) {
				offered = append(offered, path)
			}
		}
		slices.Sort(offered)
		if got := strings.Join(offered, " "); got != want {
			t.Errorf("team %+v is offered %q, want %q", team, got, want)
		}
	}
}

func TestDenialNamesAuthorizedUsers(t *testing.T) {
	s := serve(t, &operator{node: orders("us-east", 5)}, newTestUsers(t, true, allRoles).configure)
	_, err := as(t, s, "operator").Do(t.Context(), purge, nil)
	if !errors.Is(err, api.ErrForbidden) || !strings.Contains(err.Error(), "operator has the role operate, but log purge requires the role admin; ask root") {
		t.Errorf("%v", err)
	}
	if _, err = as(t, s, "operator").Do(t.Context(), api.DropDeadRequest{Name: "BILLING", Log: "ORDERS-DLQ@us-east", Offset: 1}, nil); !strings.Contains(fmt.Sprint(err), "group dead-letters drop requires") {
		t.Errorf("the error does not name the command: %v", err)
	}
	_, err = as(t, s, "app").Status(t.Context(), api.ScopeLocal)
	if !errors.Is(err, api.ErrForbidden) || !strings.Contains(err.Error(), "app has no admin role") {
		t.Fatalf("%v", err)
	}
	if text := err.Error(); strings.Contains(text, "viewer") || !strings.Contains(text, "operator") || !strings.Contains(text, "root") {
		t.Errorf("the error must name operator and root, but not viewer: %s", text)
	}
}

// Plaintext callers on loopback keep access until the file refuses them. A removed user is rejected immediately.
func TestUsersFileRollout(t *testing.T) {
	file, b := newTestUsers(t, false, allRoles), &operator{node: orders("us-east", 5)}
	s := serve(t, b, file.configure)
	anonymous, root := dial(t, s.URL()), as(t, s, "root")
	for _, c := range []*apiclient.Client{anonymous, root} {
		if _, err := c.Do(t.Context(), purge, nil); err != nil {
			t.Fatal(err)
		}
	}
	if len(b.kept) != 2 || b.kept[0].User != "anonymous at 127.0.0.1" || b.kept[1].User != "root" {
		t.Errorf("%+v", b.kept)
	}
	file.list(t, true, map[string]users.Role{"viewer": users.View})
	for _, c := range []*apiclient.Client{anonymous, root} {
		if _, err := c.Do(t.Context(), purge, nil); !errors.Is(err, api.ErrForbidden) {
			t.Errorf("%v", err)
		}
	}
	if err := anonymous.Ready(t.Context()); err != nil {
		t.Errorf("health checks need no login: %v", err)
	}
	b.setStatus(api.Status{Region: "us-east", Node: "n1", Unlisted: []api.Unlisted{{Region: "us-east", Node: "n1", Refuses: true}}})
	st, err := as(t, s, "viewer").Status(t.Context(), api.ScopeLocal)
	if err != nil || len(st.Unlisted[0].Came) != 1 || len(st.Unlisted[0].Refused) != 2 || !slices.ContainsFunc(st.Unlisted[0].Refused, func(v api.UnlistedClient) bool { return v.User == "root" }) {
		t.Errorf("%v: unlisted callers are not reported: %+v", err, st.Unlisted)
	}
}

// The executing node authorizes the original user, and only a node may assert a user.
func TestForwardedOperationKeepsItsUser(t *testing.T) {
	all, here, there := operators("us-east", "eu-west"), newTestUsers(t, true, allRoles), newTestUsers(t, true, allRoles)
	servers := map[geo.Region]*Server{"us-east": serve(t, all["us-east"], there.configure), "eu-west": serve(t, all["eu-west"], here.configure)}
	introduce(all, servers)
	root := as(t, servers["eu-west"], "root")
	if _, err := root.Do(t.Context(), purge, nil); err != nil {
		t.Fatal(err)
	}
	if kept := all["us-east"].kept; len(kept) != 1 || kept[0].User != "root" {
		t.Errorf("%+v", kept)
	}
	if st, err := root.Status(t.Context(), api.ScopeAll); err != nil || strings.Contains(strings.Join(st.Problems, ""), "us-east") {
		t.Errorf("nodes don't answer each other: %v %q", err, st.Problems)
	}
	there.list(t, true, map[string]users.Role{"root": users.View})
	if _, err := root.Do(t.Context(), purge, nil); !errors.Is(err, api.ErrForbidden) {
		t.Errorf("us-east lists root with the view role: %v", err)
	}
	there.list(t, true, allRoles)

	body, err := json.Marshal(purge)
	if err != nil {
		t.Fatal(err)
	}
	path := api.PathOf(purge.Verb())
	captured := api.Signature([]byte("of the deployment"), http.MethodPost, path, "root", []byte(`{"log":"ORDERS@us-east","keep":5}`))
	for _, signed := range []string{"", "1", api.Signature([]byte("guessed"), http.MethodPost, path, "root", body), captured} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, servers["us-east"].URL()+path, strings.NewReader(string(body)))
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range map[string]string{"Content-Type": "application/json", api.OperationHeader: "1", forwardHeader: "1", api.UserHeader: "root", api.NodeHeader: signed} {
			request.Header.Set(name, value)
		}
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != http.StatusUnauthorized {
			t.Errorf("forged node signature %q: %d", signed, answer.StatusCode)
		}
	}
}

func TestAuthenticationOverTLS(t *testing.T) {
	dir := t.TempDir()
	identity := func(name string, hosts ...string) *certs.Identity {
		files, err := certs.Create(dir, name, hosts)
		if err != nil {
			t.Fatal(err)
		}
		id, err := certs.Load(files)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	node, bare := identity("node", "127.0.0.1"), &tls.Config{}
	bare.RootCAs = node.Client().RootCAs
	viewer, laptop := identity("viewer").Client(), identity("laptop").Client()
	file := newTestUsers(t, true, allRoles)
	for _, verify := range []bool{false, true} {
		s := serve(t, &operator{node: orders("us-east", 5)}, file.configure, func(cfg *Config) { cfg.Identity, cfg.Verify = node, verify })
		for name, c := range map[string]struct {
			login  apiclient.Login
			secure *tls.Config
			user   string
		}{
			"a certificate":                   {apiclient.Login{}, viewer, "viewer"},
			"a certificate that isn't listed": {apiclient.Login{}, laptop, ""},
			"a password":                      {apiclient.Login{User: "root", Password: "root"}, bare, "root"},
			"both":                            {apiclient.Login{User: "root", Password: "root"}, viewer, "root"},
			"nothing":                         {apiclient.Login{}, bare, ""},
		} {
			client, err := c.login.Client(s.URL(), c.secure)
			if err != nil {
				t.Fatal(err)
			}
			var result self
			err = client.Get(t.Context(), apiclient.RequestTimeout, api.Prefix+"self", &result)
			client.Close()
			if result.User != c.user || (err == nil) != (c.user != "") {
				t.Errorf("%s, verify %v: %+v, %v", name, verify, result, err)
			}
			if purges := slices.Contains(result.Orders, "log/purge"); purges != (c.user == "root") {
				t.Errorf("%s may run %q", name, result.Orders)
			}
		}
	}
}

func TestPasswordsRequireTLSOrLoopback(t *testing.T) {
	root := apiclient.Login{User: "root", Password: "root"}
	for base, taken := range map[string]bool{"http://10.0.0.5:8300": false, "10.0.0.5:8300": false, "https://10.0.0.5:8300": true, "localhost:8300": true, "http://[::1]:8300": true} {
		if _, err := root.Client(base, nil); (err == nil) != taken || err != nil && !strings.Contains(err.Error(), "https://") {
			t.Errorf("%s: %v", base, err)
		}
	}
	s := &Server{cfg: Config{Users: newTestUsers(t, false, allRoles).Load}}
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	request.SetBasicAuth("root", "root")
	for from, taken := range map[string]bool{"10.0.0.9:5000": false, "127.0.0.1:5000": true, "[::1]:5000": true} {
		request.RemoteAddr = from
		if _, err := s.authenticate(nil, request); (err == nil) != taken {
			t.Errorf("from %s: %v", from, err)
		}
	}
}

// This lets people test their credentials before they are enforced.
func TestBrowserLoginWhileUnlistedAreAllowed(t *testing.T) {
	s := serve(t, orders("us-east", 5), newTestUsers(t, false, allRoles).configure)
	for user, want := range map[string]int{"": http.StatusUnauthorized, "viewer": http.StatusSeeOther} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL()+"/login", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		if user != "" {
			request.SetBasicAuth(user, user)
		}
		answer, err := http.DefaultTransport.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, answer.Body)
		answer.Body.Close()
		if answer.StatusCode != want {
			t.Errorf("%q: %d", user, answer.StatusCode)
		}
	}
}

func TestViewerWithoutRightsCannotReadMessages(t *testing.T) {
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	listed, err := users.New([]users.User{
		{Name: "prometheus", Password: string(hash), Admin: users.View, Rights: users.RightsNone},
		{Name: "reader", Password: string(hash), Admin: users.View, Rights: users.RightsRead},
		{Name: "operator", Password: string(hash), Admin: users.Operate, Rights: users.RightsNone},
	}, nil, true)
	if err != nil {
		t.Fatal(err)
	}
	file := &testUsers{}
	file.Store(listed)
	s := serve(t, &operator{node: orders("us-east", 5)}, file.configure)
	for path, hasBodies := range map[string]bool{
		api.Prefix + "messages?stream=ORDERS@us-east":                true,
		api.Prefix + "messages?stream=ORDERS@us-east&region=eu-west": true,
		api.Prefix + "entries/ORDERS@us-east/1":                      true,
		api.Prefix + "ledger/entry?id=ORDERS@us-east/1/1":            true,
		api.Prefix + "regions":                                       false,
		"/readyz?logs=true":                                          false,
		"/metrics":                                                   false,
	} {
		for _, u := range listed.Users() {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL()+path, nil)
			if err != nil {
				t.Fatal(err)
			}
			request.SetBasicAuth(u.Name, "secret")
			answer, err := http.DefaultTransport.RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			answer.Body.Close()
			want := hasBodies && u.Name == "prometheus"
			if refused := answer.StatusCode == http.StatusForbidden; refused != want {
				t.Errorf("%s answers %s with %d", path, u.Name, answer.StatusCode)
			}
		}
	}
}
