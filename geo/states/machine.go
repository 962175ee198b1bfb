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

// ErrObsolete is returned by Win if the decision is no longer needed. The claim is then withdrawn.
var ErrObsolete = errors.New("there is nothing to decide any more")

const (
	// relapseFactor times the failback delay is how long a region must stay up for a failure not to count as a relapse.
	relapseFactor = 4
	// maxRelapses limits the failback delay to 16 times HomeAfter.
	maxRelapses = 4
)

// Machine is one voter's failure detector and failover logic. It uses no clock, does no I/O, and is not safe for
// concurrent use.
type Machine struct {
	cfg      Config
	now      time.Duration
	start    time.Duration
	awake    time.Duration // the start, or the end of the last stall
	own      Own
	lastSeen map[geo.Region]time.Duration
	reports  map[geo.Region]seen
	// decided holds the regions that have joined or have a decision.
	decided      Table
	needed       map[geo.Region]time.Duration // when a takeover became necessary
	claims       map[geo.Region]bool          // claims in progress
	healthySince time.Duration                // when this region became healthy, or 0
	joining      time.Duration                // time of the last Join
	// failedBack is when each region was seen to fail back, and relapses how often it failed soon afterwards. Other
	// regions remember this for a region that is in a crash loop.
	failedBack map[geo.Region]time.Duration
	relapses   map[geo.Region]int
	actions    []Action

	faults       map[geo.Region]*faults // for Self, those of this node only
	abstainUntil time.Duration          // see failed
}

type seen struct {
	HealthReport
	at time.Duration
}

// New returns a Machine that starts at now, a reading of a monotonic clock.
func New(cfg Config, now time.Duration) *Machine {
	cfg.Terms = cfg.Terms.withDefaults()
	return &Machine{
		cfg: cfg, now: now, start: now, awake: now, lastSeen: map[geo.Region]time.Duration{}, reports: map[geo.Region]seen{}, decided: Table{},
		needed: map[geo.Region]time.Duration{}, claims: map[geo.Region]bool{},
		failedBack: map[geo.Region]time.Duration{}, relapses: map[geo.Region]int{}, faults: map[geo.Region]*faults{},
	}
}

// Step applies an event and returns the resulting actions.
func (m *Machine) Step(now time.Duration, event Event) []Action {
	m.actions = nil
	m.Advance(now)
	switch e := event.(type) {
	case Seen:
		m.lastSeen[e.From] = max(m.lastSeen[e.From], m.now-max(e.Ago, 0))
	case Reported:
		m.onReport(e.From, e.Sight)
	case Decided:
		m.apply(e.Standing)
	case Ended:
		delete(m.claims, e.Region)
	case Tick:
		m.own = e.Own
		m.report(m.cfg.Self, e.Own.Fault)
	case RegionsChanged:
		m.setRegions(e.Regions)
	}
	m.updateHealth()
	for _, region := range m.cfg.Regions {
		m.updateClaim(region)
	}
	m.join()
	return m.actions
}

// setRegions withdraws the claims for removed regions. A new region has DownAfter to make contact.
func (m *Machine) setRegions(regions []geo.Region) {
	for _, region := range m.cfg.Regions {
		if slices.Contains(regions, region) {
			continue
		}
		if m.claims[region] {
			m.actions = append(m.actions, Withdraw{Region: region})
		}
		delete(m.claims, region)
		delete(m.needed, region)
	}
	for _, region := range regions {
		if !slices.Contains(m.cfg.Regions, region) {
			m.lastSeen[region] = m.now
		}
	}
	m.cfg.Regions = regions
}

// onReport records a node's report. A node with a fault does not replace the report of a working node of its region.
func (m *Machine) onReport(from geo.Region, s HealthReport) {
	m.lastSeen[from] = m.now
	m.report(from, s.Fault)
	if last, recent := m.healthReport(from); s.Fault == "" || !recent || last.Fault != "" {
		m.reports[from] = seen{s, m.now}
	}
}

// Advance moves the clock forward. A stall of this process does not count against other regions, whose messages may be
// waiting in socket buffers. Their earlier reports are discarded as stale.
func (m *Machine) Advance(now time.Duration) {
	if gap := now - m.now; gap > m.cfg.Terms.DownAfter/2 {
		for region := range m.lastSeen {
			m.lastSeen[region] += gap
		}
		for _, f := range m.faults {
			f.since += gap
		}
		m.start, m.awake = m.start+gap, now
		m.reports, m.healthySince = map[geo.Region]seen{}, 0
	}
	m.now = max(m.now, now)
}

