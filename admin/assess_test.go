package admin

import (
	"testing"
	"time"

	"geomq/geo"
)

func ptr[T any](v T) *T { return &v }

// statusTime is the time of the Status that threeRegionStatus returns.
var statusTime = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// threeRegionStatus returns the Status of three reachable, empty regions.
func threeRegionStatus(change ...func(*Status)) Status {
	s := Status{At: statusTime, Region: "us-east", Node: "n1", Scope: ScopeAll}
	for _, name := range []geo.Region{"us-east", "eu-west", "ap-south"} {
		s.Regions = append(s.Regions, Region{Name: name, Configured: true, State: RegionUp})
	}
	for _, c := range change {
		c(&s)
	}
	return s
}

// held adds region's copy of ORDERS@us-east.
func held(region geo.Region, last geo.Offset, change ...func(*Log)) func(*Status) {
	return func(s *Status) {
		l := Log{Log: "ORDERS", Queue: "0", Origin: "us-east", Region: region, Role: RoleReplica, Stream: "ORDERS@us-east",
			Regions: []geo.Region{"us-east", "eu-west", "ap-south"}, First: 1, Last: last, Entries: uint64(last), State: LogOpen}
		if region == l.Origin {
			l.Role = RoleOrigin
		}
		for _, c := range change {
			c(&l)
		}
		s.Logs = append(s.Logs, l)
	}
}

// pulled adds the link of ORDERS@us-east into region.
func pulled(region geo.Region, applied, head geo.Offset, lag *float64, change ...func(*Link)) func(*Status) {
	return func(s *Status) {
		l := Link{Log: "ORDERS", Queue: "0", Origin: "us-east", From: "us-east", To: region, State: LinkStreaming, Applied: applied, Head: head}
		if lag != nil {
			l.LagEntries, l.LagSeconds = ptr(uint64(head-applied)), lag
		}
		for _, c := range change {
			c(&l)
		}
		s.Links = append(s.Links, l)
	}
}

// from sets a link's source.
func from(holder geo.Region) func(*Link) { return func(l *Link) { l.From = holder } }

// boundedLag makes a link's lag an upper bound, based on a response from the origin.
func boundedLag(l *Link) { l.OriginAsked = statusTime }

func tolerance(seconds float64) func(*Status) {
	return func(s *Status) { s.ToleranceSeconds = seconds }
}

// lastHeartbeat gives a link an origin heartbeat from 12 s ago.
func lastHeartbeat(last geo.Offset, unreported uint64, window float64) func(*Link) {
	return func(l *Link) {
		l.OriginHeard = &OriginHeartbeat{At: statusTime.Add(-12 * time.Second), Last: last, UnheardEntries: unreported, WindowSeconds: &window}
	}
}

// halted adds a link into region that waits for an operator.
func halted(region geo.Region, cause string) func(*Status) {
	return func(s *Status) {
		s.Links = append(s.Links, Link{Log: "ORDERS", Queue: "0", Origin: "us-east", From: "us-east", To: region, State: LinkHalted, Cause: cause})
	}
}

// unreachable makes region unreachable, as seen from ap-south.
func unreachable(region geo.Region) func(*Status) {
	return func(s *Status) {
		s.Region = "ap-south"
		for i := range s.Regions {
			if s.Regions[i].Name == region {
				s.Regions[i].State = RegionUnreachable
			}
		}
	}
}

func control(l *Log)           { l.Log = "GEOMQ" }
func alone(l *Log)             { l.Regions = []geo.Region{"us-east"} }
func local(s *Status)          { s.Scope = ScopeLocal }
func in(l LogState) func(*Log) { return func(x *Log) { x.State = l } }

