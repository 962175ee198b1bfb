package main

import (
	"strings"
	"testing"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/admin/api"
)

func TestStatusNamesTheMasterOfEachQueue(t *testing.T) {
	log := func(stream string, term uint64, copies ...api.Copy) api.Log {
		return api.Log{Log: "ORDERS", Stream: stream, Origin: "us-east", Region: "us-east", Role: api.RoleOrigin,
			Epoch: 2, Term: term, Mode: "sync", Flush: "async", Copies: copies}
	}
	replica := log("ORDERS@eu-west", 9, api.Copy{Node: "us-east-1", Master: true}, api.Copy{Node: "us-east-2"})
	replica.Role = api.RoleReplica
	st := &api.Status{Logs: []api.Log{
		log("ORDERS-0@us-east", 7, api.Copy{Node: "us-east-2", Master: true}, api.Copy{Node: "us-east-1", InSync: true}, api.Copy{Node: "us-east-3", Diff: 1200}),
		log("ORDERS-1@us-east", 8, api.Copy{Node: "us-east-1", InSync: true}, api.Copy{Node: "us-east-3", Offline: true}),
		replica,
	}}
	want := "" +
		"QUEUE             MASTER     SLAVES                                EPOCH  TERM  MODE  FLUSH\n" +
		"ORDERS-0@us-east  us-east-2  us-east-1, us-east-3 (diff 1,200)         2     7  sync  async\n" +
		"ORDERS-1@us-east  none       us-east-1, us-east-3 (unreachable)       2     8  sync  async"
	if got := strings.Join(masterTable(st).Lines(term.Output{}), "\n"); strings.Join(strings.Fields(got), " ") != strings.Join(strings.Fields(want), " ") {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
