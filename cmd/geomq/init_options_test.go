package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo/certs"
	"geomq/internal/testkit"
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
	succeed(t, "user", "add", "operator", "--admin", "admin", "--certificate", "CN=operator", "--file", users)
	succeed(t, "user", "add", "gateway", "--admin", "view", "--certificate", "CN=gateway", "--file", users)
	s := startLayout(t, "--region", "us=@1", "--gateway", "us="+gateway, "--users", users, "--node-gateways")
	file := filepath.Join(s.dir, "gateway.127.0.0.40", "gateway.yaml")
	text, err := os.ReadFile(file)
	if err == nil { // the default port may be in use
		err = os.WriteFile(file, fmt.Appendf(text, "admin: %s\n", testkit.FreePort(t)), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	testkit.Start(t, "gateway", "-c", file)
	s.await(t, "", "pub", "orders.created.1", "hello", "--nats", "nats://"+gateway)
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
		"--gateway=eu=g.example.com": "not a region",
		"--gateway=us=a.example.com": "another port",
		"--data=data":                "is relative",
		"--alerts=pager":             "is not a URL",
		"--users=missing.yaml":       "missing.yaml",
	} {
		dir := filepath.Join(t.TempDir(), "deployment")
		r := newCLI(nil).run(t.Context(), "init", "--dir", dir, "--region", "us=a.example.com", flag)
		if _, err := os.Stat(dir); err == nil || r.code == exitOK || !strings.Contains(fmt.Sprint(r), says) {
			t.Errorf("%s: %+v", flag, r)
		}
	}
}
