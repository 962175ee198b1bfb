package assess

import (
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

// haltedByGap adds a link that is halted because no holder has ranges.
func haltedByGap(region geo.Region, cause string, ranges ...geo.Range) func(*api.Status) {
	return func(s *api.Status) {
		halted(region, cause)(s)
		l := &s.Links[len(s.Links)-1]
		l.Missing, l.Since, l.Reason = ranges, s.At.Add(-3*time.Minute), "the origin begins at 10"
	}
}

func disk(d api.Disk) func(*api.Status) { return func(s *api.Status) { s.Disks = append(s.Disks, d) } }

// pairOf gives a log a master and a slave that has been offline for that many seconds.
func pairOf(offline float64) func(*api.Log) {
	return func(l *api.Log) {
		l.Election = &api.Election{Term: 1}
		l.Copies = []api.Copy{{Node: "us-east-1", Master: true, InSync: true}, {Node: "us-east-2", Offline: true, SilentSeconds: offline}}
	}
}

// trio gives a log three copies, one of which has been offline for that many seconds.
func trio(offline float64) func(*api.Log) {
	return func(l *api.Log) {
		l.Copies = []api.Copy{{Node: "n1", Master: true, InSync: true}, {Node: "n2", InSync: true}, {Node: "n3", Offline: true, SilentSeconds: offline}}
	}
}

// outOfSync gives a log three copies, one of which has been out of sync for that many seconds.
func outOfSync(seconds float64) func(*api.Log) {
	return func(l *api.Log) {
		l.Copies = []api.Copy{{Node: "n1", Master: true, InSync: true}, {Node: "n2", InSync: true}, {Node: "n3", OutOfSyncSeconds: seconds}}
	}
}

func witness(offline float64) func(*api.Status) {
	return func(s *api.Status) { s.Witnesses = []api.Witness{{Name: "office", SilentSeconds: offline}} }
}

func TestProblemMessages(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	at := func(s *api.Status) { s.At = now }
	opening := func(l *api.Log) {
		l.State = api.LogOpening
		l.Opening = &api.Opening{State: "asking", Text: "ORDERS@us-east is closed: its tail may be lost. It waits for eu-west and ap-south.", Silent: []geo.Region{"eu-west", "ap-south"}, Until: now.Add(18 * time.Second)}
	}
	returning := func(s *api.Status) {
		s.Regions[0].Standing = states.Decision{Region: "us-east", State: states.Returning, StandIn: "eu-west"}
	}
	capped := func(l *api.Link) {
		l.MaxRate, l.HeldBack, l.Settings = 100_000, api.HeldByCap, []api.LinkSetting{{Name: "max-rate", Until: now.Add(time.Hour)}}
	}
	for name, c := range map[string]struct {
		status   api.Status
		critical bool
		text     string
	}{
		"all well": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9), apitest.Held("eu-west", 9)), false, ""},
		"retention overtook a replica": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 19), apitest.Held("ap-south", 19), apitest.Held("eu-west", 4, in(api.LogHalted)), haltedByGap("eu-west", "trimmed", geo.Range{First: 5, Last: 9})), true,
			"the replica of ORDERS@us-east in eu-west stopped 3 min ago (trimmed): the origin begins at 10; no reachable holder has offsets 5…9: bring back a region that has them, or skip them: geomq link accept-gap ORDERS@us-east --region eu-west"},
		"a replica that contradicts": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9), apitest.Held("ap-south", 9), halted("eu-west", "conflict")), true,
			"the replica of ORDERS@us-east in eu-west stopped (conflict); compare the holders: geomq verify ORDERS@us-east; see what a repair would do: geomq log repair ORDERS@us-east --region eu-west --dry-run"},
		"a node before 0.5.0": {apitest.ThreeRegionStatus(at, running("0.4.0-dev.20261222104400")), true,
			"a, a node of eu-west, runs geomq 0.4.0-dev.20261222104400, which cannot run beside this version: upgrade it to 0.5.0 first"},
		"a node of 0.5.0":                   {apitest.ThreeRegionStatus(at, running("0.5.0")), false, ""},
		"a node that was built from source": {apitest.ThreeRegionStatus(at, running("v0.0.0-20270105154508-e64138400000")), false, ""},
		"versions":                          {apitest.ThreeRegionStatus(at, halted("eu-west", "version")), true, "the replica of ORDERS@us-east in eu-west stopped (version); upgrade the older node: geomq region ls"},
		"unfit":                             {apitest.ThreeRegionStatus(at, halted("eu-west", "refused")), true, "the replica of ORDERS@us-east in eu-west stopped (refused); fix the cause, or rebuild the replica: geomq log repair ORDERS@us-east --region eu-west --dry-run"},
		"opening": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, opening), apitest.Held("eu-west", 9)), true,
			"ORDERS@us-east is closed: its tail may be lost. It waits for eu-west and ap-south. Producers are refused in us-east until then, for at most 18 s more"},
		"fetching": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, in(api.LogOpening), func(l *api.Log) {
			l.Opening = &api.Opening{State: "pulling", Text: "ORDERS@us-east is closed.", Percent: new(int), RemainingSeconds: new(600.0)}
		}), apitest.Held("eu-west", 9)), true, "ORDERS@us-east is closed. Producers are refused in us-east until then: 0 % fetched, about 10 min remaining"},
		"opening, just begun": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, in(api.LogOpening)), apitest.Held("eu-west", 9)), true, "ORDERS@us-east is not open yet in us-east, producers are refused"},
		"only the control log is opening": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9), apitest.Held("us-east", 9, opening, func(l *api.Log) { l.Log, l.Stream = "GEOMQ", "GEOMQ@us-east" })), true,
			"ORDERS@us-east is closed: its tail may be lost. It waits for eu-west and ap-south."},
		"only the control log is not ready": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9), apitest.Held("us-east", 9, in(api.LogWaiting), func(l *api.Log) { l.Log, l.Stream = "GEOMQ", "GEOMQ@us-east" })), true,
			"GEOMQ@us-east is not ready in us-east"},
		"fenced": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, in(api.LogFenced), func(l *api.Log) { l.Fenced = "the disk of n1 is full" }), apitest.Held("eu-west", 9)), true,
			"ORDERS@us-east is fenced in us-east, producers are refused: the disk of n1 is full"},
		"an origin without its broker":     {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 0, in(api.LogWaiting))), true, "ORDERS@us-east is not ready in us-east, producers are refused"},
		"a replica that is yet to be made": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 0), apitest.Held("eu-west", 0, in(api.LogWaiting))), false, ""},
		"a stream that is none of ours":    {apitest.ThreeRegionStatus(at, apitest.Held("eu-west", 0, in(api.LogConflict))), true, "ORDERS@us-east can't be used in eu-west"},
		"halted, and no link reports why":  {apitest.ThreeRegionStatus(at, apitest.Held("eu-west", 5, in(api.LogHalted))), true, "ORDERS@us-east has stopped in eu-west"},
		"a hole that nobody made": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, func(l *api.Log) { l.Problem = "offset 7 is missing" }), apitest.Held("eu-west", 9)), true,
			"ORDERS@us-east in us-east: offset 7 is missing"},
		"a damaged origin": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, func(l *api.Log) {
			l.Role, l.Lacking = api.RoleOrigin, geo.Ranges{{First: 2, Last: 3}, {First: 6, Last: 6}}
		}), apitest.Held("eu-west", 9)), true,
			"ORDERS@us-east in us-east is missing entries for no recorded reason at offsets 2…3, 6; they are restored automatically once a holder that has them is reachable, so start any region that is down; if this persists, see geomq events and docs/on-call.md, corrupt or missing messages; its readers wait there, so if no region has them, record their loss: geomq log delete ORDERS@us-east 2-3,6 --missing"},
		"damaged": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9), apitest.Held("eu-west", 9, func(l *api.Log) { l.Damaged = geo.Ranges{{First: 1, Last: 1024}} })), true,
			"ORDERS@us-east in eu-west has corrupt entries at offsets 1…1024; they are restored automatically once a holder that has them is reachable, so start any region that is down; if this persists, see geomq events and fetch the whole log: geomq log repair ORDERS@us-east --region eu-west"},
		"many missing ranges": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 99), apitest.Held("eu-west", 99, func(l *api.Log) {
			l.Lacking = geo.Ranges{{First: 1, Last: 1}, {First: 3, Last: 4}, {First: 6, Last: 6}, {First: 8, Last: 8}, {First: 10, Last: 10}}
		})), true, "ORDERS@us-east in eu-west is missing entries for no recorded reason at offsets 1, 3…4, 6 and 2 more ranges (6 in total); they are restored automatically once a holder that has them is reachable, so start any region that is down; if this persists, see geomq events and fetch the whole log: geomq log repair ORDERS@us-east --region eu-west; its readers wait there, so if no region has them, record their loss, which also deletes any intact copy in an unreachable region: geomq log delete ORDERS@us-east 1,3-4,6,8,10 --missing"},
		"gaps that were accepted are none": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9), apitest.Held("eu-west", 9, func(l *api.Log) { l.Gaps = geo.Ranges{{First: 1, Last: 2}} })), false, ""},
		"in the ledger": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9), apitest.Held("eu-west", 9, func(l *api.Log) { l.Ledger = &api.LedgerCount{Entries: 5, Open: 3} })), true,
			"3 entries of ORDERS@us-east are in the ledger of eu-west: acknowledged, but no longer at their offsets (messages that a producer retried are already in the log); list them: geomq ledger ls --region eu-west; if they stay there, as with hold_orphans, republish them: geomq ledger republish --log ORDERS@us-east --region eu-west; give up the rest: geomq ledger discard --log ORDERS@us-east"},
		"published again": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9), apitest.Held("eu-west", 9, func(l *api.Log) { l.Ledger = &api.LedgerCount{Entries: 5} })), false, ""},
		"a disk with little room": {apitest.ThreeRegionStatus(at, disk(api.Disk{Region: "us-east", Node: "n1", State: api.DiskLow, Free: 72, Total: 1000, StopReplicas: 10})), true,
			"us-east/n1 has 7.2 % of its disk free, below 10 %: its replicas have stopped; free some space and they resume automatically"},
		"a disk with none": {apitest.ThreeRegionStatus(at, disk(api.Disk{Region: "us-east", Node: "n1", State: api.DiskFull, Free: 41, Total: 1000, FenceOrigins: 5})), true,
			"us-east/n1 has 4.1 % of its disk free, below 5 %: producers are refused there; free some space and its logs reopen automatically"},
		"a store at its limit": {apitest.ThreeRegionStatus(at, disk(api.Disk{Region: "us-east", Node: "n1", State: api.DiskFull, MaxStore: true, Free: 41, Total: 1000, FenceOrigins: 5})), true,
			"us-east/n1 has 4.1 % of broker.max_store free, below 5 %: producers are refused there; lower the logs' retention, or raise it and restart the node, and its logs reopen automatically"},
		"one of three brokers has a full disk": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, trio(15)), apitest.Held("eu-west", 9), disk(api.Disk{Region: "us-east", Node: "n3", State: api.DiskFull, Total: 1000, FenceOrigins: 5})), true,
			"n3, a node of us-east, has not replicated for 15 s: check its disk; if another one fails, the region's logs stop accepting writes\n" +
				"us-east/n3 has 0.0 % of its disk free, below 5 %; free some space and it resumes automatically"},
		"a disk that fails": {apitest.ThreeRegionStatus(at, disk(api.Disk{Region: "us-east", Node: "n1", State: api.DiskFailing, Problem: "input/output error"})), true,
			"the broker of us-east/n1 refuses writes (input/output error): geomq retries; if that does not help, check the disk and its file system"},
		"a slave that is dead": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, pairOf(15)), apitest.Held("eu-west", 9)), true,
			"us-east-2, a node of us-east, has not responded for 15 s: start it; without it the region has no copy to fail over to"},
		"one of three brokers is dead": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, trio(15)), apitest.Held("us-east", 9, trio(15)), apitest.Held("eu-west", 9)), true,
			"n3, a node of us-east, has not responded for 15 s: start it; if another one fails, the region's logs stop accepting writes"},
		"a copy catches up": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, outOfSync(20)), apitest.Held("eu-west", 9)), false, ""},
		"a copy stays out of sync": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, outOfSync(45)), apitest.Held("eu-west", 9)), true,
			"the copy of ORDERS@us-east on n3, a node of us-east, has been out of sync for 45 s: stop no other broker until it has caught up; if its diff in geomq status does not shrink, check its disk and its network"},
		"two of three brokers are dead": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, trio(15), func(l *api.Log) { l.Copies[0].Offline = true }), apitest.Held("eu-west", 9)), true,
			"n3, a node of us-east, has not responded for 15 s: start it; too few nodes are left for the region's logs to accept writes"},
		"one of three brokers is started again": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, trio(4)), apitest.Held("eu-west", 9)), false, ""},
		"failback waits for a rate-limited link": {apitest.ThreeRegionStatus(at, returning, apitest.Pulled("eu-west", 99, 99, new(0.1)), apitest.Pulled("ap-south", 9, 99, new(90.0), capped)), false,
			"us-east is returning, failed over to eu-west; it fails back once ap-south has caught up with us-east. An operator has limited the rate to 100 kB per second until 2026-03-01T13:00:00Z. Fix: geomq link unset us-east:ap-south"},
		"failback does not wait for a paused link": {apitest.ThreeRegionStatus(at, returning, apitest.Pulled("eu-west", 99, 99, new(0.1)), apitest.Pulled("ap-south", 9, 99, new(90.0), func(l *api.Link) { l.State, l.Cause, l.HeldBack = api.LinkWaiting, api.LinkPaused, api.HeldByPause })), false,
			"us-east is returning, failed over to eu-west; it fails back after it has been up to date and healthy for at least failover.home_after, or now with: geomq failback us-east"},
		"a witness is dead": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9), apitest.Held("eu-west", 9), witness(15)), true,
			"office, a witness, has not responded to us-east for 15 s: start it; until then, a region failure may leave no quorum for failover"},
		"a witness answers":             {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9), apitest.Held("eu-west", 9), witness(0)), false, ""},
		"a slave that is started again": {apitest.ThreeRegionStatus(at, apitest.Held("us-east", 9, pairOf(4)), apitest.Held("eu-west", 9)), false, ""},
		"a disk":                        {apitest.ThreeRegionStatus(at, disk(api.Disk{Region: "us-east", Node: "n1", State: api.DiskOK, Free: 1, Total: 2})), false, ""},
	} {
		t.Run(name, func(t *testing.T) {
			v := Assess(c.status)
			var texts []string
			for _, problem := range v.Troubles {
				texts = append(texts, problem.Text)
			}
			if got := strings.Join(texts, "\n"); got != c.text || v.Critical() != c.critical {
				t.Errorf("critical %v:\n%s\nwant %v:\n%s", v.Critical(), got, c.critical, c.text)
			}
		})
	}
}

