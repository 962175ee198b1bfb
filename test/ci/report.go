package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"text/tabwriter"
)

type status string

const (
	passed  status = "ok"
	failed  status = "FAIL"
	skipped status = "skip"
)

// maxMessages bounds the messages that the summary repeats for a failed test.
const maxMessages = 10

// A result is the final status of a test in a suite. Its Name is empty for a failure outside a test.
type result struct {
	Suite string
	test
	Status  status
	Seconds float64
	Problem string `json:",omitempty"`
	// Messages are the first lines of a failed test's last messages.
	Messages []string `json:",omitempty"`
	Skips    []skip   `json:",omitempty"`
}

// appendResults adds results to a file, one JSON object per line.
func appendResults(file string, results []result) error {
	f, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	for _, res := range results {
		err = errors.Join(err, json.NewEncoder(f).Encode(res))
	}
	return errors.Join(err, f.Close())
}

func readResults(file string) (results []result, err error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for lines := json.NewDecoder(f); lines.More(); {
		var res result
		if err := lines.Decode(&res); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		results = append(results, res)
	}
	return results, nil
}

// report compares the results with the number of tests that exist, and lists skips and failures.
func report(w io.Writer, existing int, results []result) {
	var order, failures []string
	bySuite, total := map[string]map[status]int{}, map[status]int{}
	ran, skips := map[string]bool{}, map[string]int{}
	for _, res := range results {
		if bySuite[res.Suite] == nil {
			order, bySuite[res.Suite] = append(order, res.Suite), map[status]int{}
		}
		bySuite[res.Suite][res.Status]++
		total[res.Status]++
		if res.Status == passed {
			ran[res.test.String()] = true
		}
		for _, s := range res.Skips {
			skips[res.Suite+": "+s.Reason]++
		}
		if res.Status == failed {
			failures = append(failures, fmt.Sprintf("%s: %s: %s", res.Suite, res.test, res.Problem))
			for _, message := range res.Messages {
				failures = append(failures, fmt.Sprintf("  %.300s", message))
			}
		}
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SUITE\tPASSED\tFAILED\tSKIPPED")
	for _, name := range order {
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\n", name, bySuite[name][passed], bySuite[name][failed], bySuite[name][skipped])
	}
	table.Flush()
	fmt.Fprintf(w, "\n%d of the %d tests in the source passed in at least one suite.\n", len(ran), existing)
	var reasons []string
	for _, reason := range slices.Sorted(maps.Keys(skips)) {
		reasons = append(reasons, fmt.Sprintf("%s (%d)", reason, skips[reason]))
	}
	section(w, "Skipped", reasons)
	section(w, "Failed", failures)
	fmt.Fprintf(w, "\n%d passed, %d failed, %d skipped\n", total[passed], total[failed], total[skipped])
}

func section(w io.Writer, title string, lines []string) {
	if len(lines) == 0 {
		lines = []string{"none"}
	}
	fmt.Fprintf(w, "\n%s:\n", title)
	for _, line := range lines {
		fmt.Fprintln(w, " ", line)
	}
}
