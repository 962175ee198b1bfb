package assess

import (
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

// from sets a link's source.
func from(holder geo.Region) func(*api.Link) { return func(l *api.Link) { l.From = holder } }

func tolerance(seconds float64) func(*api.Status) {
	return func(s *api.Status) { s.ToleranceSeconds = seconds }
}

// lastHeartbeat gives a link an origin heartbeat from 12 s ago.
func lastHeartbeat(last geo.Offset, unreported uint64, window float64) func(*api.Link) {
	return func(l *api.Link) {
		l.OriginHeard = &api.OriginHeartbeat{At: apitest.StatusTime.Add(-12 * time.Second), Last: last, UnheardEntries: unreported, WindowSeconds: &window}
	}
}

// halted adds a link into region that waits for an operator.
func halted(region geo.Region, cause string) func(*api.Status) {
	return func(s *api.Status) {
		s.Links = append(s.Links, api.Link{Log: "ORDERS", Queue: "0", Stream: "ORDERS@us-east", Origin: "us-east", From: "us-east", To: region, State: api.LinkHalted, Cause: cause})
	}
}

// unreachable makes region unreachable, as seen from ap-south.
func unreachable(region geo.Region) func(*api.Status) {
	return func(s *api.Status) {
		s.Region = "ap-south"
		for i := range s.Regions {
			if s.Regions[i].Name == region {
				s.Regions[i].State = api.RegionUnreachable
			}
		}
	}
}

func control(l *api.Log) { l.Log = "GEOMQ" }

func alone(l *api.Log) { l.Regions = []geo.Region{"us-east"} }

func in(l api.LogState) func(*api.Log) { return func(x *api.Log) { x.State = l } }

func TestRegionSafetyAssessment(t *testing.T) {
	for name, c := range map[string]struct {
		status api.Status
		text   string
		code   int
	}{
		"nothing there": {apitest.ThreeRegionStatus(), "yes, every entry is replicated, as of the last heartbeat", 0},
		"all replicas equal": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 9), apitest.Held("ap-south", 9)),
			"yes, every entry is replicated, as of the last heartbeat", 0},
		"one other region has everything": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 9), apitest.Held("ap-south", 2)),
			"yes, every entry is replicated, as of the last heartbeat", 0},
		"the most advanced replica counts": {apitest.ThreeRegionStatus(apitest.Held("us-east", 1412), apitest.Held("eu-west", 1000), apitest.Held("ap-south", 500),
			apitest.Pulled("eu-west", 1000, 1412, new(0.8)), apitest.Pulled("ap-south", 500, 1412, new(4.0))), "no, ≤ 412 entries (0.8 s) are not replicated", 1},
		"entries are in flight": {apitest.ThreeRegionStatus(tolerance(5), apitest.Held("us-east", 1412), apitest.Held("eu-west", 1000), apitest.Held("ap-south", 500),
			apitest.Pulled("eu-west", 1000, 1412, new(0.8)), apitest.Pulled("ap-south", 500, 1412, new(9.0))),
			"yes, every entry is replicated, except for at most the last 0.8 s", 0},
		"behind for longer than is tolerated": {apitest.ThreeRegionStatus(tolerance(5), apitest.Held("us-east", 1412), apitest.Held("eu-west", 1000),
			apitest.Pulled("eu-west", 1000, 1412, new(5.2))), "no, ≤ 412 entries (5.2 s) are not replicated", 1},
		"a relay brings what the origin was asked for": {apitest.ThreeRegionStatus(tolerance(5), apitest.Held("us-east", 1412), apitest.Held("eu-west", 1000),
			apitest.Pulled("eu-west", 1000, 1000, new(0.8), from("ap-south"))), "yes, every entry is replicated, except for at most the last 0.8 s", 0},
		"a replica that contradicts is not tolerated": {apitest.ThreeRegionStatus(tolerance(5), apitest.Held("us-east", 9), apitest.Held("eu-west", 12, in(api.LogConflict)), halted("eu-west", "ahead"),
			func(s *api.Status) {
				s.Links[0].LagSeconds, s.Links[0].OriginAsked = new(0.1), apitest.StatusTime
			}),
			"no, the replicas of ORDERS have diverged and are halted (≤ 9 entries are not replicated): see geomq link ls", 1},
		"one entry, its age unknown": {apitest.ThreeRegionStatus(apitest.Held("us-east", 3), apitest.Held("eu-west", 2)), "no, ≤ 1 entry is not replicated", 1},
		"trimmed entries are no loss": {apitest.ThreeRegionStatus(apitest.Held("us-east", 100, func(l *api.Log) { l.First = 91 }), apitest.Held("eu-west", 50)),
			"no, ≤ 10 entries are not replicated", 1},
		"a new epoch leaves offsets out": {apitest.ThreeRegionStatus(apitest.Held("us-east", 50_011, func(l *api.Log) {
			l.Epochs = geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 9, First: 50_010}}
		}), apitest.Held("eu-west", 8)), "no, ≤ 3 entries are not replicated", 1},
		"no replica reports": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9)), "unknown, no replica of ORDERS reports", 2},
		"it has no such log": {apitest.ThreeRegionStatus(apitest.Held("eu-west", 0, in(api.LogHalted)), halted("eu-west", "denied")),
			"yes, every entry is replicated, as of the last heartbeat", 0},
		"a conflict is no replica": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 9, in(api.LogConflict))),
			"unknown, no replica of ORDERS reports", 2},
		"a halted replica still holds": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 5, in(api.LogHalted))), "no, ≤ 4 entries are not replicated", 1},
		"a replica that contradicts its origin": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 12, in(api.LogConflict)), halted("eu-west", "ahead")),
			"no, the replicas of ORDERS have diverged and are halted (≤ 9 entries are not replicated): see geomq link ls", 1},
		"a replica that contradicts and can be read": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 12, in(api.LogHalted)), halted("eu-west", "ahead")),
			"no, the replicas of ORDERS have diverged and are halted (≤ 9 entries are not replicated): see geomq link ls", 1},
		"one replica contradicts, one is fine": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 12, in(api.LogConflict)), halted("eu-west", "conflict"), apitest.Held("ap-south", 8)),
			"no, ≤ 1 entry is not replicated", 1},
		"halted by retention is still a replica": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 5, in(api.LogHalted)), halted("eu-west", "trimmed")),
			"no, ≤ 4 entries are not replicated", 1},
		"a link into the origin is no replica": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Pulled("us-east", 9, 9, new(0.0))),
			"unknown, no replica of ORDERS reports", 2},
		"kept only here": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9, alone)), "no, ORDERS is kept only here (≤ 9 entries)", 1},
		"a control log is behind": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 9), apitest.Held("us-east", 50, control), apitest.Held("eu-west", 40, control)),
			"yes, every entry is replicated, as of the last heartbeat", 0},
		"kept only here and empty": {apitest.ThreeRegionStatus(apitest.Held("us-east", 0, alone)), "yes, every entry is replicated, as of the last heartbeat", 0},
		"silent, its links still fresh": {apitest.ThreeRegionStatus(unreachable("us-east"), apitest.Held("eu-west", 5), apitest.Pulled("eu-west", 5, 8, new(1.0))),
			"no, ≤ 3 entries (1.0 s) are not replicated, as of the last heartbeat; none of its nodes responds", 1},
		"silent under load": {apitest.ThreeRegionStatus(unreachable("us-east"), apitest.Held("eu-west", 5), apitest.Pulled("eu-west", 5, 8, nil, lastHeartbeat(8, 2000, 1.2))),
			"unknown, it was last seen 12 s ago: about 2003 entries of its last 1.2 s (estimated from its rate) may not be replicated, nor any later writes; none of its nodes responds", 2},
		"silent and level, under load": {apitest.ThreeRegionStatus(unreachable("us-east"), apitest.Held("eu-west", 8), apitest.Pulled("eu-west", 8, 8, nil, lastHeartbeat(8, 2000, 1))),
			"unknown, it was last seen 12 s ago: about 2000 entries of its last 1.0 s (estimated from its rate) may not be replicated, nor any later writes; none of its nodes responds", 2},
		"silent and idle": {apitest.ThreeRegionStatus(unreachable("us-east"), apitest.Held("eu-west", 8), apitest.Pulled("eu-west", 8, 8, nil, lastHeartbeat(8, 0, 1))),
			"unknown, it was last seen 12 s ago, when every entry was replicated; later writes may not be; none of its nodes responds", 2},
		"its leader has died, and its link was paused before": {apitest.ThreeRegionStatus(apitest.Held("us-east", 2008, in(api.LogWaiting)), apitest.Held("eu-west", 8), apitest.Pulled("eu-west", 8, 8, nil, lastHeartbeat(8, 0, 1))),
			"unknown, 1 log was last seen 12 s ago: about 2000 entries of its last 1.0 s (estimated from its rate) may not be replicated, nor any later writes", 2},
		"silent since before anybody was started": {apitest.ThreeRegionStatus(unreachable("us-east"), apitest.Held("eu-west", 5), apitest.Pulled("eu-west", 5, 5, nil)),
			"unknown, no reachable region knows its last offset, so the number of unreplicated entries is unknown; none of its nodes responds", 2},
		"silent, and a replica is level with its relay": {apitest.ThreeRegionStatus(unreachable("us-east"), apitest.Held("eu-west", 8), apitest.Held("ap-south", 8),
			apitest.Pulled("eu-west", 8, 8, nil), apitest.Pulled("ap-south", 8, 8, new(0.0), from("eu-west"), lastHeartbeat(9, 100, 1))),
			"unknown, it was last seen 12 s ago: about 101 entries of its last 1.0 s (estimated from its rate) may not be replicated, nor any later writes; none of its nodes responds", 2},
		"silent, and the link with the later heartbeat knows less": {apitest.ThreeRegionStatus(unreachable("us-east"),
			apitest.Pulled("eu-west", 8, 8, nil, lastHeartbeat(908, 0, 40)),
			apitest.Pulled("ap-south", 8, 8, nil, lastHeartbeat(8, 0, 1), func(l *api.Link) { l.OriginHeard.At = apitest.StatusTime })),
			"unknown, it was last seen 12 s ago: about 900 entries of its last 40.0 s (estimated from its rate) may not be replicated, nor any later writes; none of its nodes responds", 2},
		"silent, and a fresh link knows less than a paused one": {apitest.ThreeRegionStatus(unreachable("us-east"),
			apitest.Pulled("eu-west", 8, 8, nil, lastHeartbeat(908, 0, 40)), apitest.Pulled("ap-south", 8, 8, new(40.0))),
			"no, ≤ 900 entries (40.0 s) are not replicated, as of the last heartbeat; none of its nodes responds", 1},
		"silent and nothing known": {apitest.ThreeRegionStatus(unreachable("us-east")), "unknown, none of its nodes responds", 2},
		"not asked": {apitest.ThreeRegionStatus(apitest.Local, func(s *api.Status) { s.Region = "eu-west" }, apitest.Held("eu-west", 8), apitest.Pulled("eu-west", 8, 8, new(0.0))),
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
	s := apitest.ThreeRegionStatus(apitest.Held("us-east", 9, func(l *api.Log) { l.Regions = nil }))
	s.Regions = s.Regions[:1]
	if v := Assess(s); v.Code != 1 || v.Regions[0].Logs[0].Reason != reasonOnlyHere {
		t.Errorf("%+v", v)
	}
}