// apply records a decision unless a later one is known.
func (m *Machine) apply(s Decision) {
	if old, ok := m.decided[s.Region]; ok && !s.After(old) {
		return
	}
	m.decided[s.Region] = s
	delete(m.needed, s.Region)
	m.trackRelapses(s)
}

// trackRelapses counts relapses. Decisions read within Grace of the start are history, and are ignored.
func (m *Machine) trackRelapses(s Decision) {
	at, came := m.failedBack[s.Region]
	switch {
	case m.now-m.start < m.cfg.Terms.Grace:
	case s.State == Up:
		m.failedBack[s.Region] = m.now
	case s.State == Down && came:
		delete(m.failedBack, s.Region)
		m.relapses[s.Region]++
		if m.now-at > relapseFactor*m.failbackDelay(s.Region)+m.cfg.Terms.DownAfter {
			delete(m.relapses, s.Region)
		}
	}
}

// failbackDelay returns how long a region must be healthy before it fails back. It doubles with each relapse.
func (m *Machine) failbackDelay(region geo.Region) time.Duration {
	relapses := m.relapses[region]
	for _, s := range m.reports {
		relapses = max(relapses, s.Relapses[region])
	}
	return m.cfg.Terms.HomeAfter << min(max(relapses, 0), maxRelapses)
}

// silent reports whether a region has been unreachable for limit.
func (m *Machine) silent(region geo.Region, limit time.Duration) bool {
	if region == m.cfg.Self {
		return false
	}
	if at, ok := m.lastSeen[region]; ok {
		return m.now-at >= limit
	}
	return m.now-m.start >= max(limit, m.cfg.Terms.Grace)
}

// lost reports whether a majority of voters considers a region unreachable or impaired.
func (m *Machine) lost(region geo.Region) bool {
	return m.majority(func(voter geo.Region) bool { return m.misses(voter, region) })
}

func (m *Machine) misses(voter, region geo.Region) bool {
	if voter == m.cfg.Self {
		return m.failed(region, m.cfg.Terms.DownAfter)
	}
	s, ok := m.healthReport(voter)
	return ok && !m.impaired(voter) && slices.Contains(s.Silent, region)
}

// healthReport returns a voter's last report, and whether it is recent.
func (m *Machine) healthReport(voter geo.Region) (HealthReport, bool) {
	s, ok := m.reports[voter]
	return s.HealthReport, ok && m.now-s.at < m.cfg.Terms.SuspectAfter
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

// updateHealth tracks since when this region has been healthy: its logs are open, and it has two-way connectivity with
// a majority.
func (m *Machine) updateHealth() {
	reachable := func(voter geo.Region) bool {
		if voter == m.cfg.Self {
			return true
		}
		report, ok := m.healthReport(voter)
		return ok && !slices.Contains(report.Silent, m.cfg.Self)
	}
	switch healthy := m.own.Serves && m.majority(reachable); {
	case !healthy:
		m.healthySince = 0
	case m.healthySince == 0:
		m.healthySince = max(m.now, 1)
	}
}

// updateClaim starts or withdraws the claim for a region as needed.
func (m *Machine) updateClaim(region geo.Region) {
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
		return m.wantsFailback()
	}
	return m.wantsTakeover(region)
}

// Win returns the decision to record for a region after a claim was won in the given term. The error wraps ErrObsolete.
func (m *Machine) Win(region geo.Region, term uint64) (Decision, error) {
	if _, wanted := m.wants(region); !wanted {
		return Decision{}, fmt.Errorf("%w: %s", ErrObsolete, m.Table().Of(region))
	}
	s := Decision{Region: region, State: Up, Term: term, StandIn: m.cfg.Self, Reason: "it is healthy again"}
	switch before := m.decided.Of(region); {
	case region != m.cfg.Self && before.State == Drained:
		// The region stays drained rather than down. It uses Since to determine whether it has restarted since the
		// drain.
		s.State = Drained
		s.Reason = m.why(region)
		s.Since = before.Since
	case region != m.cfg.Self:
		s.State = Down
		s.Reason = m.why(region)
		s.Forced = before.Forced
	case m.stranded() || m.failoverRegionFailed():
		s.Reason = "no other region is serving"
	}
	return s, nil
}