// Each is reported once, with the command that lifts it.
func TestPausesAndLimitsThatEndangerARegionAreReported(t *testing.T) {
	caps := func(l *api.Link) { l.HeldBack, l.MaxRate = api.HeldByCap, 10_000 }
	paused := func(l *api.Link) {
		l.HeldBack, l.State, l.Cause, l.Reason = api.HeldByPause, api.LinkWaiting, api.LinkPaused, "until noon"
	}
	ordered := func(applied geo.Offset) api.Status {
		return apitest.ThreeRegionStatus(apitest.Held("us-east", 900), apitest.Held("eu-west", applied), apitest.Held("ap-south", 100),
			apitest.Pulled("eu-west", applied, 900, new(60.0), caps), apitest.Pulled("eu-west", applied, 900, new(60.0), caps), apitest.Pulled("ap-south", 100, 900, nil, paused))
	}
	var texts []string
	for _, problem := range Assess(ordered(200)).Troubles {
		texts = append(texts, problem.Text)
	}
	want := "us-east is not safe to lose while the replica in eu-west lags. An operator has limited the rate to 10 kB per second. Fix: geomq link unset us-east:eu-west\n" +
		"us-east is not safe to lose while the replica in ap-south lags. The link is paused: until noon. Fix: geomq link resume us-east:ap-south"
	if got := strings.Join(texts, "\n"); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
	s := ordered(200)
	s.Verdict = Assess(s)
	wakes := "us-east is not safe to lose: 700 entries are not replicated, the oldest for 60 s. An operator has limited the rate to 10 kB per second. Fix: geomq link unset us-east:eu-west"
	if all := Critical(&s); len(all) != 1 || all[0].Kind != api.ProblemRisk || all[0].Text != wakes {
		t.Errorf("%+v", all)
	}
	if s.Scope = api.ScopeLocal; len(Critical(&s)) > 0 {
		t.Error("a local status must not report a risk")
	}
	if all := Assess(ordered(900)).Troubles; len(all) > 0 {
		t.Errorf("the region is reported as safe to lose: %+v", all)
	}
}