func TestAssessmentSumsLogs(t *testing.T) {
	second := func(l *api.Log) { l.Log, l.Stream = "PAYMENTS", "PAYMENTS@us-east" }
	v := Assess(apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 4), apitest.Held("us-east", 20, second), apitest.Held("eu-west", 13, second))).Regions[0]
	if v.Entries != 12 || len(v.Logs) != 2 || v.Text != "SAFE to lose us-east: no, ≤ 12 entries are not replicated" {
		t.Errorf("%+v", v)
	}
}

func TestUnsafeCodeOverridesUnknown(t *testing.T) {
	for _, op := range [][2]api.Safety{{api.Unsafe, api.Uncertain}, {api.Uncertain, api.Unsafe}} {
		if code := worse(worse(0, op[0]), op[1]); code != 1 {
			t.Errorf("%v: %d", op, code)
		}
	}
}

// A witness has a replicated control log but no data to lose.
func TestWitnessIsNotAssessed(t *testing.T) {
	v := Assess(apitest.ThreeRegionStatus(apitest.Held("us-east", 9), apitest.Held("eu-west", 9), witness(0), func(s *api.Status) {
		s.Regions = append(s.Regions, api.Region{Name: "office"})
		s.Links = append(s.Links, api.Link{Log: "GEOMQ", Queue: "0", Stream: "GEOMQ@office", Origin: "office", To: "us-east", State: api.LinkWaiting})
	}))
	if len(v.Regions) != 3 || v.Code != 0 {
		t.Errorf("%+v", v)
	}
}

