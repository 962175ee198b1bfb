package gateway

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/serving"
)

// anyLog is the key of the answer that follows from a backend's readiness alone. It stands for every log
// of a node that sends no report.
const anyLog = geo.LogName("")

// openingGrace is how long a log that is added to a running node may take to accept its first publish. A cluster can need
// many seconds for that. All logs count for a connection whose TLS is passed through, so it would otherwise leave for a
// region that has opened the log sooner.
const openingGrace = time.Minute

// answerSet debounces a backend's answers. The regions notice the start and the end of a partition at slightly different
// times, and clients would otherwise move in between. The zero value has no answers.
type answerSet struct {
	// report is the last one. It is kept after the backend has failed, because it names the logs of its region. detailed
	// is set while it is current.
	report   *serving.Report
	detailed bool
	byLog    map[geo.LogName]*answer
	clock    time.Duration // excludes the time during which the gateway was paused
}

// answer is the history of one log at one backend. Its times are those of answerSet.clock.
type answer struct {
	latest, settled serving.Answer
	changed         time.Duration
	// heldUntil is the earliest failback after the log's last trouble.
	heldUntil time.Duration
	// openBy is the end of an added log's openingGrace. It is zero once the log has accepted publishes.
	openBy time.Duration
}

// update records a readiness response.
func (s *answerSet) update(e Readiness) {
	initial := s.byLog == nil
	if initial {
		s.byLog = map[geo.LogName]*answer{}
	}
	var summary serving.Answer
	if e.Ready {
		summary = serving.Full()
	}
	s.set(anyLog, summary, initial)
	var logs map[geo.LogName]serving.Log
	if e.report != nil {
		s.report = e.report
		logs = e.report.Logs
	}
	for name, log := range logs {
		s.set(name, log.Answer, initial)
	}
	maps.DeleteFunc(s.byLog, func(name geo.LogName, _ *answer) bool {
		_, reported := logs[name]
		return !reported && name != anyLog
	})
	s.detailed = e.report != nil
}

func (s *answerSet) set(name geo.LogName, latest serving.Answer, initial bool) {
	a := s.byLog[name]
	if a == nil {
		a = &answer{latest: latest, settled: latest, changed: s.clock}
		if !initial { // a new log, or the log of a new master, needs a moment to open
			a.settled = serving.Full()
		}
		if s.detailed { // the previous report did not have this log
			a.openBy = s.clock + openingGrace
		}
		s.byLog[name] = a
	}
	if latest.Accepts {
		a.openBy = 0
	}
	a.latest.Why = latest.Why // another explanation is not a change
	if a.latest != latest {
		a.latest = latest
		a.changed = s.clock
	}
}

// settle accepts the answers that have lasted for Options.DeadAfter. The logs of a node that is not ready are closed for
// a start or an election, which does not delay a failback any further.
func (s *answerSet) settle(ready bool, opts Options) {
	for _, a := range s.byLog {
		if s.clock-a.changed >= opts.DeadAfter && s.clock >= a.openBy {
			a.settled = a.latest
		}
		if ready && a.best().Troubled() {
			a.heldUntil = s.clock + opts.HomeAfter
		}
	}
}

// of returns the history of a log. That of a log which the region does not store has zero answers.
func (s *answerSet) of(name geo.LogName) answer {
	if !s.detailed {
		name = anyLog
	}
	if a := s.byLog[name]; a != nil {
		return *a
	}
	return answer{}
}

// recovering reports whether a log works, but has not done so for Options.HomeAfter.
func (s *answerSet) recovering(name geo.LogName) bool {
	a := s.of(name)
	return s.clock < a.heldUntil && !a.latest.Troubled()
}

// recentlyTroubled reports whether any log has been in trouble within Options.HomeAfter.
func (s *answerSet) recentlyTroubled() bool {
	for _, a := range s.byLog {
		if s.clock < a.heldUntil {
			return true
		}
	}
	return false
}

// trouble describes the log that is affected most, or returns "" if all work.
func (s *answerSet) trouble() string {
	var refusing, degraded []geo.LogName
	for name, a := range s.byLog {
		switch best := a.best(); {
		case name == anyLog:
		case !best.Accepts:
			refusing = append(refusing, name)
		case best.Degraded:
			degraded = append(degraded, name)
		}
	}
	names, effect := refusing, "refuses publishes"
	if len(names) == 0 {
		names, effect = degraded, "is degraded"
	}
	if len(names) == 0 {
		return ""
	}
	name := slices.Min(names)
	return fmt.Sprintf("%s %s, because %.*s", name, effect, maxReasonLength, s.byLog[name].latest.Why)
}

// best is the answer for the backend that a client would leave, and worst that for the backend that it would move to.
// They differ while a change has not settled.
func (a answer) best() serving.Answer {
	if a.improves() {
		return a.latest
	}
	return a.settled
}

func (a answer) worst() serving.Answer {
	if a.improves() {
		return a.settled
	}
	return a.latest
}

func (a answer) improves() bool {
	latest := a.latest
	latest.Stale = a.settled.Stale // it is less important than the other fields
	return serving.Offer{latest}.Beats(serving.Offer{a.settled})
}
