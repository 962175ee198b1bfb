package assess

import (
	"strings"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

// left adds region's retired copy of ORDERS@origin.
func left(origin, region geo.Region, last geo.Offset) func(*api.Status) {
	return func(s *api.Status) {
		s.Retired = append(s.Retired, api.Log{
			Log: "ORDERS", Queue: "0", Origin: origin, Region: region, Stream: "ORDERS@" + string(origin), First: 1, Last: last, Entries: uint64(last),
			Epochs: geo.FirstEpochs(), State: api.LogRetired, Problem: "its configuration names no log ORDERS",
		})
	}
}

func TestAssessmentIncludesRetiredLogs(t *testing.T) {
	silent := func(s *api.Status) { s.Regions[1].State = api.RegionUnreachable }
	for name, c := range map[string]struct {
		status api.Status
		region geo.Region
		safe   api.Safety
		lost   uint64
	}{
		"kept only at its origin":                   {apitest.ThreeRegionStatus(left("us-east", "us-east", 7)), "us-east", api.Unsafe, 7},
		"behind elsewhere":                          {apitest.ThreeRegionStatus(left("us-east", "us-east", 7), left("us-east", "eu-west", 5)), "us-east", api.Unsafe, 2},
		"elsewhere, too":                            {apitest.ThreeRegionStatus(left("us-east", "us-east", 7), left("us-east", "eu-west", 7)), "us-east", api.Safe, 0},
		"empty":                                     {apitest.ThreeRegionStatus(left("us-east", "us-east", 0)), "us-east", api.Safe, 0},
		"kept only by a region that copied it":      {apitest.ThreeRegionStatus(left("us-east", "eu-west", 7)), "eu-west", api.Unsafe, 7},
		"which does not endanger the origin":        {apitest.ThreeRegionStatus(left("us-east", "eu-west", 7)), "us-east", api.Safe, 0},
		"kept by two that copied it":                {apitest.ThreeRegionStatus(left("us-east", "eu-west", 7), left("us-east", "ap-south", 7)), "eu-west", api.Safe, 0},
		"perhaps in a region that does not answer":  {apitest.ThreeRegionStatus(silent, left("us-east", "us-east", 7)), "us-east", api.Uncertain, 7},
		"an old copy of a log that is written":      {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), left("us-east", "ap-south", 9)), "us-east", api.Uncertain, 9},
		"a view, which can be made again, is alone": {apitest.ThreeRegionStatus(left("all", "us-east", 9)), "us-east", api.Safe, 0},
	} {
		for _, v := range Assess(c.status).Regions {
			if v.Region == c.region && (v.Safe != c.safe || v.Entries != c.lost) {
				t.Errorf("%s: %s", name, v.Text)
			}
		}
	}
}

func TestUnconfiguredLogsAreReported(t *testing.T) {
	all := Assess(apitest.ThreeRegionStatus(apitest.Held("us-east", 7), left("us-east", "ap-south", 7), left("ap-south", "ap-south", 2), left("ap-south", "us-east", 2), left("us-east", "eu-west", 0), left("gone", "eu-west", 5))).Troubles
	if len(all) != 1 || all[0].Grave || !strings.Contains(all[0].Text, "9 entries") || !strings.HasSuffix(all[0].Text, "geomq log remove ORDERS --region ap-south") {
		t.Errorf("%+v", all)
	}
}

// Entries from a removed origin are part of a log that the region holds, so no removal is suggested.
func TestEntriesOfRemovedOriginAreKept(t *testing.T) {
	all := Assess(apitest.ThreeRegionStatus(apitest.Held("us-east", 3), apitest.Held("eu-west", 3), left("ap-south", "us-east", 7), left("ap-south", "eu-west", 7), left("ap-south", "ap-south", 7))).Troubles
	if len(all) != 1 || !strings.HasPrefix(all[0].Text, "ap-south still stores 7 entries of ORDERS@ap-south, ") {
		t.Errorf("%+v", all)
	}
}

// Replication is suggested before removal.
func TestUnreplicatedEntriesOfRemovedOriginAreReported(t *testing.T) {
	all := Assess(apitest.ThreeRegionStatus(apitest.Held("us-east", 3), left("ap-south", "us-east", 5), left("ap-south", "ap-south", 7))).Troubles
	if len(all) != 1 || !strings.Contains(all[0].Text, "2 entries are in no other region") || !strings.HasSuffix(all[0].Text, "geomq log retire ORDERS --region ap-south") {
		t.Errorf("%+v", all)
	}
}

func TestLogIsNotRetiredIfAnyNodeConfiguresIt(t *testing.T) {
	s := apitest.ThreeRegionStatus(apitest.Held("us-east", 7), left("us-east", "us-east", 7), left("us-east", "ap-south", 7), left("us-east", "ap-south", 5))
	dedupeRetired(&s)
	if len(s.Retired) != 1 || s.Retired[0].Region != "ap-south" || s.Retired[0].Last != 7 {
		t.Errorf("%+v", s.Retired)
	}
}
