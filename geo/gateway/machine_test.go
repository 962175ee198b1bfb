package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"geomq/geo"
)

// driver runs a Machine with a fake clock. Connections close immediately when requested.
type driver struct {
	t        interface{ Fatalf(string, ...any) }
	m        *Machine
	now      time.Time
	beat     time.Duration
	open     map[string]int
	closed   map[Cause]int
	changes  []Changed
	answers  map[string]bool          // backends that answer probes
	rtts     map[string]time.Duration // round-trip times, 1 ms by default
	entries  []Entry
	answered time.Time
}

func newDriver(t interface{ Fatalf(string, ...any) }, opts Options, backends ...Backend) *driver {
	p := &driver{t: t, m: NewMachine(opts), now: time.Unix(1e9, 0), open: map[string]int{}, closed: map[Cause]int{}, answers: map[string]bool{}}
	p.beat = opts.withDefaults().Beat
	for _, b := range backends {
		p.entries = append(p.entries, Entry{Backend: b})
		p.answers[b.Name] = true
	}
	p.list()
	p.run(time.Second)
	return p
}

func (dr *driver) list() { dr.step(Listed{Entries: slices.Clone(dr.entries)}) }

func (dr *driver) entry(name string) *Entry {
	i := slices.IndexFunc(dr.entries, func(e Entry) bool { return e.Name == name })
	return &dr.entries[i]
}

func (dr *driver) step(e Event) {
	for _, action := range dr.m.Step(dr.now, e) {
		switch a := action.(type) {
		case Changed:
			dr.changes = append(dr.changes, a)
		case Close:
			if a.Count <= 0 || a.Count > dr.open[a.Backend] {
				dr.t.Fatalf("%+v while %d are open", a, dr.open[a.Backend])
			}
			dr.closed[a.Cause] += a.Count
			dr.open[a.Backend] -= a.Count
			for range a.Count {
				dr.step(Closed{Backend: a.Backend})
			}
		}
	}
}

// connect routes a client to the first choice.
func (dr *driver) connect() string {
	chosen := dr.m.Choose()
	if len(chosen) == 0 {
		return ""
	}
	dr.open[chosen[0].Name]++
	dr.step(Opened{Backend: chosen[0].Name})
	return chosen[0].Name
}

// run advances the time. Live backends answer every 500 ms.
func (dr *driver) run(d time.Duration) {
	for end := dr.now.Add(d); dr.now.Before(end); {
		dr.now = dr.now.Add(dr.beat)
		if dr.now.Sub(dr.answered) >= 500*time.Millisecond {
			dr.answered = dr.now
			for _, e := range dr.entries {
				if dr.answers[e.Name] {
					dr.step(Answered{Backend: e.Name, RoundTrip: cmp.Or(dr.rtts[e.Name], time.Millisecond)})
				}
			}
		}
		dr.step(Tick{})
	}
}

func (dr *driver) state(name string) State { return dr.m.backend(name).state }

func (dr *driver) want(name string, state State) {
	if got := dr.state(name); got != state {
		dr.t.Fatalf("%s is %s, not %s: %s", name, got, state, dr.m.backend(name).why)
	}
}

func east(n int) Backend {
	return Backend{Name: fmt.Sprintf("east-%d", n), Region: "us-east", NATS: fmt.Sprintf("10.0.0.%d:4222", n)}
}

func west(n int) Backend {
	return Backend{Name: fmt.Sprintf("west-%d", n), Region: "us-west", NATS: fmt.Sprintf("10.1.0.%d:4222", n)}
}

func TestClientsAreSpreadOverTheBackendsOfTheirRegion(t *testing.T) {
	p := newDriver(t, Options{Region: "us-east"}, west(1), east(1), east(2))
	for range 10 {
		p.connect()
	}
	if p.open["east-1"] != 5 || p.open["east-2"] != 5 {
		t.Errorf("%v", p.open)
	}
}

