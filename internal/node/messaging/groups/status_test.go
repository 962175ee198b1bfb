package groups

import (
	"reflect"
	"slices"
	"testing"

	"geomq/geo/group"
	"geomq/internal/admin/api"
)

func TestLostLeadershipClearsReportsButKeepsCounters(t *testing.T) {
	var table statusTable
	billing := definition("billing", 1)
	table.setCreated(billing)
	table.addRedelivered("billing", 2)
	table.addRedelivered("billing", 3)
	table.setProblem("billing", "timeout")
	table.setWaitsFor("billing", "ORDERS@eu-west")
	table.setStuck("billing", "", "too large")
	check := func(want api.GroupPart) {
		t.Helper()
		var got api.GroupPart
		table.annotate("billing", &got)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	check(api.GroupPart{Again: 5, Problem: "timeout", WaitsFor: "ORDERS@eu-west", Stuck: "too large"})
	table.clearReports()
	check(api.GroupPart{Again: 5})
	if !table.isCreated(billing) {
		t.Error("the consumer was forgotten")
	}
}

func TestOnlyBlockedGroupsAreListedAsStuck(t *testing.T) {
	var table statusTable
	table.setStuck("shipping", "shipping is stuck", "")
	table.setStuck("billing", "billing is stuck", "")
	if table.setStuck("audit", "", "too large") {
		t.Error("a new group was stuck before")
	}
	if got := table.stuckGroups(); !slices.Equal(got, []string{"billing is stuck", "shipping is stuck"}) {
		t.Errorf("stuck groups: %q", got)
	}
	if got := table.refusedLetters(); !slices.Equal(got, []string{"too large"}) {
		t.Errorf("refused dead letters: %q", got)
	}
	if !table.setStuck("audit", "", "") {
		t.Error("the recovery of a group was not reported")
	}
}

func TestRecreatedGroupHasNoConsumerYet(t *testing.T) {
	var table statusTable
	table.setCreated(&group.Definition{Name: "billing", Life: 1})
	if table.isCreated(&group.Definition{Name: "billing", Life: 2}) {
		t.Error("the consumer of the previous incarnation counts")
	}
}

// A worker may still be reconciling a group when it expires.
func TestExpiredGroupLeavesNoStatus(t *testing.T) {
	var table statusTable
	table.addRedelivered("billing", 1)
	table.setOldest(groupPart{"billing", "ORDERS@us-east"}, oldestMessage{after: 7})
	table.forgetGroup("billing")
	table.setProblem("billing", "")
	if len(table.groups) > 0 || len(table.oldest) > 0 {
		t.Errorf("left %v and %v", table.groups, table.oldest)
	}
}
