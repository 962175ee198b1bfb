package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"geomq/bench/loss"
	"geomq/cmd/geomq/internal/table"
)

// regionLoss is the only scene of `geomq dev --scene`.
const regionLoss = "region-loss"

// playScene runs the region-loss demonstration and prints its report.
func (a *app) playScene(ctx context.Context, r devRequest, asJSON bool) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	report, err := loss.Run(ctx, loss.Config{
		Program: program, Regions: r.regions, Dir: r.data, Progress: func(line string) { a.notice("%s", line) },
	})
	if errors.Is(err, loss.ErrConfig) {
		return &usageError{err}
	}
	if err != nil {
		return err
	}
	return a.showLoss(report, asJSON)
}

// showLoss prints the report, and returns an error if an expectation was not met.
func (a *app) showLoss(report *loss.Report, asJSON bool) (err error) {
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

func (a *app) lossLines(r *loss.Report) []string {
	t := table.New(table.Column{Title: "STEP"}, table.Column{Title: "AFTER", Right: true}, table.Column{Title: "LIMIT", Right: true})
	for _, s := range r.Steps {
		bound := table.None
		if s.Bound > 0 {
			bound = table.Duration(s.Bound)
		}
		t.Row(table.Text(s.Name), table.Text(table.Duration(s.Took)), table.Text(bound))
	}
	return append(t.Lines(a.out), "",
		fmt.Sprintf("%s messages were acknowledged; %s of them were lost.", table.Count(uint64(r.Published)), table.Count(uint64(r.Gone))),
		fmt.Sprintf("%s were processed twice (%s allowed); %s are stored in two regions' logs because their acknowledgement was lost.",
			table.Count(uint64(r.Twice)), table.Count(uint64(r.AllowedTwice)), table.Count(uint64(r.Stored))))
}

func lossDocument(r *loss.Report) map[string]any {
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