func TestRegionSafetyAssessment(t *testing.T) {
	for name, c := range map[string]struct {
		status Status
		text   string
		code   int
	}{
		"nothing there": {threeRegionStatus(), "yes, every entry is replicated, as of the last heartbeat", 0},
		"all replicas equal": {threeRegionStatus(held("us-east", 9), held("eu-west", 9), held("ap-south", 9)),
			"yes, every entry is replicated, as of the last heartbeat", 0},
		"one other region has everything": {threeRegionStatus(held("us-east", 9), held("eu-west", 9), held("ap-south", 2)),
			"yes, every entry is replicated, as of the last heartbeat", 0},
		"the most advanced replica counts": {threeRegionStatus(held("us-east", 1412), held("eu-west", 1000), held("ap-south", 500),
			pulled("eu-west", 1000, 1412, ptr(0.8)), pulled("ap-south", 500, 1412, ptr(4.0))), "no, ≤ 412 entries (0.8 s) are not replicated", 1},
		"entries are in flight": {threeRegionStatus(tolerance(5), held("us-east", 1412), held("eu-west", 1000), held("ap-south", 500),
			pulled("eu-west", 1000, 1412, ptr(0.8), boundedLag), pulled("ap-south", 500, 1412, ptr(9.0), boundedLag)),
			"yes, every entry is replicated, except for at most the last 0.8 s", 0},
		"behind for longer than is tolerated": {threeRegionStatus(tolerance(5), held("us-east", 1412), held("eu-west", 1000),
			pulled("eu-west", 1000, 1412, ptr(5.2), boundedLag)), "no, ≤ 412 entries (5.2 s) are not replicated", 1},
		"a relay brings what the origin was asked for": {threeRegionStatus(tolerance(5), held("us-east", 1412), held("eu-west", 1000),
			pulled("eu-west", 1000, 1000, ptr(0.8), from("ap-south"), boundedLag)), "yes, every entry is replicated, except for at most the last 0.8 s", 0},
		"an older node's lag is no bound": {threeRegionStatus(tolerance(5), held("us-east", 1412), held("eu-west", 1000),
			pulled("eu-west", 1000, 1412, ptr(0.8))), "no, ≤ 412 entries (0.8 s) are not replicated", 1},
		"a replica that contradicts is not tolerated": {threeRegionStatus(tolerance(5), held("us-east", 9), held("eu-west", 12, in(LogConflict)), halted("eu-west", "ahead"),
			func(s *Status) { s.Links[0].LagSeconds, s.Links[0].OriginAsked = ptr(0.1), statusTime }),
			"no, the replicas of ORDERS have diverged and are halted (≤ 9 entries are not replicated): see geomq link ls", 1},
		"one entry, its age unknown": {threeRegionStatus(held("us-east", 3), held("eu-west", 2)), "no, ≤ 1 entry is not replicated", 1},
		"trimmed entries are no loss": {threeRegionStatus(held("us-east", 100, func(l *Log) { l.First = 91 }), held("eu-west", 50)),
			"no, ≤ 10 entries are not replicated", 1},
		"a new epoch leaves offsets out": {threeRegionStatus(held("us-east", 50_011, func(l *Log) {
			l.Epochs = geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 9, First: 50_010}}
		}), held("eu-west", 8)), "no, ≤ 3 entries are not replicated", 1},
		"no replica reports": {threeRegionStatus(held("us-east", 9)), "unknown, no replica of ORDERS reports", 2},
		"it has no such log": {threeRegionStatus(held("eu-west", 0, in(LogHalted)), halted("eu-west", "denied")),
			"yes, every entry is replicated, as of the last heartbeat", 0},
		"a conflict is no replica": {threeRegionStatus(held("us-east", 9), held("eu-west", 9, in(LogConflict))),
			"unknown, no replica of ORDERS reports", 2},
		"a halted replica still holds": {threeRegionStatus(held("us-east", 9), held("eu-west", 5, in(LogHalted))), "no, ≤ 4 entries are not replicated", 1},
		"a replica that contradicts its origin": {threeRegionStatus(held("us-east", 9), held("eu-west", 12, in(LogConflict)), halted("eu-west", "ahead")),
			"no, the replicas of ORDERS have diverged and are halted (≤ 9 entries are not replicated): see geomq link ls", 1},
		"a replica that contradicts and can be read": {threeRegionStatus(held("us-east", 9), held("eu-west", 12, in(LogHalted)), halted("eu-west", "ahead")),
			"no, the replicas of ORDERS have diverged and are halted (≤ 9 entries are not replicated): see geomq link ls", 1},
		"one replica contradicts, one is fine": {threeRegionStatus(held("us-east", 9), held("eu-west", 12, in(LogConflict)), halted("eu-west", "conflict"), held("ap-south", 8)),
			"no, ≤ 1 entry is not replicated", 1},
		"halted by retention is still a replica": {threeRegionStatus(held("us-east", 9), held("eu-west", 5, in(LogHalted)), halted("eu-west", "trimmed")),
			"no, ≤ 4 entries are not replicated", 1},
		"a link into the origin is no replica": {threeRegionStatus(held("us-east", 9), pulled("us-east", 9, 9, ptr(0.0))),
			"unknown, no replica of ORDERS reports", 2},
		"kept only here": {threeRegionStatus(held("us-east", 9, alone)), "no, ORDERS is kept only here (≤ 9 entries)", 1},
		"a control log is behind": {threeRegionStatus(held("us-east", 9), held("eu-west", 9), held("us-east", 50, control), held("eu-west", 40, control)),
			"yes, every entry is replicated, as of the last heartbeat", 0},
		"kept only here and empty": {threeRegionStatus(held("us-east", 0, alone)), "yes, every entry is replicated, as of the last heartbeat", 0},
		"silent, its links still fresh": {threeRegionStatus(unreachable("us-east"), held("eu-west", 5), pulled("eu-west", 5, 8, ptr(1.0))),
			"no, ≤ 3 entries (1.0 s) are not replicated, as of the last heartbeat; none of its nodes responds", 1},
		"silent under load": {threeRegionStatus(unreachable("us-east"), held("eu-west", 5), pulled("eu-west", 5, 8, nil, lastHeartbeat(8, 2000, 1.2))),
			"unknown, it was last seen 12 s ago: about 2003 entries of its last 1.2 s (estimated from its rate) may not be replicated, nor any later writes; none of its nodes responds", 2},
		"silent and level, under load": {threeRegionStatus(unreachable("us-east"), held("eu-west", 8), pulled("eu-west", 8, 8, nil, lastHeartbeat(8, 2000, 1))),
			"unknown, it was last seen 12 s ago: about 2000 entries of its last 1.0 s (estimated from its rate) may not be replicated, nor any later writes; none of its nodes responds", 2},
		"silent and idle": {threeRegionStatus(unreachable("us-east"), held("eu-west", 8), pulled("eu-west", 8, 8, nil, lastHeartbeat(8, 0, 1))),
			"unknown, it was last seen 12 s ago, when every entry was replicated; later writes may not be; none of its nodes responds", 2},
		"its leader has died, and its link was paused before": {threeRegionStatus(held("us-east", 2008, in(LogWaiting)), held("eu-west", 8), pulled("eu-west", 8, 8, nil, lastHeartbeat(8, 0, 1))),
			"unknown, 1 log was last seen 12 s ago: about 2000 entries of its last 1.0 s (estimated from its rate) may not be replicated, nor any later writes", 2},
		"silent since before anybody was started": {threeRegionStatus(unreachable("us-east"), held("eu-west", 5), pulled("eu-west", 5, 5, nil)),
			"unknown, no reachable region knows its last offset, so the number of unreplicated entries is unknown; none of its nodes responds", 2},
		"silent, and a replica is level with its relay": {threeRegionStatus(unreachable("us-east"), held("eu-west", 8), held("ap-south", 8),
			pulled("eu-west", 8, 8, nil), pulled("ap-south", 8, 8, ptr(0.0), from("eu-west"), lastHeartbeat(9, 100, 1))),
			"unknown, it was last seen 12 s ago: about 101 entries of its last 1.0 s (estimated from its rate) may not be replicated, nor any later writes; none of its nodes responds", 2},
		"silent and nothing known": {threeRegionStatus(unreachable("us-east")), "unknown, none of its nodes responds", 2},
		"not asked": {threeRegionStatus(local, func(s *Status) { s.Region = "eu-west" }, held("eu-west", 8), pulled("eu-west", 8, 8, ptr(0.0))),
			"unknown, it was not queried", 2},
	} {
		t.Run(name, func(t *testing.T) {
			v := Assess(c.status)
			if want := "SAFE to lose us-east: " + c.text; v.Regions[0].Text != want {
				t.Errorf("%q, want %q", v.Regions[0].Text, want)
			}
			if v.Code != c.code {
				t.Errorf("code %d, want %d", v.Code, c.code)
			}
		})
	}
}

