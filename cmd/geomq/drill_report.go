package main

import (
	"fmt"
	"strings"
	"time"

	"geomq/cmd/geomq/internal/term"
	"geomq/geo"
	"geomq/internal/tool/drill"
)

// drillReport is the JSON output of `geomq drill`.
type drillReport struct {
	Region geo.Region `json:"region"`
	Passed bool       `json:"passed"`
	// Seconds is the time from the start of the drain to the end of the failback.
	Seconds float64 `json:"seconds"`
	drill.Result
	// RPOZeroLogs lists the logs that would lose no acknowledged message in an unplanned failure of the region, according
	// to the status at the end of the drill.
	RPOZeroLogs []geo.LogName `json:"rpo_zero_logs"`
	// Unequal lists the logs whose copies were not verified as equal.
	Unequal []string `json:"unequal_logs"`
	// Warnings describes what the drill does not cover, and what cannot fail over.
	Warnings []string `json:"warnings"`
}

// printDrill prints the report, and returns the error that sets the exit code.
func (a *app) printDrill(f *drillFlags, report *drillReport) error {
	var err error
	if f.json {
		err = a.printJSON(report)
	} else {
		err = a.printLines(report.lines(a.out))
	}
	if err == nil && !report.Passed {
		return &quietExit{exitFailed}
	}
	return err
}

func (r *drillReport) lines(out term.Output) []string {
	duration := func(seconds float64) string { return term.Duration(time.Duration(seconds * float64(time.Second))) }
	verdict := "passed"
	if !r.Passed {
		verdict = "FAILED"
	}
	s := newDetailView(out)
	s.title(term.Strong, "the drill of %s %s", r.Region, verdict)
	s.pair("duration", "%s from the drain to the failback", duration(r.Seconds))
	s.pair("probes", "%d acknowledged during the drill, %d of them by other regions; %d never succeeded", r.Acknowledged, r.FailedOver, r.Failed)
	s.pair("RTO", "%s, the longest wait of a producer", duration(r.RTOSeconds))
	if r.Lost == 0 {
		s.pair("RPO", "0 acknowledged messages lost")
	} else {
		s.pair("RPO", "%s did not reach all regions within %s; see geomq link ls", plural(r.Lost, "acknowledged message"), drill.ReplicationTimeout)
	}
	if len(r.RPOZeroLogs) > 0 {
		s.pair("unplanned failure", "RPO 0 for %s: every acknowledged message is in another region", joined(r.RPOZeroLogs))
	}
	s.pair("replication lag", "at most %s", duration(r.LagSeconds))
	if len(r.Unequal) == 0 {
		s.pair("logs", "equal in all regions")
	} else {
		s.pair("logs", "not verified as equal: %s; see geomq verify", strings.Join(r.Unequal, ", "))
	}

	t := term.NewTable(
		term.Column{Title: "CLIENT"}, term.Column{Title: "GATEWAY"}, term.Column{Title: "LOG OR TOPIC"},
		term.Column{Title: "LONGEST WAIT", Right: true}, term.Column{Title: "ERRORS", Right: true},
	)
	var notes []string
	for _, p := range r.Paths {
		gateway := p.Gateway
		if gateway == "" {
			gateway = term.None
		}
		t.Row(term.Text(p.Client), term.Text(gateway), term.Text(p.Target), term.Text(duration(p.RTOSeconds)), term.Text(fmt.Sprint(p.Errors)))
		if p.Problem != "" {
			notes = append(notes, out.Paint(term.Bad, term.Clean(fmt.Sprintf("! %s failed: %s", p, p.Problem))))
		}
	}
	for _, warning := range r.Warnings {
		notes = append(notes, out.Paint(term.Warn, term.Clean("warning: "+warning)))
	}
	lines := append(s.end(), "")
	lines = append(lines, t.Lines(out)...)
	return append(lines, notes...)
}
