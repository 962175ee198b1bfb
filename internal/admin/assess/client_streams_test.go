package assess

import (
	"strings"
	"testing"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

// They are lost with their region even if all logs are replicated.
func TestAssessmentListsClientStreams(t *testing.T) {
	own := []api.ClientStreams{{Region: "eu-west", Streams: []string{"KV_conf", "MINE", "OBJ_files", "OTHER"}}}
	second := api.Status{Region: "eu-west", Node: "n2", Own: own}
	s := Merge(apitest.ThreeRegionStatus(), []api.Node{{Region: "eu-west", Name: "n1"}, {Region: "eu-west", Name: "n2"}}, []Response{
		{Node: api.Node{Region: "eu-west", Name: "n1"}, Status: api.Status{Region: "eu-west", Node: "n1", Own: own}},
		{Node: api.Node{Region: "eu-west", Name: "n2"}, Status: second},
	})
	if len(s.Own) != 1 {
		t.Fatalf("two nodes of a region reported %+v", s.Own)
	}
	for _, r := range Assess(s).Regions {
		if reported := strings.HasSuffix(r.Text, "; these client-created streams are not replicated: KV_conf, MINE, OBJ_files and 1 more"); reported != (r.Region == "eu-west") {
			t.Errorf("%s", r.Text)
		}
	}
}