func TestLogWithoutHeartbeatDoesNotHideTheEstimate(t *testing.T) {
	idle := func(l *api.Link) { l.Log, l.Stream, l.State = "IDLE", "IDLE@us-east", api.LinkWaiting }
	idleReplica := apitest.Held("eu-west", 0, func(l *api.Log) { l.Log, l.Stream = "IDLE", "IDLE@us-east" })
	orders := apitest.Pulled("eu-west", 5, 8, nil, lastHeartbeat(8, 2000, 1.2))
	const estimate = "it was last seen 12 s ago: about 2003 entries of its last 1.2 s (estimated from its rate) may not be replicated, nor any later writes; "
	for name, c := range map[string]struct {
		link func(*api.Status)
		text string
	}{
		"an empty log":  {apitest.Pulled("eu-west", 0, 0, nil, idle, lastHeartbeat(0, 0, 1)), estimate},
		"an unseen log": {apitest.Pulled("eu-west", 0, 0, nil, idle), estimate + "no reachable region knows the last offset of IDLE, so more may be unreplicated; "},
	} {
		got := Assess(apitest.ThreeRegionStatus(unreachable("us-east"), orders, idleReplica, c.link)).Regions[0].Text
		if want := "SAFE to lose us-east: unknown, " + c.text + "none of its nodes responds"; got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}

	// The origin's region knows where the log ended, although no link has had a heartbeat.
	got := Assess(apitest.ThreeRegionStatus(apitest.Held("us-east", 908, in(api.LogWaiting)), apitest.Held("eu-west", 8))).Regions[0].Text
	if want := "SAFE to lose us-east: unknown, about 900 entries may not be replicated, nor any later writes"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
