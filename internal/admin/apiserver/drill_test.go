package apiserver

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"geomq/internal/admin/api"
)

// n1 drains its region, and loses the leadership of the control log to n3. n2 is stopped.
func TestDrillFailsBackAfterLeaderChange(t *testing.T) {
	t.Parallel()
	former, leader := &operator{node: orders("us-east", 5)}, &operator{node: orders("us-east", 5)}
	former.do = func(_ context.Context, op api.Operation, _ api.Report) (api.Outcome, error) {
		if _, ok := op.(api.FailbackRequest); ok {
			return api.Outcome{}, fmt.Errorf("%w: this node does not lead the control log", api.ErrElsewhere)
		}
		return api.Outcome{}, nil
	}
	servers := map[string]*Server{"n1": serve(t, former), "n3": serve(t, leader)}
	for self, b := range map[string]*operator{"n1": former, "n3": leader} {
		b.peers = []api.Node{
			{Region: "us-east", Name: "n1", Admin: servers["n1"].URL(), Self: self == "n1", Answering: true},
			{Region: "us-east", Name: "n2", Admin: "http://127.0.0.1:1", Answering: true},
			{Region: "us-east", Name: "n3", Admin: servers["n3"].URL(), Self: self == "n3", Answering: true},
		}
	}

	if _, err := dial(t, servers["n1"].URL()).Do(t.Context(), api.DrillRequest{Region: "us-east"}, nil); err != nil {
		t.Fatal(err)
	}
	want := []api.Operation{api.FailbackRequest{Region: "us-east", Reason: "drill"}}
	if got := leader.received(); !slices.Equal(got, want) {
		t.Errorf("the new leader received %+v, want %+v", got, want)
	}
}
