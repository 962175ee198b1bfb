package admin

import (
	"strings"
	"testing"
)

// The subjects of a log's origins and queues add up within a region, but not across regions or logs.
func TestManySubjectsAreReportedAsNotCritical(t *testing.T) {
	s := Status{Logs: []Log{
		{Log: "ORDERS", Origin: "us-east", Region: "us-east", State: LogOpen, Subjects: 600_000},
		{Log: "ORDERS", Origin: "eu-west", Region: "us-east", State: LogOpen, Subjects: 600_000},
		{Log: "ORDERS", Origin: "us-east", Region: "eu-west", State: LogOpen, Subjects: 600_000},
		{Log: "AUDIT", Origin: "eu-west", Region: "eu-west", State: LogOpen, Subjects: manySubjects - 1},
	}}
	found := findProblems(s)
	if len(found) != 1 || found[0].Grave || found[0].Kind != ProblemSubjects || found[0].Region != "us-east" || found[0].Log != "ORDERS" {
		t.Fatalf("%+v", found)
	}
	for _, want := range []string{"ORDERS has 1.2 million distinct subjects in us-east", size(120e6) + " of memory", "to a header"} {
		if !strings.Contains(found[0].Text, want) {
			t.Errorf("%q lacks %q", found[0].Text, want)
		}
	}
}