func TestUnresponsiveBackendLosesClientsAfterDeadAfter(t *testing.T) {
	p := newDriver(t, Options{}, east(1), east(2))
	p.connect()
	p.connect()
	p.answers["east-1"] = false
	p.run(1500 * time.Millisecond)
	if p.open["east-1"] != 1 {
		t.Fatal("the client was moved before DeadAfter")
	}
	if got := p.connect(); got != "east-2" {
		t.Errorf("a new client was routed to %s, which is unresponsive", got)
	}
	p.run(time.Second)
	p.want("east-1", StateDead)
	if p.open["east-1"] != 0 || p.closed[CauseDead] != 1 || len(p.closed) != 1 {
		t.Errorf("open %v, closed %v", p.open, p.closed)
	}
}

func TestClientsStayUntilAnotherBackendIsAvailable(t *testing.T) {
	p := newDriver(t, Options{}, east(1), east(2))
	p.answers["east-2"] = false
	p.run(5 * time.Second)
	p.connect()
	p.answers["east-1"] = false
	p.run(time.Minute)
	if p.open["east-1"] != 1 {
		t.Fatal("a client was disconnected while no other backend was available")
	}
	p.answers["east-2"] = true
	p.run(3 * time.Second) // east-1 gets the same time to answer
	if p.open["east-1"] != 0 || p.connect() != "east-2" {
		t.Errorf("open %v", p.open)
	}
}

func TestOneLostProbeMovesNoClients(t *testing.T) {
	p := newDriver(t, Options{}, east(1), east(2))
	p.connect()
	for range 50 {
		p.answers["east-1"] = !p.answers["east-1"] // it flaps at the period of the probes
		p.run(500 * time.Millisecond)
	}
	if len(p.closed) != 0 {
		t.Errorf("closed %v", p.closed)
	}
}

// An overloaded backend answers probes late but keeps serving. Moved clients would resend messages that it has stored.
func TestBusyBackendKeepsClientsLonger(t *testing.T) {
	p := newDriver(t, Options{Region: "us-east"}, east(1), west(1))
	p.connect()
	p.answers["east-1"] = false
	began := p.now
	for p.open["east-1"] > 0 && p.now.Sub(began) < time.Minute {
		p.step(Flowed{Backend: "east-1"})
		p.run(p.beat)
	}
	if took := p.now.Sub(began); took < 7*time.Second || took > 9*time.Second {
		t.Errorf("the client was disconnected after %s", took)
	}
	p = newDriver(t, Options{Region: "us-east"}, east(1), west(1))
	p.connect()
	p.answers["east-1"] = false
	p.step(Flowed{Backend: "east-1"}) // the last bytes, then nothing
	if p.run(3 * time.Second); p.open["east-1"] > 0 {
		t.Error("a completely unresponsive backend keeps its client")
	}
}

// TestSimultaneousStallMovesNoClients stalls both regions, as on an overloaded machine. One recovers slightly earlier.
func TestSimultaneousStallMovesNoClients(t *testing.T) {
	p := newDriver(t, Options{Region: "us-east"}, east(1), west(1))
	p.connect()
	p.answers["east-1"], p.answers["west-1"] = false, false
	p.run(8 * time.Second)
	p.want("east-1", StateDead)
	p.answers["west-1"] = true
	p.run(time.Second)
	p.answers["east-1"] = true
	p.run(time.Minute)
	if p.open["east-1"] != 1 {
		t.Errorf("closed: %v", p.closed)
	}
}

func TestProbationGrowsForFlappingBackend(t *testing.T) {
	p := newDriver(t, Options{}, east(1), east(2))
	var waits []time.Duration
	for range 5 {
		p.answers["east-1"] = false
		p.run(3 * time.Second)
		p.answers["east-1"] = true
		began := p.now
		for p.state("east-1") != StateUp {
			p.run(p.beat)
			if got := p.connect(); p.state("east-1") != StateUp && got == "east-1" {
				t.Fatal("a client was routed to a backend on probation")
			}
		}
		waits = append(waits, p.now.Sub(began))
	}
	for i := 1; i < len(waits); i++ {
		if waits[i] < 3*waits[i-1]/2 {
			t.Errorf("the backend was used again after %v", waits)
		}
	}
}

