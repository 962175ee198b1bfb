package master

import (
	"strings"
	"testing"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/assess"
	"geomq/internal/node/service"
)

// Newer entries are lost if the master fails.
func TestHaltedSlaveCopyIsCritical(t *testing.T) {
	p := &Member{shared: &shared{Deps: Deps{Shared: &service.Shared{Config: &configs.Config{Region: "us-east", Node: "us-east-2"}}}}}
	orders, err := geo.ParseCommitLog("ORDERS@us-east")
	if err != nil {
		t.Fatal(err)
	}
	found := p.haltedProblem(orders, "offset 7 differs")
	assessment := assess.Assess(api.Status{Region: "us-east", Findings: []api.Problem{found}})
	if !strings.HasPrefix(found.Text, "the copy of ORDERS@us-east on its slave us-east-2 has halted: offset 7 differs;") || !assessment.Critical() {
		t.Errorf("the problem is %+v", found)
	}
}
