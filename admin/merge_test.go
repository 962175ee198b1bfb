package admin

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"geomq/geo/states"
)

func reported(region, name string, change func(*Status)) peerStatus {
	a := peerStatus{node: peer(region, name)}
	a.status.Region, a.status.Node = a.node.Region, name
	change(&a.status)
	return a
}

func TestMergePrefersBestInformedNode(t *testing.T) {
	now := time.Now()
	idle := func(s *Status) {
		pulled("eu-west", 3, 3, nil)(s)
		s.Links[0].State, s.Links[0].Since, s.Links[0].Node = LinkWaiting, now, "b"
		held("eu-west", 3, in(LogHalted), func(l *Log) { l.Problem = "disk full" })(s)
	}
	runs := func(s *Status) {
		pulled("eu-west", 9, 9, ptr(0.0))(s)
		s.Links[0].Since, s.Links[0].Node = now.Add(-time.Hour), "a"
		held("eu-west", 9)(s)
	}
	for _, responses := range [][]peerStatus{
		{reported("eu-west", "a", runs), reported("eu-west", "b", idle)},
		{reported("eu-west", "b", idle), reported("eu-west", "a", runs)},
	} {
		out := merge(threeRegionStatus(), []Node{peer("eu-west", "a"), peer("eu-west", "b")}, responses)
		if len(out.Links) != 1 || out.Links[0].Node != "a" || len(out.Logs) != 1 {
			t.Fatalf("%+v", out)
		}
		if l := out.Logs[0]; l.Last != 9 || l.State != LogHalted || l.Problem != "disk full" {
			t.Errorf("the fault that only one node reported was lost: %+v", l)
		}
	}
}

func TestMergeIgnoresReportsAboutOtherRegions(t *testing.T) {
	lies := func(s *Status) { held("us-east", 999)(s); pulled("us-east", 9, 9, nil)(s) }
	out := merge(threeRegionStatus(), []Node{peer("eu-west", "a")}, []peerStatus{reported("eu-west", "a", lies)})
	if len(out.Logs) != 0 || len(out.Links) != 0 {
		t.Errorf("%+v", out)
	}
}

func TestUnreachableNodesAndRegionsAreReported(t *testing.T) {
	peers := []Node{peer("eu-west", "a"), peer("eu-west", "b"), peer("sa-west", "c")}
	responses := []peerStatus{
		reported("eu-west", "a", func(*Status) {}), {node: peers[1], err: ErrNoAnswer}, {node: peers[2], err: ErrForeign},
	}
	out := merge(threeRegionStatus(), peers, responses)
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
	for want, last := range map[RegionState]time.Time{RegionSlow: statusTime.Add(-time.Second), RegionUnreachable: statusTime.Add(-10 * time.Second)} {
		beat := func(l *Link) { l.From, l.To, l.LastHeartbeat = "eu-west", "us-east", last }
		own := threeRegionStatus(pulled("us-east", 9, 9, ptr(0.0), beat))
		out := merge(own, []Node{peer("eu-west", "a")}, []peerStatus{{node: peer("eu-west", "a"), err: ErrNoAnswer}})
		out.Verdict = Assess(out)
		if got := out.Regions[1]; got.Name != "eu-west" || got.State != want || out.Verdict.Regions[1].Safe == Safe {
			t.Errorf("%+v, want it %s: %s", got, want, out.Verdict.Regions[1].Text)
		}
	}
}

// The message distinguishes a clean shutdown, a failure and a region that never joined.
func TestAbsentRegionReportsCause(t *testing.T) {
	joined := states.Decision{State: states.Up, Since: time.Unix(1, 0)}
	for part, r := range map[string]Region{
		"was shut down cleanly at 2026-07-01T12:00:00Z": {Standing: joined, Stopped: time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)},
		"no node is reachable":                          {Standing: joined},
		"no node has been seen yet":                     {},
	} {
		r.Name, r.Configured, r.State = "ap-south", true, RegionUnknown
		if text := strings.Join(r.problems(nil), "\n"); !strings.Contains(text, part) {
			t.Errorf("%q is missing in %q", part, text)
		}
	}
}

// The log had one queue and then two. Nodes may differ in what they know, and older versions do not report the streams
// of links.
func TestQueuesAreDistinguishedByStream(t *testing.T) {
	first := func(l *Log) { l.Stream = "ORDERS-0@us-east" }
	replicas := func(s *Status) {
		pulled("eu-west", 9, 9, ptr(0.0))(s)
		held("eu-west", 9)(s)
		held("eu-west", 5, first)(s)
	}
	own := threeRegionStatus(held("us-east", 9, func(l *Log) { l.Queue = SoleQueue }), held("us-east", 8, first))
	out := merge(own, []Node{peer("eu-west", "a")}, []peerStatus{reported("eu-west", "a", replicas)})
	if len(out.Logs) != 4 || len(out.Links) != 1 || out.Links[0].Stream != "ORDERS@us-east" {
		t.Fatalf("%+v", out)
	}
	if v := Assess(out).Regions[0]; v.Entries != 3 || len(v.Logs) != 1 {
		t.Errorf("%+v", v)
	}
	rows := testutil.CollectAndCount(collector{&node{status: own}, ""}, "geomq_log_entries")
	if rows != 2 {
		t.Errorf("%d queues are in the metrics", rows)
	}
}
