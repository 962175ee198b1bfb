package main

import (
	"fmt"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func TestManyLinksWithOneReasonTakeOneLine(t *testing.T) {
	var st api.Status
	for i := range 82 {
		l := api.Link{Log: geo.LogName(fmt.Sprint("L", i)), Stream: fmt.Sprint("L", i, "@c"), Origin: "c", From: "c", To: "a", State: api.LinkWaiting, Reason: "c does not answer"}
		if i >= 80 {
			l.State, l.Reason = api.LinkHalted, "entries are missing"
		}
		st.Links = append(st.Links, l)
	}
	lines := linkNotes(newCLI(nil).out, &st)
	if len(lines) != 3 {
		t.Fatalf("%d lines: %q", len(lines), lines)
	}
	contains(t, fmt.Sprint(lines), "c does not answer; the same applies to 79 more logs of c", "L80", "L81")
}

func TestLinksOfAllQueuesAreSelectedByOrigin(t *testing.T) {
	st := &api.Status{Links: []api.Link{
		{Log: "WIKI", Queue: "0", Origin: "us-east", To: "ap-south", Stream: "WIKI-0@us-east"},
		{Log: "WIKI", Queue: "1", Origin: "us-east", To: "ap-south", Stream: "WIKI-1@us-east"},
		{Log: "WIKI", Queue: "0", Origin: "eu-west", To: "ap-south", Stream: "WIKI-0@eu-west"},
	}}
	for name, want := range map[string]int{"WIKI": 3, "WIKI@us-east": 2, "WIKI-1@us-east": 1} {
		if got := len(linksNamed(st, name, "ap-south")); got != want {
			t.Errorf("%s selects %d links, want %d", name, got, want)
		}
	}
}
