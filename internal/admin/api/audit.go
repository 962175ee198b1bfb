package api

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"geomq/geo"
)

// OperationRecord is the audit record of an operation that completed or was interrupted.
type OperationRecord struct {
	Verb string `json:"verb"`
	// Region is the operation's target: the failed region for a failover, or the region that ran it if it names none.
	Region geo.Region `json:"region"`
	// To is the destination of a link operation. Log, Name (of a group or bucket) and Node are other targets.
	To   geo.Region `json:"to,omitempty"`
	Log  string     `json:"log,omitempty"`
	Name string     `json:"name,omitempty"`
	Node string     `json:"node,omitempty"`
	// User is the caller: a name from the users file, or else a description such as a certificate's subject.
	User   string    `json:"user,omitempty"`
	Reason string    `json:"reason,omitempty"`
	Began  time.Time `json:"began"`
	// Seconds is the duration, Done reports whether it completed, and Text is its outcome or error.
	Seconds float64 `json:"seconds"`
	Done    bool    `json:"done"`
	Text    string  `json:"text"`
	// Steps lists the first 50 planned steps with their durations.
	Steps []Step `json:"steps"`
}

// String formats the record as a sentence.
func (r OperationRecord) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s", r.Verb, r.target())
	if r.Reason != "" {
		fmt.Fprintf(&b, " (%s)", r.Reason)
	}
	end := "was interrupted after"
	if r.Done {
		end = "completed in"
	}
	fmt.Fprintf(&b, " %s %.1f s", end, r.Seconds)
	if r.User != "" {
		fmt.Fprintf(&b, " by %s", r.User)
	}
	fmt.Fprintf(&b, ": %s", r.Text)
	var steps []string
	for _, s := range r.Steps {
		switch s.State {
		case StepDone:
			steps = append(steps, fmt.Sprintf("%s %.1f s", s.Name, s.Seconds))
		case StepPlanned:
			steps = append(steps, s.Name+" not started")
		default:
			steps = append(steps, fmt.Sprintf("%s not done after %.1f s", s.Name, s.Seconds))
		}
	}
	if len(steps) > 0 {
		fmt.Fprintf(&b, ". Steps: %s", strings.Join(steps, ", "))
	}
	return b.String()
}

// target names the operation's target as commands do.
func (r OperationRecord) target() string {
	where := string(r.Region)
	if strings.HasPrefix(r.Verb, "link ") && r.To != "" {
		where += ":" + string(r.To)
	}
	thing := cmp.Or(r.Log, r.Name, r.Node)
	switch {
	case thing == "":
		return where
	case strings.HasSuffix(thing, "@"+where):
		return thing
	}
	return thing + " in " + where
}
