package assess

import (
	"strings"
	"testing"

	"geomq/internal/admin/api"
)

// Each problem is reported once, however many nodes of a region see it.
func TestOverlappingLeafStreamsAreReported(t *testing.T) {
	s := api.Status{Leafs: []api.Leaf{
		{Region: "us-east", Node: "us-east-1", Name: "old-1", ID: "A", Domain: "old", Streams: []string{"SALES"}},
		{Region: "us-east", Node: "us-east-2", Name: "old-2", ID: "B", Domain: "old", Streams: []string{"SALES"}},
		{Region: "us-east", Node: "us-east-2", Name: "bare", ID: "C", Unknown: true},
		{Region: "eu-west", Node: "eu-west-1", Name: "old-2", ID: "B", Domain: "old"},
		{Region: "eu-west", Node: "eu-west-1", Name: "old-1", ID: "D"}, // a different server with the same name
	}}
	want := []string{"domain old, at leaf nodes of us-east, overlap", "bare, a leaf node of us-east, subscribes", "old-2 is a leaf node of us-east and of eu-west"}
	all := leafProblems(&s)
	if len(all) != len(want) {
		t.Fatalf("got %+v", all)
	}
	for i, problem := range all {
		if !strings.Contains(problem.Text, want[i]) || problem.Grave {
			t.Errorf("%+v, want %s", problem, want[i])
		}
	}
}

// During a migration the log is closed, and the stream keeps its subjects until the cut-over.
func TestMigratingStreamIsNotReportedAsOverlap(t *testing.T) {
	s := api.Status{
		Logs: []api.Log{{Region: "us-east", State: api.LogMigrating, Taking: &api.Migration{From: "stream SALES of nats://old:4222"}}},
		Leafs: []api.Leaf{
			{Region: "us-east", Name: "old", ID: "A", Domain: "old", Streams: []string{"SALE", "SALES"}},
			{Region: "eu-west", Name: "other", ID: "B", Domain: "other", Streams: []string{"SALES"}},
		},
	}
	all := leafProblems(&s)
	if len(all) != 2 || !strings.Contains(all[0].Text, "logs: SALE;") || !strings.Contains(all[1].Text, "logs: SALES;") {
		t.Errorf("got %+v", all)
	}
}