func TestGatewayPauseDoesNotFailBackends(t *testing.T) {
	p := newDriver(t, Options{}, east(1), east(2))
	p.connect()
	p.connect()
	p.now = p.now.Add(time.Hour)
	p.step(Tick{})
	p.run(time.Second)
	if len(p.closed) != 0 {
		t.Errorf("after its own pause the gateway closed %v", p.closed)
	}
}

func TestFencedBackendLosesAllClientsImmediately(t *testing.T) {
	p := newDriver(t, Options{}, east(1))
	for range 1000 {
		p.connect()
	}
	p.entry("east-1").Standing = Fenced
	p.list()
	if p.open["east-1"] != 0 || p.closed[CauseFenced] != 1000 || p.connect() != "" {
		t.Errorf("open %v, closed %v", p.open, p.closed)
	}
}

func TestExpiredLeaseClosesConnections(t *testing.T) {
	p := newDriver(t, Options{}, east(1))
	p.connect()
	for range 5 {
		p.entry("east-1").Until = p.now.Add(2 * time.Second)
		p.list()
		p.run(time.Second)
	}
	if len(p.closed) != 0 {
		t.Fatalf("closed %v while the lease was renewed", p.closed)
	}
	p.run(time.Second + p.beat)
	if p.closed[CauseLapsed] != 1 || p.connect() != "" {
		t.Errorf("closed %v, then %s", p.closed, p.state("east-1"))
	}
	p.entry("east-1").Until = p.now.Add(time.Minute)
	p.list()
	if p.connect() != "east-1" {
		t.Error("with a new lease it is not used")
	}
}

// A standalone gateway learns of a lease from the master itself. If the master is paused, its clients must be
// disconnected before it resumes, even if no other backend is available.
func TestLeaseExpiryDisconnectsClientsOfPausedMaster(t *testing.T) {
	p := newDriver(t, Options{}, east(1))
	p.connect()
	renew := func() { p.step(Readiness{Backend: "east-1", Ready: true, Until: p.now.Add(2 * time.Second)}) }
	for range 5 {
		renew()
		p.run(time.Second)
	}
	if len(p.closed) != 0 {
		t.Fatalf("closed %v while the lease was renewed", p.closed)
	}
	p.answers["east-1"] = false
	p.run(time.Second + p.beat)
	if p.closed[CauseLapsed] != 1 {
		t.Errorf("closed %v, then %s", p.closed, p.state("east-1"))
	}
	p.run(time.Minute)
	p.answers["east-1"] = true
	p.run(time.Second)
	if at := p.connect(); at != "" {
		t.Errorf("a client was routed to %s, which has just resumed", at)
	}
	renew()
	if p.connect() != "east-1" {
		t.Error("with a new lease it is not used")
	}
	p.run(5 * time.Second)
	if p.connect() != "east-1" {
		t.Error("the backend answers probes, but is not used because its admin API is unreachable")
	}
}

func TestMasterWithSlowAdminAPIKeepsClients(t *testing.T) {
	p := newDriver(t, Options{}, east(1))
	p.connect()
	p.step(Readiness{Backend: "east-1", Ready: true, Until: p.now.Add(2 * time.Second)})
	p.run(10 * time.Second)
	if len(p.closed) != 0 || p.connect() != "east-1" {
		t.Errorf("closed %v, %s, though it has answered every probe", p.closed, p.state("east-1"))
	}
}

func TestDrainIsRateLimitedAndNeedsAlternative(t *testing.T) {
	p := newDriver(t, Options{Rate: 10}, east(1))
	for range 50 {
		p.connect()
	}
	p.entry("east-1").Standing = Draining
	p.list()
	p.run(10 * time.Second)
	if p.open["east-1"] != 50 {
		t.Fatalf("%d clients remain although no backend can accept the others", p.open["east-1"])
	}
	p.entries = append(p.entries, Entry{Backend: east(2)})
	p.answers["east-2"] = true
	p.list()
	p.run(2500 * time.Millisecond)
	if left := p.open["east-1"]; left < 15 || left > 35 {
		t.Errorf("after 2.5 s at 10 a second %d of 50 are left", left)
	}
	p.run(5 * time.Second)
	if p.open["east-1"] != 0 || p.closed[CauseDrained] != 50 {
		t.Errorf("open %v, closed %v", p.open, p.closed)
	}
}

