package master

import (
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/node/service"
	"geomq/mirror"
)

// Newer entries are lost if the master fails.
func TestHaltedSlaveCopyIsCritical(t *testing.T) {
	p := &Member{shared: &shared{Deps: Deps{Shared: &service.Shared{Config: &configs.Config{Region: "us-east", Node: "us-east-2"}}}}}
	orders, err := geo.ParseCommitLog("ORDERS@us-east")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, mending string
		state         mirror.State
		text          string
		grave         bool
	}{
		{"is healthy", "", mirror.StateStreaming, "", false},
		{"is being rebuilt", "offset 7 is missing", mirror.StateWaiting, "offset 7 is missing", false},
		{"has halted", "", mirror.StateHalted, "the copy of ORDERS@us-east on its slave us-east-2 has halted: offset 7 differs;", true},
		{"has halted, and cannot be repaired", "offset 7 is missing", mirror.StateHalted, "offset 7 is missing", true},
	} {
		found := p.copyProblem(orders, mirror.LinkStatus{State: c.state, Reason: "offset 7 differs"}, c.mending)
		assessment := assess.Assess(api.Status{Region: "us-east", Findings: []api.Problem{found}})
		if !strings.HasPrefix(found.Text, c.text) || c.text == "" && found.Text != "" || assessment.Critical() != c.grave {
			t.Errorf("a copy that %s: %+v", c.name, found)
		}
	}
}
