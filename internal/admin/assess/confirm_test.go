package assess

import (
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

func fallbackAsync(c *api.Confirmation) { c.Fallback = "async" }

func catchingUp(c *api.Confirmation) { c.RPOZero, c.Why = false, "its last offset is not known yet" }

func refusing(c *api.Confirmation) { c.State, c.Why = api.ConfirmRefusing, "it has no link to eu-west" }

func admittedFor(d time.Duration) func(*api.Confirmation) {
	return func(c *api.Confirmation) { c.AdmittedUntil = apitest.StatusTime.Add(d) }
}

// asStream moves a copy to another CommitLog.
func asStream(stream string) func(*api.Log) {
	return func(l *api.Log) {
		id, err := geo.ParseCommitLog(stream)
		if err != nil {
			panic(err)
		}
		l.Log = id.Log
		l.Queue = id.Queue.Label()
		l.Origin = id.Origin
		l.Stream = stream
	}
}

// lagging adds a CommitLog of us-east whose replicas lack 4 entries.
func lagging(change ...func(*api.Log)) func(*api.Status) {
	return func(s *api.Status) {
		apitest.Held("us-east", 9, change...)(s)
		survivors(change...)(s)
	}
}

// survivors adds only the replicas of that CommitLog.
func survivors(change ...func(*api.Log)) func(*api.Status) {
	return func(s *api.Status) {
		apitest.Held("eu-west", 5, change...)(s)
		apitest.Held("ap-south", 5, change...)(s)
	}
}

func TestAssessmentClaimsRPOZeroOnlyWhenItHolds(t *testing.T) {
	const (
		live     = "RPO 0 for ORDERS: every acknowledged message is in another region"
		reported = "unknown, RPO 0 for ORDERS as last reported: no acknowledged message is lost, " +
			"unless geomq log admit was run or confirm was changed there after it was cut off"
		noOffset = "no reachable region knows its last offset, so the number of unreplicated entries is unknown; none of its nodes responds"
		estimate = "unknown, " + noOffset
	)
	down := unreachable("us-east")
	twoRegions := func(c *api.Confirmation) { c.Regions = 2 }
	noOrigin := func(l *api.Log) { l.NoOrigin = true }
	for name, c := range map[string]struct {
		status api.Status
		text   string
	}{
		"lag is no risk":            {apitest.ThreeRegionStatus(lagging(apitest.Confirmed())), "yes, " + live},
		"refusing loses nothing":    {apitest.ThreeRegionStatus(lagging(apitest.Confirmed(refusing))), "yes, " + live},
		"asynchronous":              {apitest.ThreeRegionStatus(lagging(apitest.Confirmed(apitest.Asynchronous))), "no, ≤ 4 entries are not replicated"},
		"the leader did not answer": {apitest.ThreeRegionStatus(lagging(apitest.Confirmed(apitest.FromEvent))), "no, ≤ 4 entries are not replicated"},
		"another log lags": {apitest.ThreeRegionStatus(lagging(apitest.Confirmed()), lagging(asStream("AUDIT@us-east"))),
			"no, " + live + "; other logs: ≤ 4 entries are not replicated"},
		"one queue lacks it": {apitest.ThreeRegionStatus(lagging(asStream("ORDERS-0@us-east"), apitest.Confirmed(catchingUp)), lagging(asStream("ORDERS-1@us-east"), apitest.Confirmed())),
			"no, ≤ 8 entries are not replicated"},
		"the delayed messages lack it": {apitest.ThreeRegionStatus(lagging(apitest.Confirmed()), lagging(asStream("ORDERS-LATER@us-east"), apitest.Confirmed(catchingUp))),
			"no, ≤ 8 entries are not replicated"},
		"a removed origin's log does not count": {apitest.ThreeRegionStatus(lagging(apitest.Confirmed()), lagging(asStream("ORDERS@sa-east"), noOrigin)),
			"no, " + live + "; other logs: ≤ 4 entries are not replicated"},
		"the confirming region may be the one that is down": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9, apitest.Confirmed()), apitest.Held("ap-south", 5, apitest.Confirmed())),
			"no, ≤ 4 entries are not replicated"},
		"a region is down, and the other has everything": {apitest.ThreeRegionStatus(apitest.Held("us-east", 9, apitest.Confirmed()), apitest.Held("ap-south", 9, apitest.Confirmed())), "yes, " + live},
		"all replicas are down":                          {apitest.ThreeRegionStatus(apitest.Held("us-east", 9, apitest.Confirmed(refusing))), "unknown, no replica of ORDERS reports"},

		"lost": {apitest.ThreeRegionStatus(down, survivors(apitest.Confirmed())), reported + "; none of its nodes responds"},
		"lost with another log": {apitest.ThreeRegionStatus(down, survivors(apitest.Confirmed()), survivors(asStream("AUDIT@us-east"))),
			reported + "; other logs: " + noOffset},
		"lost with fallback async":          {apitest.ThreeRegionStatus(down, survivors(apitest.Confirmed(fallbackAsync))), estimate},
		"lost while admitted":               {apitest.ThreeRegionStatus(down, survivors(apitest.Confirmed(admittedFor(time.Hour)))), estimate},
		"lost before its permission ended":  {apitest.ThreeRegionStatus(down, survivors(apitest.Confirmed(admittedFor(-time.Second)))), estimate},
		"lost, and one replica knows more":  {apitest.ThreeRegionStatus(down, apitest.Held("eu-west", 5, apitest.Confirmed()), apitest.Held("ap-south", 5, apitest.Confirmed(apitest.Asynchronous))), estimate},
		"lost with a confirming region":     {apitest.ThreeRegionStatus(down, apitest.Held("ap-south", 5, apitest.Confirmed())), estimate},
		"lost with one of two that confirm": {apitest.ThreeRegionStatus(down, apitest.Held("ap-south", 5, apitest.Confirmed(twoRegions))), reported + "; none of its nodes responds"},
		"lost, and a replica has diverged":  {apitest.ThreeRegionStatus(down, survivors(apitest.Confirmed()), halted("eu-west", "conflict")), estimate},
	} {
		t.Run(name, func(t *testing.T) {
			v := Assess(c.status)
			if want := "SAFE to lose us-east: " + c.text; v.Regions[0].Text != want {
				t.Errorf("%q, want %q", v.Regions[0].Text, want)
			}
			if claimed := len(v.RPOZeroLogs("us-east")) > 0; claimed != strings.Contains(c.text, live) {
				t.Errorf("RPOZeroLogs returns %v", v.RPOZeroLogs("us-east"))
			}
		})
	}
}

