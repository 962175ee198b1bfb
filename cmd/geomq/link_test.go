package main

import (
	"fmt"
	"testing"

	"geomq/admin"
	"geomq/geo"
)

func TestManyLinksWithOneReasonTakeOneLine(t *testing.T) {
	var st admin.Status
	for i := range 82 {
		l := admin.Link{Log: geo.LogName(fmt.Sprint("L", i)), Origin: "c", From: "c", To: "a", State: admin.LinkWaiting, Reason: "c does not answer"}
		if i >= 80 {
			l.State, l.Reason = admin.LinkHalted, "entries are missing"
		}
		st.Links = append(st.Links, l)
	}
	lines := linkNotes(newCLI(nil).out, &st)
	if len(lines) != 3 {
		t.Fatalf("%d lines: %q", len(lines), lines)
	}
	contains(t, fmt.Sprint(lines), "c does not answer; the same applies to 79 more logs of c", "L80", "L81")
}