// why returns the human-readable reason for a failover.
func (m *Machine) why(region geo.Region) string {
	before := m.decided.Of(region)
	switch {
	case before.StandIn != region && before.StandIn != m.cfg.Self:
		const atFirst = "; before, "
		text := fmt.Sprintf("its failover region %s does not serve any more", before.StandIn)
		if _, reason, again := strings.Cut(before.Reason, atFirst); again {
			return text + atFirst + reason
		} else if before.Reason == "" || strings.HasSuffix(before.Reason, "does not serve any more") {
			return text
		}
		return text + atFirst + before.Reason
	case m.Impairment(region) != "":
		return impairedReason(m.Impairment(region))
	case m.lost(region):
		return "a majority cannot reach it"
	}
	return fmt.Sprintf("%s cannot reach it, and failover.on_silence is takeover", m.cfg.Self)
}

// join makes this region participate once it is healthy and has caught up. Until then it cannot be declared down, since
// there is nothing to take over.
func (m *Machine) join() {
	_, known := m.decided[m.cfg.Self]
	inProgress := m.joining > 0 && m.now-m.joining < m.cfg.Terms.Grace
	if known || inProgress {
		return
	}
	if m.healthySince == 0 || m.lags() || !slices.Contains(m.cfg.Regions, m.cfg.Self) {
		return
	}
	m.joining = max(m.now, 1)
	m.actions = append(m.actions, Join{Decision{Region: m.cfg.Self, State: Up, StandIn: m.cfg.Self, Reason: "it has joined"}})
}

// HealthReport returns the report to send to the other voters.
func (m *Machine) HealthReport() HealthReport {
	s := HealthReport{Term: m.decided.Of(m.cfg.Self).Term, Fault: m.own.Fault, Behind: m.own.Behind, Paused: m.own.Paused, Returning: m.returning(), Relapses: maps.Clone(m.relapses)}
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

// Decided returns the decisions, without local observations.
func (m *Machine) Decided() Table { return maps.Clone(m.decided) }

// Table returns a copy of the decisions combined with local observations: which regions are suspect, and which are
// returning.
func (m *Machine) Table() Table {
	table := maps.Clone(m.decided)
	for _, region := range m.cfg.Regions {
		s, known := table[region]
		if !known {
			s = Decision{Region: region, State: Joining, StandIn: region}
		}
		table[region] = m.observe(s)
	}
	return table
}

func (m *Machine) observe(s Decision) Decision {
	report, reported := m.healthReport(s.Region)
	reportsReturning := reported && report.Returning
	selfReturning := s.Region == m.cfg.Self && m.returning()
	returning := reportsReturning || selfReturning
	s.Impairment = m.Impairment(s.Region)
	switch {
	case s.State == Up && s.Impairment != "":
		s.State, s.Reason = Suspect, impairedReason(s.Impairment)
	case s.State == Up && m.silent(s.Region, m.cfg.Terms.SuspectAfter):
		s.State, s.Reason = Suspect, fmt.Sprintf("%s cannot reach it", m.cfg.Self)
	case s.State.Away() && returning && s.Impairment == "" && !s.Forced:
		s.State, s.Reason = Returning, m.progress(s.Region)
	}
	return s
}

// progress describes how far a returning region has caught up.
func (m *Machine) progress(region geo.Region) string {
	report, _ := m.healthReport(region)
	behind, paused := report.Behind, report.Paused
	if region == m.cfg.Self {
		behind, paused = m.own.Behind, m.own.Paused
	}
	if behind = slices.DeleteFunc(slices.Clone(behind), func(r geo.Region) bool { return slices.Contains(paused, r) }); len(behind) > 0 {
		return "it is back, and is still catching up with " + joined(behind)
	}
	if late := m.laggingTo(region); len(late) > 0 {
		return fmt.Sprintf("it is back, and is waiting for its messages to replicate to %s", joined(late))
	}
	return "it is back, and has caught up"
}

func joined(regions []geo.Region) string {
	names := make([]string, len(regions))
	for i, r := range regions {
		names[i] = string(r)
	}
	return strings.Join(names, ", ")
}
