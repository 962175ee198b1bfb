package admin

import (
	"strings"
	"testing"
)

// They are lost with their region even if all logs are replicated.
func TestAssessmentListsClientStreams(t *testing.T) {
	own := []ClientStreams{{Region: "eu-west", Streams: []string{"KV_conf", "MINE", "OBJ_files", "OTHER"}}}
	second := Status{Region: "eu-west", Node: "n2", Own: own}
	s := merge(threeRegionStatus(), []Node{{Region: "eu-west", Name: "n1"}, {Region: "eu-west", Name: "n2"}}, []peerStatus{
		{node: Node{Region: "eu-west", Name: "n1"}, status: Status{Region: "eu-west", Node: "n1", Own: own}},
		{node: Node{Region: "eu-west", Name: "n2"}, status: second},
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