func TestConfirmProblems(t *testing.T) {
	justNow := func(c *api.Confirmation) { c.Since = apitest.StatusTime.Add(-time.Second) }
	unknown := func(c *api.Confirmation) { *c = api.Confirmation{State: api.ConfirmUnknown, Reported: true} }
	restarted := func(s *api.Status) { s.Regions[0].Nodes = []api.Node{{Started: apitest.StatusTime.Add(-time.Second)}} }
	for name, c := range map[string]struct {
		status api.Status
		kind   api.ProblemKind // empty if there is no problem
		grave  bool
		parts  []string
	}{
		"RPO 0": {status: apitest.ThreeRegionStatus(lagging(apitest.Confirmed()))},
		"all queues refuse": {
			apitest.ThreeRegionStatus(lagging(asStream("ORDERS-0@us-east"), apitest.Confirmed(refusing)), lagging(asStream("ORDERS-LATER@us-east"), apitest.Confirmed(refusing))),
			api.ProblemRefusing, true, []string{"ORDERS refuses publishes in us-east, because it has no link to eu-west; if a region is down", "geomq log admit ORDERS-0@us-east --for 1h"},
		},
		"asynchronous by its fallback": {
			apitest.ThreeRegionStatus(lagging(asStream("ORDERS-0@us-east"), apitest.Confirmed(apitest.Asynchronous, fallbackAsync)), lagging(asStream("ORDERS-1@us-east"), apitest.Confirmed(apitest.Asynchronous, apitest.FromEvent))),
			api.ProblemUnconfirmed, true, []string{"(fallback: async)", "offsets 6…9 of ORDERS-0@us-east, 6 and later of ORDERS-1@us-east"},
		},
		"asynchronous by a permission": {
			apitest.ThreeRegionStatus(lagging(apitest.Confirmed(apitest.Asynchronous, admittedFor(time.Hour)))), api.ProblemUnconfirmed, true, []string{"(admitted until 2026-01-02T04:04:05Z)"},
		},
		"drained":                 {status: apitest.ThreeRegionStatus(lagging(apitest.Confirmed(refusing), in(api.LogFenced)))},
		"catching up":             {apitest.ThreeRegionStatus(lagging(apitest.Confirmed(catchingUp))), api.ProblemUnconfirmed, false, []string{"does not have RPO 0 yet"}},
		"a new leader":            {status: apitest.ThreeRegionStatus(lagging(apitest.Confirmed(catchingUp, justNow)))},
		"unknown":                 {apitest.ThreeRegionStatus(lagging(apitest.Confirmed(unknown))), api.ProblemUnconfirmed, false, []string{"may not have RPO 0"}},
		"unknown after a restart": {status: apitest.ThreeRegionStatus(restarted, lagging(apitest.Confirmed(unknown)))},
	} {
		t.Run(name, func(t *testing.T) {
			found := slices.DeleteFunc(findProblems(c.status), func(p api.Problem) bool { return p.Kind == api.ProblemLog })
			if c.kind == "" && len(found) == 0 {
				return
			}
			if len(found) != 1 || found[0].Kind != c.kind || found[0].Grave != c.grave || found[0].Log != "ORDERS@us-east" {
				t.Fatalf("%+v", found)
			}
			for _, part := range c.parts {
				if !strings.Contains(found[0].Text, part) {
					t.Errorf("%q lacks %q", found[0].Text, part)
				}
			}
		})
	}
}

