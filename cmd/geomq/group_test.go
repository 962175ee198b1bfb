package main

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/admin/api"
)

func (r *fakeRegion) Groups(context.Context) ([]api.Group, error) {
	return []api.Group{{
		Name: "BILLING", Topic: "orders.created.*", Scope: group.Once, AckWaitSeconds: 30, BackoffSeconds: []float64{1, 60}, MaxDeliver: 5, MaxAckPending: 1000,
		Parts: []api.GroupPart{
			{Log: "ORDERS@eu-west", Region: "eu-west", Floor: 1200, Left: 3, LagSeconds: 2, Members: []geo.Region{"eu-west"}},
			{Log: "ORDERS@us-east", Region: "eu-west", Turn: 1, Floor: 40_000, Above: 12, Left: 4000, Members: []geo.Region{"eu-west", "us-east"}, Problem: "out of order"},
		},
	}}, nil
}

func (r *fakeRegion) LastBackup() time.Time { return noon }

func (r *fakeRegion) DeadLetters(_ context.Context, name string, limit int) ([]api.DeadLetter, error) {
	letter := api.DeadLetter{Log: "ORDERS-DLQ@eu-west", Offset: 4, From: "ORDERS@us-east/17", Subject: "orders.created.1", Region: "eu-west", Time: noon, Deliveries: 5}
	switch name {
	case "FLOODED":
		return slices.Repeat([]api.DeadLetter{letter}, limit), nil
	case "BURIED":
		all := slices.Repeat([]api.DeadLetter{letter}, 2*deadPage)
		all[0].Subject = "orders.old"
		return all[max(0, len(all)-limit):], nil
	case "HEALTHY":
		return nil, nil
	}
	return []api.DeadLetter{letter}, nil
}

func TestGroupShowCountsDuplicates(t *testing.T) {
	g := api.Group{Parts: []api.GroupPart{{Log: "ORDERS@us-east", Repeats: 1, Twice: 1}, {Log: "ORDERS@eu-west", Repeats: 2, Twice: 3}}}
	contains(t, strings.Join(groupLines(newCLI(nil).app.out, &g), "\n"),
		"skipped 1 duplicate message of ORDERS@us-east", "processed 1 message of ORDERS@us-east twice",
		"skipped 2 duplicate messages of ORDERS@eu-west", "processed 3 messages of ORDERS@eu-west twice")
}

func TestDeadLetters(t *testing.T) {
	d := newDeployment(t, 5)
	contains(t, runAgainst(t, d, "group", "dead-letters", "ls", "BILLING").out, "ORDERS-DLQ@eu-west/4", "ORDERS@us-east/17", "orders.created.1")
	r := runAgainst(t, d, "group", "dead-letters", "republish", "BILLING", "--yes")
	if r.code != exitOK || len(d.regions["eu-west"].changed()) != 1 || len(d.regions["us-east"].changed()) != 0 || strings.Contains(r.err, "Run this again") {
		t.Errorf("exit code %d: %s%s", r.code, r.out, r.err)
	}
	contains(t, runAgainst(t, d, "group", "dead-letters", "republish", "FLOODED", "--yes").err, "newest 1000", "Run this again")
}

func TestDeadLettersBySubject(t *testing.T) {
	for verb, want := range map[string]api.Operation{
		"retry":     api.RetryDeadRequest{Name: "BILLING", Region: "eu-west", Subject: "*.created.1"},
		"republish": api.RepublishDeadRequest{Name: "BILLING", Region: "eu-west", Subject: "*.created.1"},
		"drop":      api.DropDeadRequest{Name: "BILLING", Log: "ORDERS-DLQ@eu-west", Offset: 4},
	} {
		d := newDeployment(t, 5)
		run := func(subject string) result {
			return runAgainst(t, d, "group", "dead-letters", verb, "BILLING", "--subject", subject, "--yes")
		}
		contains(t, run("orders.paid.>").out, "no dead letters", "orders.paid.>")
		for _, invalid := range []string{"", "orders..1", ">.created"} {
			if r := run(invalid); r.code != exitUsage {
				t.Errorf("%s --subject %q: exit code %d: %s", verb, invalid, r.code, r.err)
			}
		}
		r := run("*.created.1")
		if got := d.regions["eu-west"].changed(); len(got) != 1 || got[0] != want {
			t.Errorf("%s has executed %+v, want %+v: %s", verb, got, want, r.err)
		}
	}
	d := newDeployment(t, 5)
	contains(t, runAgainst(t, d, "group", "dead-letters", "ls", "BILLING", "--subject", "orders.>").out, "ORDERS-DLQ@eu-west/4")
	contains(t, runAgainst(t, d, "group", "dead-letters", "ls", "BILLING", "--subject", "bills.>").out, "no dead letters")
	if r := runAgainst(t, d, "group", "dead-letters", "ls", "BURIED", "--subject", "orders.old"); r.code != exitOK || !strings.Contains(r.out, "orders.old") {
		t.Errorf("a letter before the newest %d: exit code %d: %s%s", deadPage, r.code, r.out, r.err)
	}
}

