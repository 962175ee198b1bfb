package master

import (
	"strings"
	"testing"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/mirror"
)

// TestASlaveWhoseCopyHasStoppedNeedsSomebody: a master that dies takes with it what came since.
func TestASlaveWhoseCopyHasStoppedNeedsSomebody(t *testing.T) {
	p := &Part{shared: &shared{Deps: Deps{Config: &configs.Config{Region: "us-east", Node: "us-east-2"}}}}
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
		{"is well", "", mirror.StateStreaming, "", false},
		{"is made anew", "it lacks offset 7", mirror.StateWaiting, "it lacks offset 7", false},
		{"has stopped", "", mirror.StateHalted, "the copy of ORDERS@us-east on its slave us-east-2 has stopped: offset 7 differs;", true},
		{"has stopped, and nobody has what it lacks", "it lacks offset 7", mirror.StateHalted, "it lacks offset 7", true},
	} {
		found := p.copyTrouble(orders, mirror.LinkStatus{State: c.state, Reason: "offset 7 differs"}, c.mending)
		verdict := admin.Judge(admin.Status{Region: "us-east", Findings: []admin.Trouble{found}})
		if !strings.HasPrefix(found.Text, c.text) || c.text == "" && found.Text != "" || verdict.Grave() != c.grave {
			t.Errorf("a copy that %s: %+v", c.name, found)
		}
	}
}
