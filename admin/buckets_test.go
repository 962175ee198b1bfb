package admin

import (
	"strings"
	"testing"

	"geomq/geo"
)

func TestStatusReportsBucketsWhoseHomeIsDown(t *testing.T) {
	s := Status{Scope: ScopeAll, Regions: []Region{{Name: "us-east", State: RegionUp}, {Name: "eu-west", State: RegionUp}}}
	s.mergeBuckets([]Bucket{{Name: "conf", Home: "us-east", Copies: []BucketCopy{{Region: "eu-west", State: BucketWaiting}}}})
	s.mergeBuckets([]Bucket{{Name: "conf", Home: "us-east", Copies: []BucketCopy{{Region: "us-east", State: BucketOpen}, {Region: "eu-west", State: BucketOpen}}}})
	if len(s.Buckets) != 1 || len(s.Buckets[0].Copies) != 2 || s.Buckets[0].Copies[0].State != BucketOpen {
		t.Errorf("merged buckets: %+v", s.Buckets)
	}
	if got := s.bucketHomeText("us-east"); !strings.Contains(got, "conf") || s.bucketHomeText("eu-west") != "" {
		t.Errorf("the assessment of us-east adds %q", got)
	}
	if got := s.bucketProblems(); len(got) > 0 {
		t.Errorf("unexpected problems: %+v", got)
	}
	s.Regions[0].State = RegionUnreachable
	if got := s.bucketProblems(); len(got) != 1 || !got[0].Grave || got[0].Region != "us-east" {
		t.Errorf("with the home region down: %+v", got)
	}
}

// The bucket would keep showing entries that were removed by offset.
func TestBucketLogCannotBePurged(t *testing.T) {
	stream := geo.CommitLog{Log: geo.Bucket("conf").Log(1), Queue: geo.SoleQueue, Origin: "us-east"}.Stream()
	for _, op := range []Operation{PurgeRequest{Log: stream, Before: 3}, DeleteRequest{Log: stream, Offsets: geo.Ranges{{First: 1, Last: 1}}}} {
		if _, err := op.In(); err == nil || !strings.Contains(err.Error(), "nats kv purge conf") {
			t.Errorf("%s: %v", op.Verb(), err)
		}
	}
}

func TestBucketProblemOfAnyBrokerIsReported(t *testing.T) {
	for leader := range 3 {
		var s Status
		for broker := range 3 {
			c := BucketCopy{Region: "us-east", State: BucketOpen}
			if broker == leader {
				c.Problem = "stale"
			}
			s.mergeBuckets([]Bucket{{Name: "conf", Home: "us-east", Copies: []BucketCopy{c}}})
		}
		if got := s.bucketProblems(); len(got) != 1 {
			t.Errorf("broker %d reports a problem, and the status has %+v", leader, got)
		}
	}
}