func TestLameDuckBackendIsDrained(t *testing.T) {
	p := newDriver(t, Options{}, east(1), east(2))
	p.connect()
	p.answers["east-1"] = false // only the explicit event below
	p.step(Answered{Backend: "east-1", Leaving: true})
	p.want("east-1", StateDraining)
	p.run(p.beat)
	if p.closed[CauseDrained] != 1 {
		t.Errorf("closed %v", p.closed)
	}
}

func TestUnlistedBackendIsDrainedAndRemoved(t *testing.T) {
	p := newDriver(t, Options{}, east(1), east(2))
	p.connect()
	p.entries = p.entries[1:]
	p.list()
	p.run(time.Second)
	if p.open["east-1"] != 0 || p.m.backend("east-1") != nil {
		t.Errorf("open %v", p.open)
	}
}

func TestReadinessIsDebounced(t *testing.T) {
	p := newDriver(t, Options{}, east(1), east(2))
	p.step(Readiness{Backend: "east-1", Ready: true})
	p.connect()
	p.step(Readiness{Backend: "east-1", Ready: false, Why: "ORDERS@us-east is not open"})
	p.run(time.Second)
	p.step(Readiness{Backend: "east-1", Ready: true})
	p.run(5 * time.Second)
	if len(p.closed) != 0 {
		t.Fatalf("a brief readiness failure caused %v", p.closed)
	}
	p.step(Readiness{Backend: "east-1", Ready: false, Why: "ORDERS@us-east is not open"})
	p.run(3 * time.Second)
	p.want("east-1", StateUnready)
	if p.closed[CauseUnready] != 1 || p.connect() != "east-2" {
		t.Errorf("closed %v", p.closed)
	}
}

func TestClientsFailOverAndFailBackGradually(t *testing.T) {
	p := newDriver(t, Options{Region: "us-east", Prefer: []geo.Region{"eu", "us-west"}, HomeAfter: 10 * time.Second, Rate: 10}, east(1), west(1))
	for range 20 {
		p.connect()
	}
	p.step(Refused{Backend: "east-1"})
	p.answers["east-1"] = false
	for range 20 {
		if got := p.connect(); got != "west-1" {
			t.Fatalf("a client was routed to %s", got)
		}
	}
	p.run(5 * time.Second)
	p.answers["east-1"] = true
	p.run(10 * time.Second)
	if p.closed[CauseFailback] != 0 {
		t.Fatal("clients failed back before HomeAfter")
	}
	p.run(time.Second)
	if home := p.closed[CauseFailback]; home == 0 || home > 15 {
		t.Errorf("%d of 20 failed back in about a second, at 10 per second", home)
	}
	p.run(5 * time.Second)
	if p.open["west-1"] != 0 {
		t.Errorf("open %v", p.open)
	}
}

// The local region is down, and the nearer of the two others changes every minute. New clients follow, and connected
// ones stay.
func TestRTTJitterMovesNoClients(t *testing.T) {
	eu := Backend{Name: "eu-1", Region: "eu", NATS: "10.2.0.1:4222"}
	p := newDriver(t, Options{Region: "us-east", HomeAfter: 10 * time.Second}, east(1), west(1), eu)
	p.answers["east-1"] = false
	p.run(5 * time.Second)
	chosen := map[string]bool{}
	for minute := range 10 {
		p.rtts = map[string]time.Duration{"west-1": 20 * time.Millisecond, "eu-1": time.Duration(5+30*(minute%2)) * time.Millisecond}
		p.run(time.Minute)
		chosen[p.connect()] = true
	}
	if len(chosen) != 2 || len(p.closed) != 0 {
		t.Errorf("clients were routed to %v, and were moved: %v", chosen, p.closed)
	}
}

