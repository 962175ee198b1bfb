package assess

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

func TestMergePrefersBestInformedNode(t *testing.T) {
	now := time.Now()
	idle := func(s *api.Status) {
		apitest.Pulled("eu-west", 3, 3, nil)(s)
		s.Links[0].State, s.Links[0].Since, s.Links[0].Node = api.LinkWaiting, now, "b"
		apitest.Held("eu-west", 3, in(api.LogHalted), func(l *api.Log) { l.Problem = "disk full" })(s)
	}
	runs := func(s *api.Status) {
		apitest.Pulled("eu-west", 9, 9, new(0.0))(s)
		s.Links[0].Since, s.Links[0].Node = now.Add(-time.Hour), "a"
		apitest.Held("eu-west", 9)(s)
	}
	for _, responses := range [][]Response{
		{reported("eu-west", "a", runs), reported("eu-west", "b", idle)},
		{reported("eu-west", "b", idle), reported("eu-west", "a", runs)},
	} {
		out := Merge(apitest.ThreeRegionStatus(), []api.Node{apitest.Peer("eu-west", "a"), apitest.Peer("eu-west", "b")}, responses)
		if len(out.Links) != 1 || out.Links[0].Node != "a" || len(out.Logs) != 1 {
			t.Fatalf("%+v", out)
		}
		if l := out.Logs[0]; l.Last != 9 || l.State != api.LogHalted || l.Problem != "disk full" {
			t.Errorf("the fault that only one node reported was lost: %+v", l)
		}
	}
}

func TestMergeIgnoresReportsAboutOtherRegions(t *testing.T) {
	lies := func(s *api.Status) { apitest.Held("us-east", 999)(s); apitest.Pulled("us-east", 9, 9, nil)(s) }
	out := Merge(apitest.ThreeRegionStatus(), []api.Node{apitest.Peer("eu-west", "a")}, []Response{reported("eu-west", "a", lies)})
	if len(out.Logs) != 0 || len(out.Links) != 0 {
		t.Errorf("%+v", out)
	}
}

func TestUnreachableNodesAndRegionsAreReported(t *testing.T) {
	peers := []api.Node{apitest.Peer("eu-west", "a"), apitest.Peer("eu-west", "b"), apitest.Peer("sa-west", "c")}
	responses := []Response{
		reported("eu-west", "a", func(*api.Status) {}), {Node: peers[1], Err: api.ErrNoAnswer, Reason: api.ErrNoAnswer.Error()}, {Node: peers[2], Err: api.ErrForeign},
	}
	out := Merge(apitest.ThreeRegionStatus(), peers, responses)
	var states []string
	for _, r := range out.Regions {
		states = append(states, fmt.Sprintf("%s %s %d", r.Name, r.State, len(r.Nodes)))
	}
	want := "us-east up 0, eu-west up 2, ap-south unknown 0, sa-west unreachable 1"
	if got := strings.Join(states, ", "); got != want {
		t.Errorf("%s, want %s", got, want)
	}
	text := strings.Join(out.Problems, "\n")
	for _, part := range []string{"eu-west/b does not respond", "ap-south: no node has been seen", "sa-west: none of its 1 nodes responds"} {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in %s", part, text)
		}
	}
}

// Replication continues and only the admin API is slow.
func TestSlowRegionIsNotDead(t *testing.T) {
	for want, last := range map[api.RegionState]time.Time{api.RegionSlow: apitest.StatusTime.Add(-time.Second), api.RegionUnreachable: apitest.StatusTime.Add(-10 * time.Second)} {
		beat := func(l *api.Link) { l.From, l.To, l.LastHeartbeat = "eu-west", "us-east", last }
		own := apitest.ThreeRegionStatus(apitest.Pulled("us-east", 9, 9, new(0.0), beat))
		out := Merge(own, []api.Node{apitest.Peer("eu-west", "a")}, []Response{{Node: apitest.Peer("eu-west", "a"), Err: api.ErrNoAnswer, Reason: api.ErrNoAnswer.Error()}})
		out.Verdict = Assess(out)
		if got := out.Regions[1]; got.Name != "eu-west" || got.State != want || out.Verdict.Regions[1].Safe == api.Safe {
			t.Errorf("%+v, want it %s: %s", got, want, out.Verdict.Regions[1].Text)
		}
	}
}

// The message distinguishes a clean shutdown, a failure and a region that never joined.
func TestAbsentRegionReportsCause(t *testing.T) {
	joined := states.Decision{State: states.Up, Since: time.Unix(1, 0)}
	for part, r := range map[string]api.Region{
		"was shut down cleanly at 2026-07-01T12:00:00Z": {Standing: joined, Stopped: time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)},
		"no node is reachable":                          {Standing: joined},
		"no node has been seen yet":                     {},
	} {
		r.Name, r.Configured, r.State = "ap-south", true, api.RegionUnknown
		if text := strings.Join(silentNodes(r, nil), "\n"); !strings.Contains(text, part) {
			t.Errorf("%q is missing in %q", part, text)
		}
	}
}

func reported(region, name string, change func(*api.Status)) Response {
	a := Response{Node: apitest.Peer(region, name)}
	a.Status.Region, a.Status.Node = a.Node.Region, name
	change(&a.Status)
	return a
}
