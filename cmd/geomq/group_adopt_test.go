package main

import (
	"context"
	"slices"
	"testing"

	"geomq/internal/admin/api"
)

func (r *fakeRegion) Durables(context.Context, api.DurableQuery) ([]api.Durable, error) {
	return nil, nil
}

func TestGroupAdoptCommand(t *testing.T) {
	d := newDeployment(t, 5)
	for _, args := range [][]string{{"billing", "--from", "yesterday"}, {"bill.ing"}, {"billing", "--team", "a.b"}} {
		if r := runAgainst(t, d, append([]string{"group", "adopt", "--yes"}, args...)...); r.code != exitUsage {
			t.Errorf("%q: exit code %d: %s%s", args, r.code, r.out, r.err)
		}
	}
	for _, flag := range []string{"--dry-run", "--yes"} {
		if r := runAgainst(t, d, "group", "adopt", "billing", "--log", "ORDERS", "--team", "shop", "--from", "now", flag); r.code != exitOK {
			t.Errorf("%s: exit code %d: %s%s", flag, r.code, r.out, r.err)
		}
	}
	var got []api.Operation
	for _, region := range d.regions {
		got = append(got, region.changed()...)
	}
	if want := (api.AdoptGroupRequest{Name: "billing", Log: "ORDERS", Team: "shop", New: true}); len(got) != 1 || got[0] != want {
		t.Errorf("the regions executed %+v, want %+v", got, want)
	}
}

func TestStatusSuggestsAdoptForSingleOriginConsumers(t *testing.T) {
	st := &api.Status{Durables: []api.DurableName{
		{Region: "us-east", Node: "a", Log: "ORDERS", Name: "billing"},
		{Region: "us-east", Node: "b", Log: "ORDERS", Name: "billing"},
		{Region: "eu-west", Node: "c", Log: "ORDERS", Name: "billing"},
		{Region: "us-east", Node: "a", Log: "ORDERS", Name: "per-origin"},
		{Region: "us-east", Node: "b", Log: "ORDERS", Name: "per-origin", Replica: true},
	}}
	want := []string{"consumer billing in eu-west, us-east receives only its own region's messages; to receive all: geomq group adopt billing --log ORDERS"}
	if got := adoptLines(st); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
