package main

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func TestStatusAndLogShowReportConfirmation(t *testing.T) {
	deploy := func(state api.Confirmation) *fakeDeployment {
		d := newDeployment(t, 9)
		d.regions["us-east"].change = func(st *api.Status) { st.Logs[0].Confirm = &state }
		return d
	}
	d := deploy(api.Confirmation{
		Regions: 1, Fallback: "refuse", State: api.ConfirmSynchronous, RPOZero: true, Confirming: []geo.Region{"eu-west"}, Waiting: 3,
	})
	contains(t, runAgainst(t, d, "status").out, "SAFE to lose us-east: yes, RPO 0 for ORDERS")
	contains(t, runAgainst(t, d, "log", "show", "ORDERS").out, "1 other region, fallback refuse", "synchronous, RPO 0", "3 waiting")

	d = deploy(api.Confirmation{
		Regions: 1, Fallback: "async", State: api.ConfirmAsynchronous, Why: "its replicas are still catching up", Unconfirmed: geo.Range{First: 6, Last: 9},
	})
	status := runAgainst(t, d, "status")
	contains(t, status.out, "! ORDERS acknowledges messages without a confirmation in us-east")
	shown := runAgainst(t, d, "log", "show", "ORDERS").out
	contains(t, shown, "asynchronous: its replicas are still catching up", "offsets 6 to 9")
	if status.code != exitProblem || strings.Contains(status.out+shown, "RPO 0") {
		t.Errorf("exit code %d:\n%s%s", status.code, status.out, shown)
	}
}

func TestDrillReportNamesOnlyLogsWithRPOZero(t *testing.T) {
	report := drillReport{Region: "us-east"}
	text := func() string { return strings.Join(report.lines(newCLI(nil).app.out), "\n") }
	if strings.Contains(text(), "unplanned failure") {
		t.Error(text())
	}
	report.RPOZeroLogs = []geo.LogName{"ORDERS"}
	contains(t, text(), "unplanned failure", "RPO 0 for ORDERS")
}

func TestInitWritesConfirmAndExplainsOutages(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "deployment")
	two := []string{"init", "--dir", dir, "--region", "us=127.0.0.11", "--region", "eu=127.0.0.12", "--witness", "office=127.0.0.13"}
	refuses := func(message string, args ...string) {
		t.Helper()
		r := newCLI(nil).run(t.Context(), args...)
		if r.code != exitUsage || !strings.Contains(r.err, message) {
			t.Errorf("%v: %+v", args, r)
		}
	}
	refuses("at most 1 here", append(two, "--confirm", "2")...)
	refuses("at most 1 here", append(two, "--confirm", "-1")...)
	contains(t, succeed(t, append(two, "--confirm", "1", "--rocketmq")...), "refuse all publishes while any region is down", "confirm.fallback: async")

	third := []string{"init", "--dir", dir, "--region", "ap=127.0.0.14"}
	refuses("does not have that in the existing files", append(third, "--confirm", "2")...)
	contains(t, succeed(t, append(third, "--confirm", "1")...), "at least 2 of the 3 regions")
	for _, node := range []string{"us-1", "ap-1"} {
		text, err := os.ReadFile(filepath.Join(dir, node, "geomq.yaml"))
		if err != nil || strings.Count(string(text), "confirm:") != 2 {
			t.Errorf("%v: ORDERS and RMQ should both have confirm:\n%s", err, text)
		}
	}
}

func TestDevChecksConfirm(t *testing.T) {
	c := newCLI(nil)
	var got devRequest
	c.runDev = func(_ context.Context, r devRequest) error { got = r; return nil }
	if r := c.run(t.Context(), "dev", "--confirm", "2"); r.code != exitOK || got.confirm != 2 {
		t.Errorf("%+v, %+v", r, got)
	}
	for _, args := range [][]string{{"3"}, {"-1"}, {"2", "--regions", "a,b"}, {"1", "--scene", regionLoss}} {
		r := c.run(t.Context(), append([]string{"dev", "--confirm"}, args...)...)
		if r.code != exitUsage || !strings.Contains(r.err, "--confirm") {
			t.Errorf("%v: %+v", args, r)
		}
	}
}

func TestPlanAccountsForConfirm(t *testing.T) {
	args := []string{"plan", "--rate", "5k/s", "--size", "1KiB", "--rtt", "80ms", "--outage", "12h", "--confirm", "1"}
	contains(t, succeed(t, args...), "no acknowledged message (RPO 0)", "at least 80ms", "at least 400 in each", "at most 1 of 3 are down", "confirm: {regions: 1}")
	contains(t, succeed(t, append(args, "--regions", "2")...), "! the log refuses all publishes while any region is down")
	contains(t, succeed(t, append(args, "--json")...), `"lost_messages": 0,`, `"lost_messages_after_outage": 0,`, `"spare_regions": 1`)
	if r := newCLI(nil).run(t.Context(), append(args, "--regions", "1")...); r.code != exitUsage || !strings.Contains(r.err, "must confirm") {
		t.Errorf("%+v", r)
	}
}
