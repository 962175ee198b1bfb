package gateway

import (
	"sync/atomic"
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/serving"
	"geomq/geo/states"
)

// answers are a region's answers for the logs A and B, as one letter each: works, degraded, refuses, closed, or - if it
// does not store the log.
type answers string

func (a answers) readiness(backend string) Readiness {
	kinds := map[rune]serving.Answer{
		'w': serving.Full(), 'd': {Accepts: true, Delivers: true, Degraded: true}, 'r': {Delivers: true}, 'c': {},
	}
	e := Readiness{Backend: backend, Ready: true, report: &serving.Report{State: states.Up, Logs: map[geo.LogName]serving.Log{}}}
	for i, letter := range a {
		if answer, stored := kinds[letter]; stored {
			e.report.Logs[geo.LogName(rune('A'+i))] = serving.Log{Answer: answer}
		}
		e.Ready = e.Ready && letter != 'c'
	}
	return e
}

var threeBackends = []Backend{east(1), west(1), {Name: "south-1", Region: "ap-south", NATS: "10.2.0.1:4222"}}

func newThreeRegions(t *testing.T) *driver {
	return newDriver(t, Options{Region: "us-east", Prefer: []geo.Region{"us-west"}, HomeAfter: 10 * time.Second}, threeBackends...)
}

func (dr *driver) report(all ...answers) {
	for i, a := range all {
		dr.step(a.readiness(threeBackends[i].Name))
	}
}

func (dr *driver) wantDestination(from string, logs logSet, want string) {
	if to, _ := dr.m.destination(dr.m.backend(from), logs); to.Name != want {
		dr.t.Fatalf("a client of %q at %s belongs at %s, not at %s", logs, from, want, to.Name)
	}
}

func TestClientsMoveAccordingToTheirLogs(t *testing.T) {
	for name, c := range map[string]struct {
		regions      []answers
		a, b, unseen string // the backends for clients of A, of B, and with unknown logs
	}{
		"a log continues asynchronously":  {[]answers{"wd", "w-", "w-"}, "east-1", "east-1", "east-1"},
		"one log refuses":                 {[]answers{"wr", "ww", "ww"}, "east-1", "west-1", "west-1"},
		"the next region refuses too":     {[]answers{"wr", "wr", "ww"}, "east-1", "south-1", "south-1"},
		"no region serves both":           {[]answers{"wr", "-w", "w-"}, "east-1", "west-1", "east-1"},
		"all refuse":                      {[]answers{"wr", "wr", "wr"}, "east-1", "east-1", "east-1"},
		"the region is cut off":           {[]answers{"dr", "ww", "ww"}, "west-1", "west-1", "west-1"},
		"an unready node has a local log": {[]answers{"wc", "-w", "-w"}, "east-1", "west-1", "east-1"},
		"others store further logs":       {[]answers{"w-", "ww", "ww"}, "east-1", "east-1", "east-1"},
	} {
		t.Run(name, func(t *testing.T) {
			dr := newThreeRegions(t)
			dr.connect()
			dr.report(c.regions...)
			dr.run(time.Minute)
			for logs, want := range map[logSet]string{"A": c.a, "B": c.b, "A B": c.unseen, allLogs: c.unseen} {
				dr.wantDestination("east-1", logs, want)
				dr.wantDestination(want, logs, want)
			}
			if dr.open["east-1"] == 0 {
				dr.connect()
			}
			if dr.open[c.unseen] != 1 {
				t.Errorf("a connection with unknown logs is at %v", dr.open)
			}
		})
	}
}