func TestStayDisablesFailback(t *testing.T) {
	p := newDriver(t, Options{Region: "us-east", HomeAfter: time.Second, Stay: true}, east(1), west(1))
	p.step(Refused{Backend: "east-1"})
	if got := p.connect(); got != "west-1" {
		t.Fatalf("a client was routed to %s", got)
	}
	p.run(time.Minute)
	if len(p.closed) != 0 {
		t.Errorf("closed %v", p.closed)
	}
}

func TestRegionsAreOrderedByRTTWithHysteresis(t *testing.T) {
	p := newDriver(t, Options{Stay: true}, east(1), west(1))
	rtt := func(e, w time.Duration) {
		for range 40 {
			p.step(Answered{Backend: "east-1", RoundTrip: e})
			p.step(Answered{Backend: "west-1", RoundTrip: w})
		}
	}
	rtt(80*time.Millisecond, 20*time.Millisecond)
	if got := p.m.Choose()[0].Name; got != "west-1" {
		t.Errorf("of 80 and 20 ms it chose %s", got)
	}
	rtt(19*time.Millisecond, 20*time.Millisecond)
	if got := p.m.Choose()[0].Name; got != "west-1" {
		t.Errorf("a difference of one millisecond changed the choice to %s", got)
	}
	rtt(5*time.Millisecond, 20*time.Millisecond)
	if got := p.m.Choose()[0].Name; got != "east-1" {
		t.Errorf("of 5 and 20 ms it chose %s", got)
	}
}

func TestDeadBackendsAreTheLastResort(t *testing.T) {
	p := newDriver(t, Options{}, east(1), east(2))
	p.answers["east-1"], p.answers["east-2"] = false, false
	p.run(5 * time.Second)
	if len(p.m.Choose()) != 2 || p.m.Serves() {
		t.Error("dead backends are not tried as a last resort")
	}
}

// Under random faults, no client is routed to an excluded backend; a stable backend in the best region loses no
// clients; dead, fenced and lapsed backends keep none; and each change is reported once.
func TestMachineInvariantsUnderRandomFaults(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := newDriver(t, Options{Region: "us-east", HomeAfter: 5 * time.Second}, east(1), east(2), west(1))
		names := []string{"east-1", "east-2", "west-1"}
		steady := rapid.SampledFrom(names[:2]).Draw(t, "steady")
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			name := rapid.SampledFrom(names).Draw(t, "name")
			held := p.open[steady]
			if name != steady {
				injectFault(t, p, name)
			}
			p.run(time.Duration(rapid.IntRange(0, 12).Draw(t, "time")) * p.beat)
			if p.open[steady] < held {
				t.Fatalf("a steady backend lost clients: %v", p.closed)
			}
			for range rapid.IntRange(0, 3).Draw(t, "clients") {
				p.connect()
			}
			p.check(t, names)
		}
	})
}

func injectFault(t *rapid.T, p *driver, name string) {
	switch rapid.SampledFrom([]string{"silent", "well", "refuse", "fence", "drain", "serve", "lease", "unready", "ready", "missed"}).Draw(t, "harm") {
	case "silent":
		p.answers[name] = false
	case "well":
		p.answers[name] = true
	case "refuse":
		p.answers[name] = false
		p.step(Refused{Backend: name})
	case "fence":
		p.entry(name).Standing = Fenced
	case "drain":
		p.entry(name).Standing = Draining
	case "serve":
		p.entry(name).Standing, p.entry(name).Until = Serving, time.Time{}
	case "lease":
		p.entry(name).Until = p.now.Add(time.Second)
	case "unready":
		p.step(Readiness{Backend: name})
	case "ready":
		p.step(Readiness{Backend: name, Ready: true})
	case "missed":
		p.step(Missed{Backend: name})
	}
	p.list()
}

