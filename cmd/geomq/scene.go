package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/tool/bench"
)

// regionLoss is the only scene of `geomq dev --scene`.
const regionLoss = "region-loss"

// playScene runs the region-loss demonstration and prints its report.
func (a *app) playScene(ctx context.Context, r devRequest, asJSON bool) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	report, err := bench.Loss(ctx, bench.LossConfig{
		Program: program, Regions: r.regions, Dir: r.data, Progress: func(line string) { a.notice("%s", line) },
	})
	if errors.Is(err, bench.ErrScenario) {
		return &usageError{err}
	}
	if err != nil {
		return err
	}
	return a.showLoss(report, asJSON)
}

// showLoss prints the report, and returns an error if an expectation was not met.
func (a *app) showLoss(report *bench.LossReport, asJSON bool) (err error) {
	if asJSON {
		err = a.printJSON(lossDocument(report))
	} else {
		err = a.printLines(a.lossLines(report))
	}
	if missed := report.Missed(); err == nil && len(missed) > 0 {
		err = errors.New(strings.Join(missed, "; "))
	}
	return err
}

func (a *app) lossLines(r *bench.LossReport) []string {
	t := term.NewTable(term.Column{Title: "STEP"}, term.Column{Title: "AFTER", Right: true}, term.Column{Title: "LIMIT", Right: true})
	for _, s := range r.Steps {
		bound := term.None
		if s.Bound > 0 {
			bound = term.Duration(s.Bound)
		}
		t.Row(term.Text(s.Name), term.Text(term.Duration(s.Took)), term.Text(bound))
	}
	return append(t.Lines(a.out), "",
		fmt.Sprintf("%s messages were acknowledged; %s of them were lost.", term.Count(uint64(r.Published)), term.Count(uint64(r.Gone))),
		fmt.Sprintf("%s were processed twice (%s allowed); %s are stored in two regions' logs because their acknowledgement was lost.",
			term.Count(uint64(r.Twice)), term.Count(uint64(r.AllowedTwice)), term.Count(uint64(r.Stored))))
}

func lossDocument(r *bench.LossReport) map[string]any {
	type step struct {
		What  string  `json:"what"`
		Took  float64 `json:"after_s"`
		Bound float64 `json:"bound_s,omitempty"`
	}
	steps := []step{}
	for _, s := range r.Steps {
		steps = append(steps, step{s.Name, rounded(s.Took.Seconds(), 3), s.Bound.Seconds()})
	}
	return map[string]any{
		"scene": regionLoss, "region": r.Lost, "steps": steps, "acknowledged": r.Published, "worked_on": r.Worked,
		"lost": r.Gone, "twice": r.Twice, "twice_allowed": r.AllowedTwice, "stored_twice": r.Stored,
		"missed": append([]string{}, r.Missed()...), "at": time.Now().UTC().Format(time.RFC3339),
	}
}
