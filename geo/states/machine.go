package states

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"geomq/geo"
)

// ErrPointless goes to who has won a decision that there is no reason for any more.
// The claim is withdrawn.
var ErrPointless = errors.New("there is nothing to decide any more")

const (
	// soon is how many times its patience a region has to stay for its loss not to count
	// as a relapse.
	soon = 4
	// maxRelapses bounds the patience, to 16 times HomeAfter.
	maxRelapses = 4
)

// Machine is one region's part in judging all of them. It is used from one
// goroutine, knows no clock and does no I/O.
type Machine struct {
	cfg    Config
	now    time.Duration
	start  time.Duration
	awake  time.Duration // the start, or the end of the last stall
	own    Own
	heard  map[geo.Region]time.Duration
	sights map[geo.Region]seen
	// decided has those about which there is a decision, or who have joined.
	decided Table
	needed  map[geo.Region]time.Duration // since when somebody else has to stand in
	claims  map[geo.Region]bool          // those under way
	well    time.Duration                // since when the own region is; 0: it isn't
	joining time.Duration                // when Join was said last
	// home is when a region's work was seen to come home, relapses how often it was
	// lost again soon after. Others remember it for who crashes again and again.
	home     map[geo.Region]time.Duration
	relapses map[geo.Region]int
	actions  []Action

	faults       map[geo.Region]*faults // for Self, those of this node only
	abstainUntil time.Duration          // see failed
}

type seen struct {
	Sight
	at time.Duration
}

// New is a machine that was started now, a reading of a clock that never goes back.
func New(cfg Config, now time.Duration) *Machine {
	cfg.Terms = cfg.Terms.withDefaults()
	return &Machine{
		cfg: cfg, now: now, start: now, awake: now, heard: map[geo.Region]time.Duration{}, sights: map[geo.Region]seen{}, decided: Table{},
		needed: map[geo.Region]time.Duration{}, claims: map[geo.Region]bool{},
		home: map[geo.Region]time.Duration{}, relapses: map[geo.Region]int{}, faults: map[geo.Region]*faults{},
	}
}

// Step takes in an event and says what to do.
func (m *Machine) Step(now time.Duration, event Event) []Action {
	m.actions = nil
	m.Advance(now)
	switch e := event.(type) {
	case Heard:
		m.heard[e.From] = max(m.heard[e.From], m.now-max(e.Ago, 0))
	case Told:
		m.told(e.From, e.Sight)
	case Decided:
		m.take(e.Standing)
	case Ended:
		delete(m.claims, e.Region)
	case Tick:
		m.own = e.Own
		m.report(m.cfg.Self, e.Own.Fault)
	}
	m.look()
	for _, region := range m.cfg.Regions {
		m.pursue(region)
	}
	m.join()
	return m.actions
}

// told records a node's sight. A node with a fault does not replace the sight of a working node of its region.
func (m *Machine) told(from geo.Region, s Sight) {
	m.heard[from] = m.now
	m.report(from, s.Fault)
	if last, recent := m.sight(from); s.Fault == "" || !recent || last.Fault != "" {
		m.sights[from] = seen{s, m.now}
	}
}

// Advance moves the clock forward. What the machine slept through says nothing about others:
// their words wait in its sockets, and what they saw is too old.
func (m *Machine) Advance(now time.Duration) {
	if gap := now - m.now; gap > m.cfg.Terms.DownAfter/2 {
		for region := range m.heard {
			m.heard[region] += gap
		}
		for _, f := range m.faults {
			f.since += gap
		}
		m.start, m.awake = m.start+gap, now
		m.sights, m.well = map[geo.Region]seen{}, 0
	}
	m.now = max(m.now, now)
}

// take takes in a decision unless a later one is known.
func (m *Machine) take(s Standing) {
	if old, ok := m.decided[s.Region]; ok && !s.After(old) {
		return
	}
	m.decided[s.Region] = s
	delete(m.needed, s.Region)
	m.remember(s)
}

// remember counts relapses. What is read within Grace of the start happened before.
func (m *Machine) remember(s Standing) {
	at, came := m.home[s.Region]
	switch {
	case m.now-m.start < m.cfg.Terms.Grace:
	case s.State == Up:
		m.home[s.Region] = m.now
	case s.State == Down && came:
		delete(m.home, s.Region)
		m.relapses[s.Region]++
		if m.now-at > soon*m.patience(s.Region)+m.cfg.Terms.DownAfter {
			delete(m.relapses, s.Region)
		}
	}
}