func (dr *driver) check(t *rapid.T, names []string) {
	for _, b := range dr.m.Choose() {
		if s := dr.state(b.Name); s == StateFenced || s == StateLapsed || s == StateDraining {
			t.Fatalf("%s, which is %s, was chosen", b.Name, s)
		}
	}
	for _, name := range names {
		h := dr.m.backend(name)
		if h.open != dr.open[name] || h.ending != 0 {
			t.Fatalf("%s: the machine counts %d and %d, want %d", name, h.open, h.ending, dr.open[name])
		}
		gone := h.state == StateFenced || h.state == StateLapsed || h.state == StateDead && dr.m.hasAlternative(h)
		if gone && h.open > 0 {
			t.Fatalf("%s is %s and keeps %d clients", name, h.state, h.open)
		}
	}
	for _, c := range dr.changes {
		if c.From == c.To {
			t.Fatalf("%+v is no change", c)
		}
	}
}

// While a returning region catches up, it keeps its clients. The others fail back once it is up and has been healthy
// for long enough.
func TestClientsFailBackAfterRegionCatchesUp(t *testing.T) {
	p := newDriver(t, Options{Region: "us-east", HomeAfter: 10 * time.Second}, east(1), west(1))
	if at := p.connect(); at != "east-1" {
		t.Fatalf("started at %s", at)
	}
	p.entry("east-1").Standing = Returning
	p.list()
	if at := p.connect(); at != "west-1" {
		t.Errorf("a new client was routed to %q, which has not caught up", at)
	}
	p.run(time.Minute)
	if p.open["east-1"] != 1 || p.open["west-1"] != 1 {
		t.Errorf("clients were moved while the region caught up: %v", p.open)
	}
	p.answers["west-1"] = false
	p.run(5 * time.Second)
	if at := p.connect(); at != "east-1" {
		t.Errorf("with no other backend, a client was routed to %q", at)
	}
	p.answers["west-1"] = true
	p.run(time.Minute)
	p.entry("east-1").Standing = Serving
	p.list()
	p.run(11 * time.Second)
	if p.open["west-1"] != 0 {
		t.Errorf("clients are still away: %v", p.open)
	}
}

// A node that is fetching its logs rejects every publish, possibly for hours. A region that is on probation or is
// catching up accepts them, so it is the better choice even if it is remote.
func TestUnreadyLocalBackendRanksBelowDegradedRemoteBackend(t *testing.T) {
	for state, degrade := range map[State]func(*driver){
		StateReturning: func(p *driver) {
			p.entry("west-1").Standing = Returning
			p.list()
		},
		StateRecovering: func(p *driver) {
			for range 4 { // a probation of 16 s
				p.step(Refused{Backend: "west-1"})
				p.run(time.Second)
			}
		},
	} {
		p := newDriver(t, Options{Region: "us-east"}, east(1), west(1))
		p.connect()
		degrade(p)
		p.step(Readiness{Backend: "east-1", Why: "its log is not open"})
		p.run(3 * time.Second)
		p.want("west-1", state)
		if p.closed[CauseUnready] != 1 {
			t.Errorf("west-1 is %s: the client stays on the unready backend", state)
		}
		if got := p.connect(); got != "west-1" {
			t.Errorf("west-1 is %s: a new client was routed to %s", state, got)
		}
	}
}

func TestClientsLeaveAnIsolatedRegionOnlyForABetterOne(t *testing.T) {
	const connected, asynchronous, refusing answers = "w", "d", "r"
	p := newDriver(t, Options{Region: "us-east"}, east(1), west(1))
	report := func(name string, state answers) { p.step(state.readiness(name)) }
	report("east-1", connected)
	report("west-1", connected)
	p.connect()

	for _, step := range []struct {
		east, west answers
		after      time.Duration
		want       string
	}{
		{refusing, connected, time.Second, "east-1"}, // the regions notice a partition at slightly different times
		{refusing, refusing, time.Minute, "east-1"},
		{refusing, asynchronous, 5 * time.Second, "west-1"},
		{asynchronous, connected, time.Minute, "west-1"},
		{connected, connected, 5 * time.Second, "west-1"},
		{connected, connected, time.Minute, "east-1"},
	} {
		report("east-1", step.east)
		report("west-1", step.west)
		p.run(step.after)
		if p.open["east-1"]+p.open["west-1"] == 0 {
			p.connect()
		}
		if p.open[step.want] != 1 {
			t.Fatalf("after %+v, the client is at %v", step, p.open)
		}
	}
}