// A client that cannot be moved is disconnected, and its next connection is routed without knowing its logs.
func TestReconnectNeverMakesAClientWorseOffAndNeverRepeats(t *testing.T) {
	var all []answers
	for _, a := range "wrc-" {
		for _, b := range "wdr-" {
			all = append(all, answers([]rune{a, b}))
		}
	}
	for i := range len(all) * len(all) * len(all) {
		regions := []answers{all[i%len(all)], all[i/len(all)%len(all)], all[i/len(all)/len(all)]}
		dr := newDriver(t, Options{Region: "us-east", HomeAfter: time.Millisecond}, threeBackends...)
		dr.report(regions...)
		next := dr.m.backend(dr.m.Choose()[0].Name)
		for _, from := range dr.m.backends {
			for _, logs := range []logSet{"A", "B", allLogs} {
				if !dr.m.mayReconnect(from, logs) {
					continue
				}
				if from == next {
					t.Fatalf("with %v, a client of %q reconnects to %s for ever", regions, logs, from.Name)
				}
				for _, name := range dr.m.namesOf(logs, from) {
					if from.answers.report.Logs[name].Accepts && !next.answers.report.Logs[name].Accepts {
						t.Fatalf("with %v, a client of %q loses %s between %s and %s", regions, logs, name, from.Name, next.Name)
					}
				}
			}
		}
	}
}

func TestOnlyTheClientsOfARecoveredLogWaitBeforeTheyFailBack(t *testing.T) {
	dr := newThreeRegions(t)
	dr.report("wr", "ww", "ww")
	dr.run(time.Minute)
	dr.report("ww")
	dr.run(5 * time.Second)
	dr.wantDestination("west-1", "A", "east-1")
	dr.wantDestination("west-1", "B", "west-1")
	dr.run(6 * time.Second)
	dr.wantDestination("west-1", "B", "east-1")
}

// A reload adds B to all regions, and a cluster needs longer than a single broker to open it.
func TestAddedLogMovesNoClientsWhileItOpens(t *testing.T) {
	addLog := func(t *testing.T) *driver {
		dr := newThreeRegions(t)
		dr.report("w-", "w-", "w-")
		dr.run(time.Minute)
		dr.report("wr", "ww", "ww")
		dr.run(30 * time.Second)
		dr.wantDestination("east-1", allLogs, "east-1")
		if got := dr.connect(); got != "east-1" {
			t.Fatalf("a new connection is routed to %s", got)
		}
		return dr
	}
	t.Run("it never opens", func(t *testing.T) {
		dr := addLog(t)
		dr.run(31 * time.Second)
		dr.wantDestination("east-1", "B", "west-1")
	})
	t.Run("it opens and then refuses", func(t *testing.T) {
		dr := addLog(t)
		dr.report("ww")
		dr.report("wr")
		dr.run(3 * time.Second)
		dr.wantDestination("east-1", "B", "west-1")
	})
}

func TestReloadOfOneBrokerMovesNoClientsOfAnother(t *testing.T) {
	dr := newDriver(t, Options{Region: "us-east"}, east(1), east(2), west(1))
	dr.step(answers("ww").readiness("west-1"))
	dr.step(answers("w-").readiness("east-2"))
	dr.step(answers("ww").readiness("east-1"))
	dr.run(time.Minute)
	dr.wantDestination("east-2", allLogs, "east-2")
}

// A slave reports no logs, so all of them appear with its election.
func TestLogsOfANewMasterDoNotCountAsAdded(t *testing.T) {
	dr := newThreeRegions(t)
	dr.report("ww", "ww", "ww")
	dr.step(Readiness{Backend: "east-1"})
	dr.run(time.Minute)
	dr.report("wr")
	dr.run(20 * time.Second)
	dr.wantDestination("east-1", "B", "west-1")
}

func TestClientWithoutLogsLeavesOnlyAnIsolatedRegion(t *testing.T) {
	dr := newThreeRegions(t)
	dr.report("wr", "ww", "ww")
	dr.run(time.Minute)
	dr.wantDestination("east-1", noLogs, "east-1")
	dr.wantDestination("west-1", noLogs, "west-1") // it has just connected, and may be about to use B
	dr.m.reports["us-east"].Isolated = true
	dr.wantDestination("east-1", noLogs, "west-1")
}

func TestEndOfAPartitionMovesNoClients(t *testing.T) {
	dr := newThreeRegions(t)
	dr.report("wr", "wr", "w-")
	dr.run(time.Minute)
	dr.report("wr", "ww")
	dr.run(time.Second)
	dr.wantDestination("east-1", "B", "east-1")
}

