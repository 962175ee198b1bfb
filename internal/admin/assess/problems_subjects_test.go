package assess

import (
	"strings"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
)

func TestOnlyBucketsWithManyKeysAreReported(t *testing.T) {
	large := geo.Bucket("large").Log(1)
	s := api.Status{Logs: []api.Log{
		{Log: "ORDERS", Origin: "us-east", Region: "us-east", State: api.LogOpen, Subjects: 10 * manyKeys},
		{Log: large, Origin: "us-east", Region: "us-east", State: api.LogOpen, Subjects: 1_200_000},
		{Log: geo.Bucket("small").Log(1), Origin: "us-east", Region: "us-east", State: api.LogOpen, Subjects: manyKeys - 1},
	}}
	found := findProblems(s)
	if len(found) != 1 || found[0].Grave || found[0].Kind != api.ProblemSubjects || found[0].Region != "us-east" || found[0].Log != string(large) {
		t.Fatalf("%+v", found)
	}
	for _, want := range []string{"bucket large has 1.2 million keys in us-east", api.FormatSize(120e6) + " of memory"} {
		if !strings.Contains(found[0].Text, want) {
			t.Errorf("%q lacks %q", found[0].Text, want)
		}
	}
}
