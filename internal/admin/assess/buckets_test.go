package assess

import (
	"strings"
	"testing"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

func TestStatusReportsBucketsWhoseHomeIsDown(t *testing.T) {
	s := api.Status{Scope: api.ScopeAll, Regions: []api.Region{{Name: "us-east", State: api.RegionUp}, {Name: "eu-west", State: api.RegionUp}}}
	mergeBuckets(&s, []api.Bucket{{Name: "conf", Home: "us-east", Copies: []api.BucketCopy{{Region: "eu-west", State: api.BucketWaiting}}}})
	mergeBuckets(&s, []api.Bucket{{Name: "conf", Home: "us-east", Copies: []api.BucketCopy{{Region: "us-east", State: api.BucketOpen}, {Region: "eu-west", State: api.BucketOpen}}}})
	if len(s.Buckets) != 1 || len(s.Buckets[0].Copies) != 2 || s.Buckets[0].Copies[0].State != api.BucketOpen {
		t.Errorf("merged buckets: %+v", s.Buckets)
	}
	if got := bucketHomeText(&s, "us-east"); !strings.Contains(got, "conf") || bucketHomeText(&s, "eu-west") != "" {
		t.Errorf("the assessment of us-east adds %q", got)
	}
	if got := bucketProblems(&s); len(got) > 0 {
		t.Errorf("unexpected problems: %+v", got)
	}
	s.Regions[0].State = api.RegionUnreachable
	if got := bucketProblems(&s); len(got) != 1 || !got[0].Grave || got[0].Region != "us-east" {
		t.Errorf("with the home region down: %+v", got)
	}
}

// A region on the minority side of a partition only suspects the others. Their buckets may still accept puts, which a move
// would discard.
func TestAdviceForBucketsDependsOnEachHome(t *testing.T) {
	s := api.Status{
		Scope: api.ScopeAll,
		Regions: []api.Region{
			{Name: "eu-west", State: api.RegionUnreachable, Standing: states.Decision{State: states.Suspect}},
			{Name: "ap-south", State: api.RegionUnreachable, Standing: states.Decision{State: states.Down}},
		},
		Buckets: []api.Bucket{{Name: "conf", Home: "eu-west"}, {Name: "flags", Home: "ap-south"}},
	}
	got := bucketProblems(&s)
	if len(got) != 2 {
		t.Fatalf("got %+v, want a problem for each home", got)
	}
	if down := got[0]; down.Region != "ap-south" || !strings.Contains(down.Text, "is down (flags): restart ap-south") {
		t.Errorf("for a home that is down: %+v", down)
	}
	if suspect := got[1]; suspect.Region != "eu-west" || strings.Contains(suspect.Text, "is down") || !strings.Contains(suspect.Text, "--admin") {
		t.Errorf("for a suspect home: %+v", suspect)
	}
}

// The bucket would keep showing entries that were removed by offset.
func TestBucketLogCannotBePurged(t *testing.T) {
	stream := geo.CommitLog{Log: geo.Bucket("conf").Log(1), Queue: geo.SoleQueue, Origin: "us-east"}.Stream()
	for _, op := range []api.Operation{api.PurgeRequest{Log: stream, Before: 3}, api.DeleteRequest{Log: stream, Offsets: geo.Ranges{{First: 1, Last: 1}}}} {
		if _, err := op.In(); err == nil || !strings.Contains(err.Error(), "nats kv purge conf") {
			t.Errorf("%s: %v", op.Verb(), err)
		}
	}
}

func TestBucketProblemOfAnyBrokerIsReported(t *testing.T) {
	for leader := range 3 {
		var s api.Status
		for broker := range 3 {
			c := api.BucketCopy{Region: "us-east", State: api.BucketOpen}
			if broker == leader {
				c.Problem = "stale"
			}
			mergeBuckets(&s, []api.Bucket{{Name: "conf", Home: "us-east", Copies: []api.BucketCopy{c}}})
		}
		if got := bucketProblems(&s); len(got) != 1 {
			t.Errorf("broker %d reports a problem, and the status has %+v", leader, got)
		}
	}
}