func TestClientsOfADeadRegionFindTheirLogs(t *testing.T) {
	dr := newThreeRegions(t)
	dr.report("ww", "w-", "-w")
	dr.answers["east-1"] = false
	dr.run(time.Minute)
	dr.wantDestination(dr.connect(), "A", "west-1")
	dr.wantDestination(dr.connect(), "B", "south-1")
}

func TestClientsStayIfANodeWithoutAReportMayLackTheirLog(t *testing.T) {
	dr := newDriver(t, Options{Region: "us-east"}, east(1), west(1))
	dr.entry("west-1").MissingLogs = 1
	dr.list()
	dr.step(answers("d").readiness("east-1"))
	dr.step(Readiness{Backend: "west-1", Ready: true})
	dr.run(time.Minute)
	dr.wantDestination("east-1", allLogs, "east-1")
}

func TestNewConnectionPrefersAnUnreadyNodeThatServesMoreLogs(t *testing.T) {
	dr := newThreeRegions(t)
	dr.report("wc", "--", "--")
	dr.run(time.Minute)
	if got := dr.connect(); got != "east-1" {
		t.Errorf("it is routed to %s", got)
	}
}

func TestNodeWithoutAReportIsNotCreditedWithALogThatItMayLack(t *testing.T) {
	dr := newThreeRegions(t)
	dr.entry("west-1").MissingLogs = 1
	dr.entry("south-1").MissingLogs = 1
	dr.list()
	dr.report("ww", "w-")
	dr.step(Readiness{Backend: "south-1", Ready: true})
	dr.answers["east-1"] = false
	dr.run(time.Minute)
	dr.wantDestination("west-1", allLogs, "west-1")
}

func TestClientsLeaveAMasterThatRefusesTheirLog(t *testing.T) {
	dr := newThreeRegions(t)
	dr.entry("east-1").Until = dr.now.Add(time.Hour)
	dr.entry("west-1").Standing = Draining
	dr.entry("south-1").Standing = Draining
	dr.list()
	dr.report("cc", "ww", "ww")
	dr.run(5 * time.Second)
	dr.wantDestination("east-1", "B", "east-1") // it has just been elected

	dr.report("wr")
	dr.m.reports["us-west"].State = states.Drained
	dr.run(time.Minute)
	dr.wantDestination("east-1", "B", "south-1")
	dr.report("ww")
	dr.run(time.Minute)
	dr.want("south-1", StateDraining)
}

func TestTrackerRecordsTheLogsThatAClientUses(t *testing.T) {
	var index atomic.Pointer[logIndex]
	complete := newLogIndex(map[geo.Region]*serving.Report{"us-east": {Logs: map[geo.LogName]serving.Log{
		"A": {Topics: []geo.Topic{"shop.a.>"}}, "B": {Topics: []geo.Topic{"shop.b.*", "b"}, Aliases: []string{"bills"}},
	}}}, "us-east")
	for text, want := range map[string]logSet{
		"PUB shop.a.x 0\r\n\r\n":                                  "A",
		"HPUB later.shop.b.x reply 0 0\r\n\r\n":                   "B",
		"PUB b 0\r\n\r\nPUB shop.a.x 0\r\n\r\n":                   "A B",
		"PUB $JS.API.CONSUMER.INFO.bills.c reply 0\r\n\r\n":       "B",
		"SUB shop.> 1\r\n":                                        "A B",
		"SUB *.a.x 1\r\n":                                         "A",
		"PUB $JS.API.CONSUMER.MSG.NEXT.A.B reply 0\r\n\r\n":       "A",
		"PUB $JS.hub.API.STREAM.INFO.B-3@us-east reply 0\r\n\r\n": "B",
		"SUB _INBOX.x.* 1\r\nPUB shop.c 0\r\n\r\nPUB A 0\r\n\r\n": allLogs,
	} {
		for _, initial := range []*logIndex{complete, {}} {
			index.Store(initial)
			tr := newTracker([]byte("CONNECT {}\r\n"))
			tr.usage.index = &index
			tr.observeClient([]byte(text), false)
			index.Store(complete)
			if got := tr.usage.current(); got != want {
				t.Errorf("%q uses %q, not %q; the index was complete: %t", text, want, got, initial.complete)
			}
		}
	}
}
