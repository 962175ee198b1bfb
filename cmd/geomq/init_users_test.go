package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo/certs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

func TestInitWithoutUsersAdmitsCertificatesOnlyAsApplications(t *testing.T) {
	t.Parallel()
	s := startLayout(t, "--region", "us=@1")
	succeed(t, "cert", "billing", "--dir", filepath.Join(s.dir, "authority"))
	as := func(dir, name string) *cli {
		env := s.env(t)
		maps.Copy(env, variables(certs.In(filepath.Join(s.dir, dir), name)))
		return newCLI(env)
	}
	s.await(t, "", "status")
	s.await(t, "", "pub", "orders.created.1", "hello")

	broker := must.Get(configs.Load(filepath.Join(s.dir, "us-1", "geomq.yaml")))(t).Listen.NATS
	billing := as("authority", "billing")
	if r := billing.run(t.Context(), "pub", "orders.created.2", "hello", "--nats", "tls://"+broker); r.code != exitOK {
		t.Errorf("an application cannot publish: %+v", r)
	}
	if out := s.run(t.Context(), "status").out; strings.Contains(out, "unlisted") || strings.Contains(out, "rejected") {
		t.Errorf("the status warns about the generated users:\n%s", out)
	}
	for _, command := range []string{"log purge ORDERS@us --keep 0 --yes", "backup " + t.TempDir() + " --region us", "log ls"} {
		if r := billing.run(t.Context(), strings.Fields(command)...); r.code == exitOK || !strings.Contains(r.err, "CN=billing is not in the users file") {
			t.Errorf("geomq %s by an application: %+v", command, r)
		}
	}
	if r := as("backup", "backup").run(t.Context(), "backup", t.TempDir(), "--region", "us"); r.code != exitOK {
		t.Errorf("a backup job: %+v", r)
	}

	secure := identityIn(t, filepath.Join(s.dir, "prometheus"), "prometheus").Client()
	prometheus := &http.Client{Transport: &http.Transport{TLSClientConfig: secure, DisableKeepAlives: true}}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		metrics, err := lab.Get(ctx, prometheus, s.env(t)["GEOMQ_ADMIN"]+"/metrics")
		if err == nil && !strings.Contains(string(metrics), "ORDERS") {
			err = fmt.Errorf("the metrics name no log:\n%s", metrics)
		}
		return err
	})
}

func TestInitGivesLaterNodesAndGatewaysTheGeneratedUsers(t *testing.T) {
	dir := t.TempDir()
	succeed(t, "init", "--dir", dir, "--region", "us=a.example.com,b.example.com,c.example.com", "--rocketmq")
	out := succeed(t, "init", "--dir", dir, "--region", "eu=d.example.com", "--gateway", "us=g.example.com")
	if strings.Contains(out, "geomq user add") {
		t.Errorf("the generated file lacks a user:\n%s", out)
	}
	read := func(names ...string) string {
		return string(must.Get(os.ReadFile(filepath.Join(dir, filepath.Join(names...))))(t))
	}
	contains(t, read("gateway.g.example.com", "gateway.yaml"), "The gateway terminates TLS")
	for _, node := range []string{"us-2", "eu-1"} {
		succeed(t, "config", "check", filepath.Join(dir, node, "geomq.yaml"))
		if read(node, "users.yaml") != read("us-1", "users.yaml") {
			t.Errorf("%s has other users than us-1", node)
		}
	}
}

func TestConfigCheckWarnsAboutTLSWithoutUsers(t *testing.T) {
	file := writeConfig(t, validConfig+"tls: {cert: node.crt, key: node.key, ca: ca.crt}\n")
	contains(t, succeed(t, "config", "check", file), "there is no users_file", "geomq user add")
}