func TestGroupResetPositions(t *testing.T) {
	for _, c := range []struct {
		to   string
		want api.ResetGroupRequest
	}{
		{"beginning", api.ResetGroupRequest{Beginning: true}},
		{"now", api.ResetGroupRequest{Now: true}},
		{"12,000", api.ResetGroupRequest{Offset: 12_000}},
		{"90m", api.ResetGroupRequest{Time: new(noon.Add(-90 * time.Minute))}},
		{"2026-02-28T09:30:00Z", api.ResetGroupRequest{Time: new(time.Date(2026, 2, 28, 9, 30, 0, 0, time.UTC))}},
		{"eu-west", api.ResetGroupRequest{Like: "eu-west"}},
	} {
		var got api.ResetGroupRequest
		if err := parseResetTarget(&got, c.to, noon); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, %v", c.to, got, err)
		}
	}
	for _, to := range []string{"", "0", "Yesterday", "-5m"} {
		if err := parseResetTarget(&api.ResetGroupRequest{}, to, noon); err == nil {
			t.Errorf("%q was accepted as a position", to)
		}
	}
	d := newDeployment(t, 5)
	r := runAgainst(t, d, "group", "reset", "BILLING", "--to", "beginning", "--dry-run")
	contains(t, r.out, "group reset in")
	if r := runAgainst(t, d, "group", "reset", "BILLING", "--to", "7"); r.code != exitUsage {
		t.Errorf("an offset of no log: exit code %d", r.code)
	}
}

func TestGroupsAreListedAndShown(t *testing.T) {
	d := newDeployment(t, 5)
	r := runAgainst(t, d, "group", "ls")
	contains(t, r.out, "GROUP", "BILLING", "orders.created.*", "once", "4,003", "eu-west us-east")
	r = runAgainst(t, d, "group", "show", "BILLING")
	contains(t, r.out, "redelivered after 1s, 60s, delivery limit 5", "ORDERS@us-east", "40,000", "4,000", "! ORDERS@us-east: out of order")
	var g api.Group
	if err := json.Unmarshal([]byte(runAgainst(t, d, "group", "show", "BILLING", "--json").out), &g); err != nil || len(g.Parts) != 2 {
		t.Errorf("%v %+v", err, g)
	}
	if r := runAgainst(t, d, "group", "show", "NOBODY"); r.code != exitFailed {
		t.Errorf("exit code %d", r.code)
	}
}

func TestGroupCreateAndDelete(t *testing.T) {
	d := newDeployment(t, 5)
	r := runAgainst(t, d, "group", "create", "BILLING", "--topic", "orders.created.*", "--backoff", "1s,1m", "--max-deliver", "5", "--from", "now", "--yes")
	contains(t, r.out, "group create in")
	contains(t, runAgainst(t, d, "group", "delete", "BILLING", "--yes").out, "group delete in")
	for _, args := range [][]string{
		{"create", "BILLING"}, {"create", "A B", "--topic", "orders.>"}, {"create", "BILLING", "--topic", ">"}, {"create", "BILLING", "--topic", "a", "--scope", "twice"},
		{"create", "BILLING", "--topic", "a", "--from", "yesterday"}, {"create", "BILLING", "--topic", "a", "--ack-wait", "1us"}, {"create", "BILLING", "--topic", "a", "--ordered", "--max-ack-pending", "5"}, {"delete", "a.b"}, {"delete"},
	} {
		if r := runAgainst(t, d, append([]string{"group"}, args...)...); r.code != exitUsage {
			t.Errorf("%q: exit code %d, %s", args, r.code, r.err)
		}
	}
}

func TestGroupRecoveryCommands(t *testing.T) {
	d := newDeployment(t, 5)
	for changes, flag := range []string{"--dry-run", "--yes"} {
		r := runAgainst(t, d, "group", "dead-letters", "retry", "BILLING", flag)
		if r.code != exitOK || len(d.regions["eu-west"].changed()) != changes {
			t.Errorf("retry %s: exit code %d: %s%s", flag, r.code, r.out, r.err)
		}
	}
	if r := runAgainst(t, d, "group", "accept-loss", "BILLING", "--yes"); r.code != exitOK {
		t.Errorf("accept-loss: exit code %d: %s%s", r.code, r.out, r.err)
	}
}

func TestUnknownGroupBacklogIsNotShownAsZero(t *testing.T) {
	unknown := api.GroupPart{LeftUnknown: "us-east is unavailable"}
	for want, parts := range map[string][]api.GroupPart{"0": {{}}, "?": {{}, unknown}, "7+?": {{Left: 7}, unknown}} {
		if got := lagCell(parts...).Text; got != want {
			t.Errorf("LAG is %q, want %q", got, want)
		}
	}
}
