package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/geo/certs"
	"geomq/geo/users"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiserver"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// This must work without the CA's key.
func TestP12ForAnExistingCertificate(t *testing.T) {
	dir := t.TempDir()
	newCertificate(t, dir, "alice", certs.MaxLifetime)
	if err := os.Remove(filepath.Join(dir, "ca.key")); err != nil {
		t.Fatal(err)
	}
	if r := newCLI(nil).run(t.Context(), "cert", "alice", "--p12", "--dir", dir); r.code != exitOK {
		t.Errorf("exit code %d: %s", r.code, r.err)
	}
	if _, err := os.Stat(filepath.Join(dir, "alice.p12")); err != nil {
		t.Error(err)
	}
}

func newCertificate(t *testing.T, dir, name string, life time.Duration, hosts ...string) certs.Files {
	t.Helper()
	files, err := certs.CreateFor(dir, name, hosts, life)
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func variables(files certs.Files) map[string]string {
	return map[string]string{certEnv: files.Cert, keyEnv: files.Key, caEnv: files.CA}
}

// withNodes is a region that reports its nodes to a gateway.
type withNodes struct{ *fakeRegion }

func (w withNodes) Regions() []api.Region {
	return []api.Region{{Name: w.name, Configured: true, Nodes: w.Peers()}}
}

// startTLSAdmin starts an admin API that requires a certificate from the CA in dir, with the name client or gateway.
func startTLSAdmin(t *testing.T, dir string) (url string) {
	t.Helper()
	id, err := certs.Load(newCertificate(t, dir, "node", certs.MaxLifetime, "127.0.0.1"))
	if err != nil {
		t.Fatal(err)
	}
	listed := must.Get(users.New([]users.User{
		{Name: "ann", Certificate: "CN=client", Admin: users.Admin},
		{Name: "gateway", Certificate: "CN=gateway", Admin: users.View},
	}, nil, true))(t)
	return startAdmin(t, apiserver.Config{Identity: id, Verify: true, Users: func() *users.Directory { return listed }})
}

// startAdmin starts an admin API with the given configuration.
func startAdmin(t *testing.T, cfg apiserver.Config) (url string) {
	t.Helper()
	region := newDeployment(t, 1).regions["us-east"]
	cfg.Backend, cfg.Handlers = withNodes{region}, region.handlers()
	cfg.Listen, cfg.Log = "127.0.0.1:0", slog.New(slog.DiscardHandler)
	server, err := apiserver.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- server.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-ended })
	return server.URL()
}

// A node that rejects a certificate is running, so the error must not suggest starting one.
func TestRejectedCertificateIsReportedAsSuch(t *testing.T) {
	dir := t.TempDir()
	node := startTLSAdmin(t, dir)
	wrong := newCertificate(t, t.TempDir(), "client", certs.MaxLifetime)
	wrong.CA = filepath.Join(dir, "ca.crt")
	for name, one := range map[string]struct {
		env  map[string]string
		want string
	}{
		"another authority's certificate": {variables(wrong), node + " rejected the client certificate"},
		"no certificate":                  {map[string]string{caEnv: wrong.CA}, node + ": anonymous at 127.0.0.1 is not in the users file"},
		"an authority that isn't theirs":  {nil, "the certificate of " + node + " is not trusted"},
	} {
		for _, addresses := range []string{node, "http://127.0.0.1:1," + node} {
			r := newCLI(one.env).run(t.Context(), "region", "ls", "--admin", addresses)
			if r.code == exitOK || strings.Contains(r.err, "no geomq node is reachable") {
				t.Errorf("%s at %s: exit code %d, %s", name, addresses, r.code, r.err)
			}
			contains(t, r.err, one.want, certEnv)
		}
	}
	right := newCertificate(t, dir, "client", certs.MaxLifetime)
	if r := newCLI(variables(right)).run(t.Context(), "region", "ls", "--admin", "http://127.0.0.1:1,"+node); r.code != exitOK {
		t.Errorf("exit code %d: %s", r.code, r.err)
	}
}