// patience is for how long a region must have been well before its work comes home:
// twice as long after each relapse.
func (m *Machine) patience(region geo.Region) time.Duration {
	relapses := m.relapses[region]
	for _, s := range m.sights {
		relapses = max(relapses, s.Relapses[region])
	}
	return m.cfg.Terms.HomeAfter << min(max(relapses, 0), maxRelapses)
}

// silent tells whether a region has not been heard of for so long.
func (m *Machine) silent(region geo.Region, limit time.Duration) bool {
	if region == m.cfg.Self {
		return false
	}
	if at, ok := m.heard[region]; ok {
		return m.now-at >= limit
	}
	return m.now-m.start >= max(limit, m.cfg.Terms.Grace)
}

// lost tells whether a majority of all voters finds a region silent or impaired.
func (m *Machine) lost(region geo.Region) bool {
	return m.majority(func(voter geo.Region) bool { return m.misses(voter, region) })
}

func (m *Machine) misses(voter, region geo.Region) bool {
	if voter == m.cfg.Self {
		return m.failed(region, m.cfg.Terms.DownAfter)
	}
	s, ok := m.sight(voter)
	return ok && !m.impaired(voter) && slices.Contains(s.Silent, region)
}

// sight is what a voter saw a moment ago.
func (m *Machine) sight(voter geo.Region) (Sight, bool) {
	s, ok := m.sights[voter]
	return s.Sight, ok && m.now-s.at < m.cfg.Terms.SuspectAfter
}

func (m *Machine) majority(says func(geo.Region) bool) bool {
	n, voters := 0, m.cfg.voters()
	for _, v := range voters {
		if says(v) {
			n++
		}
	}
	return n > len(voters)/2
}

// look notes since when the own region is well: its logs are open, and it and a
// majority hear each other.
func (m *Machine) look() {
	hears := func(voter geo.Region) bool {
		s, ok := m.sight(voter)
		return voter == m.cfg.Self || ok && !slices.Contains(s.Silent, m.cfg.Self)
	}
	switch well := m.own.Serves && m.majority(hears); {
	case !well:
		m.well = 0
	case m.well == 0:
		m.well = max(m.now, 1)
	}
}

// pursue claims what there is reason to claim, and withdraws what there isn't.
func (m *Machine) pursue(region geo.Region) {
	alone, wanted := m.wants(region)
	switch {
	case wanted && !m.claims[region]:
		m.claims[region] = true
		m.actions = append(m.actions, Claim{Region: region, Alone: alone})
	case !wanted && m.claims[region]:
		delete(m.claims, region)
		m.actions = append(m.actions, Withdraw{Region: region})
	}
}

func (m *Machine) wants(region geo.Region) (alone, wanted bool) {
	if region == m.cfg.Self {
		return m.wantsHome()
	}
	return m.wantsToStandIn(region)
}

// Win is asked by who has won the claim about a region, and says what to decide
// under that term. The error wraps ErrPointless.
func (m *Machine) Win(region geo.Region, term uint64) (Standing, error) {
	if _, wanted := m.wants(region); !wanted {
		return Standing{}, fmt.Errorf("%w: %s", ErrPointless, m.Table().Of(region))
	}
	s := Standing{Region: region, State: Up, Term: term, StandIn: m.cfg.Self, Reason: "it is well again"}
	switch before := m.decided.Of(region); {
	case region != m.cfg.Self && before.State == Drained:
		// It has handed its work over and is no more lost than it was: whether it was
		// ordered away since it began, it sees by the time.
		s.State, s.Reason, s.Since = Drained, m.why(region), before.Since
	case region != m.cfg.Self:
		s.State, s.Reason, s.Forced = Down, m.why(region), before.Forced
	case m.stranded() || m.deserted():
		s.Reason = "no other region serves any more"
	}
	return s, nil
}