func TestSingleRegionIsUnsafe(t *testing.T) {
	s := threeRegionStatus(held("us-east", 9, func(l *Log) { l.Regions = nil }))
	s.Regions = s.Regions[:1]
	if v := Assess(s); v.Code != 1 || v.Regions[0].Logs[0].Reason != reasonOnlyHere {
		t.Errorf("%+v", v)
	}
}

func TestAssessmentSumsLogs(t *testing.T) {
	second := func(l *Log) { l.Log, l.Stream = "PAYMENTS", "PAYMENTS@us-east" }
	v := Assess(threeRegionStatus(held("us-east", 9), held("eu-west", 4), held("us-east", 20, second), held("eu-west", 13, second))).Regions[0]
	if v.Entries != 12 || len(v.Logs) != 2 || v.Text != "SAFE to lose us-east: no, ≤ 12 entries are not replicated" {
		t.Errorf("%+v", v)
	}
}

func TestUnsafeCodeOverridesUnknown(t *testing.T) {
	for _, op := range [][2]Safety{{Unsafe, Uncertain}, {Uncertain, Unsafe}} {
		if code := worse(worse(0, op[0]), op[1]); code != 1 {
			t.Errorf("%v: %d", op, code)
		}
	}
}

// A witness has a replicated control log but no data to lose.
func TestWitnessIsNotAssessed(t *testing.T) {
	v := Assess(threeRegionStatus(held("us-east", 9), held("eu-west", 9), witness(0), func(s *Status) {
		s.Regions = append(s.Regions, Region{Name: "office"})
		s.Links = append(s.Links, Link{Log: "GEOMQ", Queue: "0", Origin: "office", To: "us-east", State: LinkWaiting})
	}))
	if len(v.Regions) != 3 || v.Code != 0 {
		t.Errorf("%+v", v)
	}
}