func TestMergePrefersLeadersConfirmation(t *testing.T) {
	newer := func(c *api.Confirmation) { c.Since = apitest.StatusTime }
	inTerm := func(term uint64) func(*api.Log) {
		return func(l *api.Log) { l.Term, l.Election = term, &api.Election{} }
	}
	// In each case, the first node is right, although the second one has more entries.
	for name, nodes := range map[string][2]func(*api.Status){
		"a follower":       {apitest.Held("us-east", 8, apitest.Confirmed(apitest.Asynchronous)), apitest.Held("us-east", 9, apitest.Confirmed(apitest.FromEvent, newer))},
		"a slave":          {apitest.Held("us-east", 8, apitest.Confirmed(apitest.Asynchronous), inTerm(2)), apitest.Held("us-east", 9, apitest.Confirmed(apitest.FromEvent, newer), inTerm(2))},
		"a deposed master": {apitest.Held("us-east", 8, apitest.Confirmed(apitest.Asynchronous), inTerm(3)), apitest.Held("us-east", 9, apitest.Confirmed(newer), inTerm(2))},
		"an older event":   {apitest.Held("us-east", 8, apitest.Confirmed(apitest.Asynchronous, apitest.FromEvent, newer)), apitest.Held("us-east", 9, apitest.Confirmed(apitest.FromEvent))},
		"not reloaded yet": {apitest.Held("us-east", 8, apitest.Confirmed(apitest.Asynchronous)), apitest.Held("us-east", 9)},
	} {
		responses := []Response{reported("us-east", "a", nodes[0]), reported("us-east", "b", nodes[1])}
		for range 2 {
			out := Merge(apitest.ThreeRegionStatus(), []api.Node{apitest.Peer("us-east", "a"), apitest.Peer("us-east", "b")}, responses)
			if got := out.Logs[0].Confirm; got == nil || got.State != api.ConfirmAsynchronous {
				t.Errorf("%s, with %s first: %+v", name, responses[0].Node.Name, got)
			}
			slices.Reverse(responses)
		}
	}
}