func TestGatewayUsesTheCertificateFromTheEnvironment(t *testing.T) {
	dir := t.TempDir()
	node := startTLSAdmin(t, dir)
	own := testkit.FreePort(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan result, 1)
	go func() {
		done <- newCLI(variables(newCertificate(t, dir, "gateway", certs.MaxLifetime))).run(ctx, "gateway", "--join", node, "--listen", "127.0.0.1:0", "--admin", own)
	}()
	defer func() { cancel(); <-done }()
	must.Eventually(t, testkit.RequestTimeout, func() error {
		answer, err := http.Get("http://" + own + "/status")
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err == nil && !strings.Contains(string(text), "us-east") {
			err = fmt.Errorf("no broker is known: %s", text)
		}
		return err
	})
}

func TestConfigCheckValidatesTheCertificate(t *testing.T) {
	dir := t.TempDir()
	good := newCertificate(t, dir, "good", certs.MaxLifetime, "node.example.com", "127.0.0.1")
	expired := newCertificate(t, dir, "expired", -time.Minute, "elsewhere.example.com")
	for name, one := range map[string]struct {
		cert, key string
		want      []string
	}{
		"good":           {good.Cert, good.Key, nil},
		"expired":        {expired.Cert, expired.Key, []string{"it expired on", "is not valid for node.example.com"}},
		"another's key":  {good.Cert, expired.Key, []string{"private key does not match"}},
		"a missing file": {filepath.Join(dir, "none"), good.Key, []string{"no such file"}},
	} {
		file := filepath.Join(t.TempDir(), "geomq.yaml")
		text := fmt.Sprintf("region: us-east\ndata: data\ntls: {cert: %s, key: %s, ca: %s}\nadvertise: {nats: \"node.example.com:4222\"}\n", one.cert, one.key, good.CA)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		r := newCLI(nil).run(t.Context(), "config", "check", file)
		if (r.code == exitOK) != (one.want == nil) {
			t.Errorf("%s: exit code %d\n%s%s", name, r.code, r.out, r.err)
		}
		contains(t, r.err, one.want...)
		r = newCLI(nil).run(t.Context(), "config", "check", file, "--json")
		var document struct{ OK bool }
		if err := json.Unmarshal([]byte(r.out), &document); err != nil || document.OK != (one.want == nil) {
			t.Errorf("%s: %v, %s", name, err, r.out)
		}
	}
}

func TestCommandsLogIn(t *testing.T) {
	hash, err := users.Hash("secret")
	if err != nil {
		t.Fatal(err)
	}
	listed, err := users.New([]users.User{{Name: "viewer", Password: hash, Admin: users.View}, {Name: "root", Password: hash, Admin: users.Admin}}, nil, true)
	if err != nil {
		t.Fatal(err)
	}
	url := startAdmin(t, apiserver.Config{Users: func() *users.Directory { return listed }})
	as := func(user, password string) map[string]string {
		return map[string]string{userEnv: user, passwordEnv: password}
	}
	for _, one := range []struct {
		env     map[string]string
		command string
		code    int
		want    string
	}{
		{as("viewer", "secret"), "region ls", exitOK, ""},
		{as("viewer", "secret"), "log purge ORDERS@us-east --keep 0 --yes", exitRefused, "viewer has the role view, but log purge requires the role admin; ask root"},
		{as("root", "secret"), "log purge ORDERS@us-east --keep 0 --yes", exitOK, ""},
		{as("root", "guessed"), "region ls", exitRefused, `no user "root" with this password`},
		{as("root", ""), "region ls", exitUsage, passwordEnv},
		{nil, "region ls", exitRefused, "GEOMQ_USER and GEOMQ_PASSWORD"},
		{nil, "pub orders.created hello", exitRefused, "--nats URL"},
	} {
		r := newCLI(one.env).run(t.Context(), append(strings.Fields(one.command), "--admin", url)...)
		if r.code != one.code {
			t.Errorf("%v %s: exit code %d, %s", one.env, one.command, r.code, r.err)
		}
		contains(t, r.err, one.want)
	}
}
