package main

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"geomq/internal/admin/api"
	"geomq/internal/testkit/must"
)

func TestDrillIsRefusedWhileLinkIsPaused(t *testing.T) {
	d := newDeployment(t, 1)
	d.regions["eu-west"].change = func(st *api.Status) { st.Links[0].State, st.Links[0].Cause = api.LinkWaiting, api.LinkPaused }
	r := runAgainst(t, d, "drill", "us-east", "--subject", "orders.drill", "--dry-run")
	contains(t, r.err, "to eu-west is paused; first run geomq link resume ")
	if r.code != exitRefused {
		t.Errorf("exit code %d, want %d", r.code, exitRefused)
	}
}

func TestDrillChecksPermissionsBeforeItStoresProbes(t *testing.T) {
	users := filepath.Join(t.TempDir(), "users.yaml")
	succeed(t, "user", "team", "add", "logistics", "--publish", "rmq.shipments.>", "--file", users)
	succeed(t, "user", "add", "trucks", "--team", "logistics", "--file", users)
	s := startLayout(t, "--region", "us=@1", "--region", "eu=@2", "--users", users, "--rocketmq", "--rocketmq-user", "trucks")
	env := s.env(t)
	env[rocketMQKeyEnv] = "geomq-app"
	env[rocketMQSecretEnv] = filepath.Join(s.dir, "us-1", "rocketmq.secret")
	s.cli = newCLI(env)
	s.await(t, "", "drill", "us", "--subject", "orders.drill", "--rocketmq-topic", "shipments", "--dry-run")

	for _, flag := range []string{"--dry-run", "--yes"} {
		r := s.run(t.Context(), "drill", "us", "--subject", "orders.drill", flag)
		if r.code != exitRefused || !strings.Contains(r.err, "user trucks may not publish") {
			t.Errorf("%s: exit code %d\n%s", flag, r.code, r.err)
		}
	}
	var list struct{ Logs []api.Log }
	s.await(t, "ORDERS@us", "log", "ls")
	must.NoError(t, json.Unmarshal([]byte(s.run(t.Context(), "log", "ls", "--json").out), &list))
	for _, l := range list.Logs {
		if !l.Control() && l.Last > 0 {
			t.Errorf("%s in %s has stored %d probes", l.Stream, l.Region, l.Last)
		}
	}
}
