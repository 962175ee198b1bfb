package chaos

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// result is the outcome of one run of a mix, and one line of a campaign's file.
type result struct {
	Mix     string    `json:"mix"`
	Seed    uint64    `json:"seed"`
	Seconds float64   `json:"seconds"` // requested duration
	Began   time.Time `json:"began"`
	Took    float64   `json:"took"` // seconds
	OK      bool      `json:"ok"`
	// Failures lists the violations. An aborted run may have more in its output.
	Failures []string `json:"failures,omitempty"`

	// Operations counts acknowledged publishes, and Watched the offsets that were read.
	Operations int            `json:"operations"`
	Watched    int            `json:"watched"`
	Faults     map[string]int `json:"faults"`
	// Ledger and Nowhere count the acknowledged messages that disk faults removed from their log.
	Ledger  int    `json:"ledger"`
	Nowhere uint64 `json:"nowhere"`
	// Worked counts the messages that the group processed, and Twice the redelivered ones.
	Worked int `json:"worked,omitempty"`
	Twice  int `json:"twice,omitempty"`
	// Recovery is the longest time, in seconds, from a heal until every replica
	// had caught up.
	Recovery float64 `json:"recovery"`
	// Outcomes counts the operations of the feature workload by kind and outcome, or the duplicates of the retries mix by cause.
	Outcomes map[string]int `json:"outcomes,omitempty"`
	// Rate is the number of messages per second that the rate mix had acknowledged, on average over its faults.
	Rate int `json:"rate,omitempty"`
	// Resume is the longest time, in seconds, that work took to resume during a fault.
	Resume float64 `json:"resume,omitempty"`
}

func newResult(mix string, seed uint64, duration time.Duration) *result {
	return &result{Mix: mix, Seed: seed, Seconds: duration.Seconds(), Began: time.Now().UTC().Round(time.Second), Faults: map[string]int{}}
}

func (r *result) recovered(took time.Duration) { r.Recovery = max(r.Recovery, took.Seconds()) }

func (r *result) account(load *Workload, a LossSummary) {
	r.Operations, r.Watched, r.Ledger, r.Nowhere = a.Acked, load.SeenCount(), a.Ledger, a.Lost.Len()
}

// end completes the result after the test, and logs its figures if it passed.
func (r *result) end(t *testing.T) {
	r.Took, r.OK = time.Since(r.Began).Truncate(time.Second).Seconds(), !t.Failed()
	if !r.OK {
		return
	}
	if r.Watched == 0 { // the mix has checked its applications, not the offsets of its logs
		t.Logf("%s: %d messages processed, %d of them twice; faults: %s; longest recovery %.1f s", r.Mix, r.Worked, r.Twice, r.faultSummary(), r.Recovery)
		return
	}
	t.Logf("%s: %d operations acknowledged and %d offsets watched; faults: %s; lost 0, duplicates 0, longest recovery %.1f s; removed by disk faults: %d kept in ledgers, %d lost",
		r.Mix, r.Operations, r.Watched, r.faultSummary(), r.Recovery, r.Ledger, r.Nowhere)
	if r.Outcomes != nil {
		t.Logf("features: %v; work resumed within %.1f s", r.Outcomes, r.Resume)
	}
	if r.Worked > 0 {
		t.Logf("a group processed %d entries, %d of them twice; it skipped 0", r.Worked, r.Twice)
	}
}

// faultSummary lists the injected faults.
func (r *result) faultSummary() string {
	var texts []string
	for name, n := range r.Faults {
		texts = append(texts, fmt.Sprintf("%d × %s", n, name))
	}
	slices.Sort(texts)
	return strings.Join(texts, ", ")
}
