package main

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo/certs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// succeed runs a command that must exit with 0, and returns its output.
func succeed(t *testing.T, args ...string) string {
	t.Helper()
	r := newCLI(nil).run(t.Context(), args...)
	if r.code != exitOK {
		t.Fatalf("geomq %v: %+v", args, r)
	}
	return r.out
}

// identityIn loads the certificate that init wrote to a directory.
func identityIn(t *testing.T, dir, name string) *certs.Identity {
	t.Helper()
	id, err := certs.Load(certs.In(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func TestInitClientPublishesThroughStandaloneGateway(t *testing.T) {
	users, gateway := filepath.Join(t.TempDir(), "users.yaml"), fmt.Sprint("127.0.0.40:", freeNodePort(t))
	succeed(t, "user", "team", "add", "shop", "--publish", "orders.>", "--file", users)
	s := startLayout(t, "--region", "us=@1", "--gateway", "us="+gateway, "--users", users, "--node-gateways")
	file := filepath.Join(s.dir, "gateway.127.0.0.40", "gateway.yaml")
	text, err := os.ReadFile(file)
	contains(t, string(text), `metrics: "127.0.0.40:8311"`)
	metrics := testkit.FreePort(t)
	if err == nil { // the default ports may be in use
		text = bytes.Replace(text, []byte("127.0.0.40:8311"), []byte(metrics), 1)
		err = os.WriteFile(file, fmt.Appendf(text, "admin: %s\n", testkit.FreePort(t)), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	testkit.Start(t, "gateway", "-c", file)
	s.await(t, "", "pub", "orders.created.1", "hello", "--nats", "nats://"+gateway)
	checkServesOnlyMetrics(t, metrics)

	// This certificate is from the deployment's CA, but belongs to no user.
	env, stranger := s.env(t), certs.In(t.TempDir(), "stranger")
	if err := certs.Issue(filepath.Join(s.dir, "authority"), stranger, certs.Bearer{Name: "stranger", Life: certs.MaxLifetime}); err != nil {
		t.Fatal(err)
	}
	env["GEOMQ_CERT"], env["GEOMQ_KEY"] = stranger.Cert, stranger.Key
	if r := newCLI(env).run(t.Context(), "log", "ls"); r.code == exitOK || !strings.Contains(r.err, "not in the users file") {
		t.Errorf("an unlisted client: %+v", r)
	}
}

// checkServesOnlyMetrics requests each route of a gateway by the host's name, as Prometheus does.
func checkServesOnlyMetrics(t *testing.T, address string) {
	t.Helper()
	for path, want := range map[string]int{"/metrics": http.StatusOK, "/status": http.StatusNotFound, "/readyz": http.StatusNotFound} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, nil)
		must.NoError(t, err)
		request.Host = "g.example.com:8311"
		response, err := http.DefaultClient.Do(request)
		must.NoError(t, err)
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		must.NoError(t, err)
		if response.StatusCode != want || bytes.Contains(body, []byte("geomq_gateway_serves 1")) != (want == http.StatusOK) {
			t.Errorf("%s: %s\n%s", path, response.Status, body)
		}
	}
}

func TestGeneratedGatewayExposesOnlyItsMetrics(t *testing.T) {
	dir := t.TempDir()
	succeed(t, "init", "--dir", dir, "--region", "us=a.example.com", "--gateway", "us=g.example.com")
	file := filepath.Join(dir, "gateway.g.example.com", "gateway.yaml")
	contains(t, succeed(t, "gateway", "-c", file, "--check"), "status at 127.0.0.1:8310", "metrics at 0.0.0.0:8311")
}

func TestInitListsTheUsersThatItNeeds(t *testing.T) {
	dir, source := t.TempDir(), filepath.Join(t.TempDir(), "users.yaml")
	const original = "# ours\nunlisted: allow\nusers: [{name: operator, certificate: CN=somebody}]\n"
	if err := os.WriteFile(source, []byte(original), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"init", "--dir", dir, "--region", "us=a.example.com", "--witness", "w.example.com", "--gateway", "us=g.example.com", "--users", source, "--rocketmq"}
	succeed(t, append(args, "--dry-run")...)
	if text, _ := os.ReadFile(source); string(text) != original {
		t.Errorf("a dry run changed the users file:\n%s", text)
	}

	contains(t, succeed(t, args...), "CN=operator", "CN=gateway", "geomq-app", "unlisted: refuse")
	succeed(t, "config", "check", filepath.Join(dir, "us-1", "geomq.yaml"))
	for file, refuses := range map[string]bool{source: false, filepath.Join(dir, "us-1", "users.yaml"): true, filepath.Join(dir, "witness-1", "users.yaml"): true} {
		listed, err := configs.LoadUsers(file)
		if err != nil {
			t.Fatal(err)
		}
		roles := map[string]string{}
		for _, u := range listed.Users() {
			roles[u.Certificate] = string(u.Admin)
		}
		want := map[string]string{"CN=somebody": "", "CN=operator": "admin", "CN=backup": "admin", "CN=prometheus": "view", "CN=gateway": "view", "": ""}
		if !maps.Equal(roles, want) || listed.RefusesUnlisted() != refuses {
			t.Errorf("%s has the roles %v; refuses unlisted clients: %v", file, roles, listed.RefusesUnlisted())
		}
	}
}

func TestInitSaysWhichUsersToAdd(t *testing.T) {
	dir, source := t.TempDir(), filepath.Join(t.TempDir(), "users.yaml")
	succeed(t, "user", "add", "ops", "--certificate", "CN=operator", "--file", source)
	args := []string{"init", "--dir", dir, "--region", "us=a.example.com", "--users", source, "--rocketmq", "--rocketmq-user", "billing"}
	contains(t, newCLI(nil).run(t.Context(), args...).err, "geomq user add billing")

	succeed(t, "user", "add", "billing", "--certificate", "CN=billing", "--file", source)
	contains(t, succeed(t, args...), "ops, the user of the certificate in client/, lacks the role admin")
	if c, err := configs.Load(filepath.Join(dir, "us-1", "geomq.yaml")); err != nil || c.RocketMQ.AccessKeys[0].User != "billing" {
		t.Errorf("the access key is not billing's: %v", err)
	}
	contains(t, succeed(t, "init", "--dir", dir, "--gateway", "us=g.example.com"), "geomq user add gateway --certificate CN=gateway --admin view")
}

func TestInitOptionsReachLaterNodes(t *testing.T) {
	dir, users := t.TempDir(), filepath.Join(t.TempDir(), "users.yaml")
	const webhook = "https://alerts.example.com/token?a=b#c"
	succeed(t, "user", "add", "ann", "--file", users)
	succeed(t, "init", "--dir", dir, "--region", "us=a.example.com", "--gateway", "us=g.example.com", "--users", users, "--alerts", webhook, "--data", "/srv/geomq", "--node-gateways")
	succeed(t, "init", "--dir", dir, "--region", "eu=b.example.com")
	for _, node := range []string{"us-1", "eu-1"} {
		file := filepath.Join(dir, node, "geomq.yaml")
		succeed(t, "config", "check", file)
		c, err := configs.Load(file)
		if err != nil {
			t.Fatal(err)
		}
		if first := node == "us-1"; c.Alerts.Webhook != webhook || c.UsersFile == "" || (c.Data == "/srv/geomq") != first || (c.Listen.Gateway != "") != first {
			t.Errorf("%s has %+v", node, c)
		}
		if text, _ := os.ReadFile(file); strings.Contains(string(text), webhook) {
			t.Errorf("%s contains the webhook", file)
		}
		if faults := identityIn(t, filepath.Join(dir, node), "node").Faults("g.example.com"); len(faults) > 0 {
			t.Error(faults)
		}
	}
	if out := succeed(t, "init", "--dir", dir, "--gateway", "eu=h.example.com"); !strings.Contains(out, "--renew "+dir+" --host h.example.com") {
		t.Errorf("no advice about the existing certificates:\n%s", out)
	}
}

func TestInitRejectsInvalidOptions(t *testing.T) {
	for flag, says := range map[string]string{
		"--gateway=eu=g.example.com":      "not a region",
		"--gateway=us=a.example.com":      "another port",
		"--gateway=us=g.example.com:8311": "metrics",
		"--data=data":                     "is relative",
		"--alerts=pager":                  "is not a URL",
		"--users=missing.yaml":            "missing.yaml",
	} {
		dir := filepath.Join(t.TempDir(), "deployment")
		r := newCLI(nil).run(t.Context(), "init", "--dir", dir, "--region", "us=a.example.com", flag)
		if _, err := os.Stat(dir); err == nil || r.code == exitOK || !strings.Contains(fmt.Sprint(r), says) {
			t.Errorf("%s: %+v", flag, r)
		}
	}
}
