package serving

import (
	"cmp"
	"slices"

	"geomq/geo/states"
)

// Facts describe one log in one region. Each string is an explanation for operators, and is empty unless its condition
// applies.
type Facts struct {
	// Stored reports whether the region is among the log's regions.
	Stored bool
	// State is the region's failover state. The zero value counts as up.
	State states.State
	// Queues are the log's current queues in the region.
	Queues []Queue
	// Stopped applies if the region does not replicate another origin, because a link is paused or halted or a disk is low.
	Stopped string
	// Isolated applies if the region reaches no other, and the clients of a confirmed log are leaving it.
	Isolated string
}

// Queue describes one of a region's own queues. The brokers of a cluster exchange it as JSON.
type Queue struct {
	// Closed applies while the queue is being recovered, or has no leader.
	Closed string `json:"closed,omitempty"`
	// Waiting is set if its recovery waits for unreachable regions, and New if it has never had a message.
	Waiting bool `json:"waiting,omitempty"`
	New     bool `json:"new,omitempty"`
	// Optional is set if the log's other queues work without it: it has just been added, or its only broker is down.
	Optional bool `json:"optional,omitempty"`
	// Blocked applies while producers are refused because of a full disk or max_unreplicated.
	Blocked string `json:"blocked,omitempty"`
	Confirmation
}

// Confirmation is the state of a queue with the option confirm.
type Confirmation struct {
	// Unreachable applies if it has links to too few regions, and Slow if their confirmations keep timing out.
	Unreachable string `json:"unreachable,omitempty"`
	Slow        string `json:"slow,omitempty"`
	// Async is set if its fallback or an operator lets it continue without confirmations.
	Async bool `json:"async,omitempty"`
}

// BlocksReadiness reports whether the queue makes its node unready. A new log waits in every region for the same
// unreachable one, so no node would be ready if that counted.
func (q Queue) BlocksReadiness() bool {
	if q.New && q.Waiting {
		return false
	}
	return q.Closed != "" && !q.Optional
}

// Answer says how well a region serves a log. The zero value means not at all.
type Answer struct {
	// Accepts reports whether publishes succeed, and Delivers whether consumers receive messages.
	Accepts  bool `json:"accepts,omitempty"`
	Delivers bool `json:"delivers,omitempty"`
	// Degraded is set if the log works, but without its confirmations or in an isolated region.
	Degraded bool `json:"degraded,omitempty"`
	// Stale is set if consumers do not receive the new messages of some other region.
	Stale bool `json:"stale,omitempty"`
	// Why explains the most serious limitation.
	Why string `json:"why,omitempty"`
}

// Full returns the Answer for a log without any limitation.
func Full() Answer { return Answer{Accepts: true, Delivers: true} }

// Troubled reports whether the log's clients may be better off in another region. A stale replica is no reason to leave,
// because operators pause links for weeks, and the groups of the other regions process those messages.
func (a Answer) Troubled() bool { return !a.Accepts || a.Degraded }

// Assess returns whether a region can accept and deliver a log's messages, and why not.
func Assess(f Facts) Answer {
	if !f.Stored {
		return Answer{Why: "the region does not store it"}
	}
	open, why := openQueues(f.Queues)
	if why != "" {
		return Answer{Why: why}
	}
	a := Answer{Delivers: true, Stale: f.Stopped != ""}
	confirmation := Confirm(open)
	switch blocked := slices.IndexFunc(open, func(q Queue) bool { return q.Blocked != "" }); {
	case f.State == states.Draining || f.State == states.Drained:
		a.Why = "the region is " + string(f.State)
	case blocked >= 0:
		a.Why = open[blocked].Blocked
	case !confirmation.Async:
		a.Why = cmp.Or(confirmation.Unreachable, confirmation.Slow)
	}
	if a.Why != "" {
		return a
	}

	a.Accepts = true
	a.Why = cmp.Or(confirmation.Unreachable, f.Isolated)
	if a.Why == "" && f.State.Away() { // its groups are served elsewhere
		a.Why = "the region is " + string(f.State)
	}
	a.Degraded = a.Why != ""
	a.Why = cmp.Or(a.Why, f.Stopped)
	return a
}

// openQueues returns the open queues, or why the log is closed.
func openQueues(queues []Queue) (open []Queue, why string) {
	why = "it has no queue yet"
	for _, q := range queues {
		switch {
		case q.Closed == "":
			open = append(open, q)
		case q.Optional:
			why = q.Closed
		default:
			return nil, q.Closed
		}
	}
	if len(open) == 0 {
		return nil, why
	}
	return open, ""
}

// Confirm returns the state of a log with the given queues. Single queues lose their links whenever a leader changes in
// either region, so the log counts as unreachable only if all of them do.
func Confirm(queues []Queue) (log Confirmation) {
	if len(queues) == 0 {
		return log
	}
	log = queues[0].Confirmation
	for _, q := range queues[1:] {
		if q.Unreachable == "" {
			log.Unreachable = ""
		}
		log.Slow = cmp.Or(log.Slow, q.Slow)
	}
	return log
}
