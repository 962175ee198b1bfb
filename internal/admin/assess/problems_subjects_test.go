package assess

import (
	"strings"
	"testing"

	"geomq/internal/admin/api"
)

// The subjects of a log's origins and queues add up within a region, but not across regions or logs.
func TestManySubjectsAreReportedAsNotCritical(t *testing.T) {
	s := api.Status{Logs: []api.Log{
		{Log: "ORDERS", Origin: "us-east", Region: "us-east", State: api.LogOpen, Subjects: 600_000},
		{Log: "ORDERS", Origin: "eu-west", Region: "us-east", State: api.LogOpen, Subjects: 600_000},
		{Log: "ORDERS", Origin: "us-east", Region: "eu-west", State: api.LogOpen, Subjects: 600_000},
		{Log: "AUDIT", Origin: "eu-west", Region: "eu-west", State: api.LogOpen, Subjects: manySubjects - 1},
	}}
	found := findProblems(s)
	if len(found) != 1 || found[0].Grave || found[0].Kind != api.ProblemSubjects || found[0].Region != "us-east" || found[0].Log != "ORDERS" {
		t.Fatalf("%+v", found)
	}
	for _, want := range []string{"ORDERS has 1.2 million distinct subjects in us-east", api.FormatSize(120e6) + " of memory", "to a header"} {
		if !strings.Contains(found[0].Text, want) {
			t.Errorf("%q lacks %q", found[0].Text, want)
		}
	}
}