func TestSuspectRegionReportsManualFailover(t *testing.T) {
	for manual, want := range map[bool]string{false: "if no majority can decide", true: "failover.takeover is manual"} {
		own := apitest.ThreeRegionStatus()
		own.Regions[1].Standing = states.Decision{Region: "eu-west", State: states.Suspect, StandIn: "eu-west"}
		own.Regions[1].ManualFailover = manual
		merged := Merge(own, nil, nil)
		problems := regionProblems(&merged, &merged.Regions[1])
		if len(problems) != 1 || !strings.Contains(problems[0].Text, want) {
			t.Errorf("manual %v: %+v", manual, problems)
		}
	}
}

func TestSuspectRegionMayBeBehindACutPath(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*api.Status)
		want   bool
	}{
		"three regions": {func(*api.Status) {}, true},
		"two regions":   {func(s *api.Status) { s.Regions = s.Regions[:2] }, false},
		"two regions and a witness": {func(s *api.Status) {
			s.Regions = s.Regions[:2]
			s.Witnesses = []api.Witness{{Name: "office"}}
		}, true},
		"it responds": {func(s *api.Status) { s.Regions[1].Standing.Impairment = "no master" }, false},
	} {
		s := apitest.ThreeRegionStatus()
		s.Regions[1].Standing = states.Decision{Region: "eu-west", State: states.Suspect, StandIn: "eu-west"}
		c.change(&s)
		text := regionProblems(&s, &s.Regions[1])[0].Text
		if strings.Contains(text, "only one path is cut") != c.want {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestCriticalProblemsComeFirst(t *testing.T) {
	s := apitest.ThreeRegionStatus(apitest.Held("us-east", 9, func(l *api.Log) { l.Ledger = &api.LedgerCount{Open: 1} }), apitest.Held("eu-west", 9), disk(api.Disk{State: api.DiskFull}))
	if all := Assess(s).Troubles; len(all) != 2 || all[0].Kind != api.ProblemDisk || all[1].Kind != api.ProblemLedger {
		t.Errorf("%+v", all)
	}
}

// A recovering origin's offsets are known, and a replica that is ahead is not a loss.
func TestRecoveringOriginIsAssessed(t *testing.T) {
	for last, code := range map[geo.Offset]int{5: 0, 9: 0, 12: 1} {
		if v := Assess(apitest.ThreeRegionStatus(apitest.Held("us-east", last, in(api.LogOpening)), apitest.Held("eu-west", 9))); v.Code != code {
			t.Errorf("the origin ends at %d: %s", last, v.Regions[0].Text)
		}
	}
}

// The leader has the scrub results and another node has the higher offset.
func TestMergeKeepsFieldsKnownToOneNode(t *testing.T) {
	leads := func(s *api.Status) {
		apitest.Held("eu-west", 8, func(l *api.Log) {
			l.Scrub, l.Damaged, l.Ledger = &api.Scrub{Blocks: 7}, geo.Ranges{{First: 1, Last: 1024}}, &api.LedgerCount{Open: 2}
		})(s)
		s.Disks = []api.Disk{{Region: "eu-west", Node: "a", State: api.DiskLow}, {Region: "us-east", Node: "n1", State: api.DiskFull}}
	}
	out := Merge(apitest.ThreeRegionStatus(), []api.Node{apitest.Peer("eu-west", "a"), apitest.Peer("eu-west", "b")},
		[]Response{reported("eu-west", "a", leads), reported("eu-west", "b", apitest.Held("eu-west", 9))})
	l := out.Logs[0]
	if l.Last != 9 || l.Scrub == nil || l.Scrub.Blocks != 7 || l.Ledger == nil || len(l.Damaged) != 1 {
		t.Errorf("%+v", l)
	}
	if len(out.Disks) != 1 || out.Disks[0].Node != "a" {
		t.Errorf("a node may report only its own disk: %+v", out.Disks)
	}
}

// Adding the region restarts its links, so no restart is needed.
func TestRegionThatIsNotAddedYetNeedsNoRestart(t *testing.T) {
	l := api.Link{To: "north", State: api.LinkHalted, Cause: "denied", Reason: "us-east replicates ORDERS@us-east only to regions of the deployment, and north is not one: geomq region add north"}
	if advice := linkAdvice(&l, "ORDERS@us-east"); strings.Contains(advice, "restart") {
		t.Errorf("the advice is %q", advice)
	}
}

func TestRefusalIsCriticalAndReportedOnce(t *testing.T) {
	s := api.Status{Refusals: []api.Refusal{{Region: "us-east", Log: "ORDERS", Why: "its confirmations are slow"}}}
	if got := Critical(&s); len(got) != 1 || !strings.Contains(got[0].Text, "ORDERS refuses publishes in us-east, because its confirmations are slow") {
		t.Errorf("the problems are %+v", got)
	}
	s.Logs = []api.Log{{Log: "ORDERS", Stream: "ORDERS-1@us-east", Origin: "us-east", Region: "us-east", State: api.LogFenced}}
	if got := Critical(&s); len(got) != 1 || got[0].Kind != api.ProblemLog {
		t.Errorf("with a fenced queue, the problems are %+v", got)
	}
}

// running gives eu-west a node of a version.
func running(version string) func(*api.Status) {
	return func(s *api.Status) {
		node := apitest.Peer("eu-west", "a")
		node.Version = version
		at := slices.IndexFunc(s.Regions, func(r api.Region) bool { return r.Name == node.Region })
		s.Regions[at].Nodes = []api.Node{node}
	}
}