// why tells people why somebody else stands in for a region.
func (m *Machine) why(region geo.Region) string {
	before := m.decided.Of(region)
	switch {
	case before.StandIn != region && before.StandIn != m.cfg.Self:
		const atFirst = "; before, "
		text := fmt.Sprintf("%s, which stood in for it, does not serve any more", before.StandIn)
		if _, reason, again := strings.Cut(before.Reason, atFirst); again {
			return text + atFirst + reason
		} else if before.Reason == "" || strings.HasSuffix(before.Reason, "does not serve any more") {
			return text
		}
		return text + atFirst + before.Reason
	case m.Impairment(region) != "":
		return impairedReason(m.Impairment(region))
	case m.lost(region):
		return "a majority hears nothing of it"
	}
	return fmt.Sprintf("%s hears nothing of it, and failover.on_silence is takeover", m.cfg.Self)
}

// join has the own region take part once it is well and has caught up. Before that
// nobody gives it up: there is nothing to take over.
func (m *Machine) join() {
	_, known := m.decided[m.cfg.Self]
	if known || m.joining > 0 && m.now-m.joining < m.cfg.Terms.Grace || m.well == 0 || m.lags() || !slices.Contains(m.cfg.Regions, m.cfg.Self) {
		return
	}
	m.joining = max(m.now, 1)
	m.actions = append(m.actions, Join{Standing{Region: m.cfg.Self, State: Up, StandIn: m.cfg.Self, Reason: "it has joined"}})
}

// Sight is what to tell the others.
func (m *Machine) Sight() Sight {
	s := Sight{Term: m.decided.Of(m.cfg.Self).Term, Fault: m.own.Fault, Behind: m.own.Behind, Paused: m.own.Paused, Returning: m.returning(), Relapses: maps.Clone(m.relapses)}
	for _, v := range m.cfg.voters() {
		if m.failed(v, m.cfg.Terms.DownAfter) {
			s.Silent = append(s.Silent, v)
		}
		if why := m.Impairment(v); why != "" && v != m.cfg.Self {
			if s.Impaired == nil {
				s.Impaired = map[geo.Region]string{}
			}
			s.Impaired[v] = why
		}
	}
	return s
}

// Decided is what is decided, without what this region sees for itself.
func (m *Machine) Decided() Table { return maps.Clone(m.decided) }

// Table is what is decided, and what this region sees for itself: who is silent and
// not given up, and who is back. It is the caller's to keep.
func (m *Machine) Table() Table {
	table := maps.Clone(m.decided)
	for _, region := range m.cfg.Regions {
		s, known := table[region]
		if !known {
			s = Standing{Region: region, State: Joining, StandIn: region}
		}
		table[region] = m.see(s)
	}
	return table
}

func (m *Machine) see(s Standing) Standing {
	sight, heard := m.sight(s.Region)
	back := heard && sight.Returning || s.Region == m.cfg.Self && m.returning()
	s.Impairment = m.Impairment(s.Region)
	switch {
	case s.State == Up && s.Impairment != "":
		s.State, s.Reason = Suspect, impairedReason(s.Impairment)
	case s.State == Up && m.silent(s.Region, m.cfg.Terms.SuspectAfter):
		s.State, s.Reason = Suspect, fmt.Sprintf("%s hears nothing of it", m.cfg.Self)
	case s.State.Away() && back && s.Impairment == "" && !s.Forced:
		s.State, s.Reason = Returning, m.progress(s.Region)
	}
	return s
}

// progress says how far a region is that is back. Why it was away is over.
func (m *Machine) progress(region geo.Region) string {
	sight, _ := m.sight(region)
	behind, paused := sight.Behind, sight.Paused
	if region == m.cfg.Self {
		behind, paused = m.own.Behind, m.own.Paused
	}
	if behind = slices.DeleteFunc(slices.Clone(behind), func(r geo.Region) bool { return slices.Contains(paused, r) }); len(behind) > 0 {
		return "it is back, and has yet to catch up with " + joined(behind)
	}
	if late := m.lacking(region); len(late) > 0 {
		return fmt.Sprintf("it is back, and waits until its entries are in %s", joined(late))
	}
	return "it is back, and has what others have"
}

func joined(regions []geo.Region) string {
	names := make([]string, len(regions))
	for i, r := range regions {
		names[i] = string(r)
	}
	return strings.Join(names, ", ")
}
