//go:build slow

package chaos

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"

	"geomq/internal/testkit"
)

// campaignVariable names the file of a campaign's results, seedsVariable its seeds
// as FIRST-LAST, and workersVariable how many runs it executes at a time.
// commitVariable names a commit whose binary runs instead of the current one.
const (
	campaignVariable = "GEOMQ_CAMPAIGN"
	seedsVariable    = "GEOMQ_CAMPAIGN_SEEDS"
	workersVariable  = "GEOMQ_CAMPAIGN_WORKERS"
	commitVariable   = "GEOMQ_CAMPAIGN_COMMIT"
)

// TestSlowCampaign runs every mix with many seeds, for GEOMQ_LAB_SECONDS each, and appends each result as a JSON line
// to the file named by GEOMQ_CAMPAIGN. It skips the runs in that file, passed or failed, so an interrupted campaign
// resumes:
//
//	GEOMQ_CAMPAIGN=results.jsonl GEOMQ_CAMPAIGN_SEEDS=1-20 GEOMQ_LAB_SECONDS=60 \
//	    go test -tags slow -timeout 0 -run SlowCampaign ./test/chaos
func TestSlowCampaign(t *testing.T) {
	path := os.Getenv(campaignVariable)
	if path == "" {
		t.Skipf("%s is not set", campaignVariable)
	}
	if commit := os.Getenv(commitVariable); commit != "" {
		useBinary(t, testkit.Released(t, commit))
	}
	var first, last uint64
	if _, err := fmt.Sscanf(cmp.Or(os.Getenv(seedsVariable), "1-5"), "%d-%d", &first, &last); err != nil {
		t.Fatalf("%s must be FIRST-LAST: %v", seedsVariable, err)
	}
	done, err := readResults(path)
	if err != nil {
		t.Fatal(err)
	}
	workers, err := strconv.Atoi(cmp.Or(os.Getenv(workersVariable), "1"))
	if err != nil || workers < 1 {
		t.Fatalf("%s must be a positive number", workersVariable)
	}
	var running sync.WaitGroup
	slots := make(chan struct{}, workers)
	for seed := first; seed <= last; seed++ {
		for _, m := range append(basicMixes(seed), featureMix(seed), initMix, initConfirmMix, damageMix, rpoMix, retriesMix, volumeMix, rateMix) {
			slots <- struct{}{}
			running.Go(func() {
				defer func() { <-slots }()
				t.Run(fmt.Sprintf("%s/%d", m.name, seed), func(t *testing.T) {
					r := newResult(m.name, seed, labTime(t))
					if before, ok := done[r.run()]; ok {
						t.Skipf("done at %s, ok: %t", before.Began, before.OK)
					}
					campaign(t, m, seed, path)
				})
			})
		}
	}
	running.Wait()
	if done, err = readResults(path); err != nil {
		t.Fatal(err)
	}
	logCampaignSummary(t, done)
}

// useBinary selects the program that this process runs as nodes, gateways and commands.
func useBinary(t *testing.T, program string) {
	t.Setenv("GEOMQ_BINARY", program)
	if testkit.Binary(t) != program {
		t.Fatalf("an earlier test has selected another binary; with %s, pass -run Campaign", commitVariable)
	}
}

// logCampaignSummary logs the totals of all results.
func logCampaignSummary(t *testing.T, done map[string]result) {
	t.Helper()
	good, operations, faults, recovery := 0, 0, 0, 0.0
	outcomes := map[string]int{}
	for _, r := range done {
		if r.OK {
			good++
		}
		operations, recovery = operations+r.Operations, max(recovery, r.Recovery)
		for _, n := range r.Faults {
			faults += n
		}
		for name, n := range r.Outcomes {
			outcomes[r.Mix+": "+name] += n
		}
	}
	for _, name := range slices.Sorted(maps.Keys(outcomes)) {
		t.Logf("%7d %s", outcomes[name], name)
	}
	t.Logf("%d of %d runs ok: %d operations, %d faults, longest recovery %.1f s", good, len(done), operations, faults, recovery)
}

// campaign runs m in a test of its own, so that its result is known when it ends.
func campaign(t *testing.T, m mix, seed uint64, path string) {
	var r *result
	t.Run("run", func(t *testing.T) {
		r = newResult(m.name, seed, labTime(t))
		m.into(t, r)
	})
	if r.Took == 0 {
		return // the run never started
	}
	if err := appendResult(path, r); err != nil {
		t.Fatal(err)
	}
}

// run returns the key that identifies a run in a campaign.
func (r *result) run() string { return fmt.Sprintf("%s/%d/%g", r.Mix, r.Seed, r.Seconds) }

// readResults reads the results so far, ignoring a truncated last line.
func readResults(path string) (map[string]result, error) {
	done := map[string]result{}
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return done, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var r result
		if json.Unmarshal(lines.Bytes(), &r) == nil {
			done[r.run()] = r
		}
	}
	return done, lines.Err()
}

func appendResult(path string, r *result) error {
	line, err := json.Marshal(r)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(append(line, '\n'))
	return errors.Join(err, f.Close())
}
