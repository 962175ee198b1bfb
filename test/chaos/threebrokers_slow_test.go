//go:build slow

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// BenchmarkRegionsOfThree publishes 50,000 events in a three-broker region that replicates to another one. It reports
// the acknowledgement and replication rates, with the first release as the baseline.
//
//	go test -tags slow -run - -bench RegionsOfThree -benchtime 5x ./test/chaos
func BenchmarkRegionsOfThree(b *testing.B) {
	b.Setenv("GOGC", "") // tests set GOGC, which disables geomq's own GC tuning
	first := releases[0]
	old := released(b, first.commit)
	b.Run(first.commit, func(b *testing.B) { publishAndCopy(b, oldProgram(old, first.newerOptions)) })
	b.Run("now", func(b *testing.B) { publishAndCopy(b, testkit.Start) })
}

func publishAndCopy(b *testing.B, run program) {
	r := StartRegions(b, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": 3, "eu-west": 3}, run: run})
	js := connect(b, r.site(b, r.Nodes("eu-west")[0]).Region)
	from := r.site(b, r.Nodes("us-east")[0]).NATS
	events := testkit.Events(b, 50_000)
	var acked, copied []time.Duration
	for b.Loop() {
		began := time.Now()
		if _, err := burst(from, events); err != nil {
			b.Fatal(err)
		}
		acked = append(acked, time.Since(began))
		testkit.Await(b, time.Minute, func(ctx context.Context) error {
			s, err := js.Stream(ctx, stream("us-east"))
			if err != nil {
				return err
			}
			if has, sent := s.CachedInfo().State.Msgs, uint64(len(acked)*len(events)); has < sent {
				return fmt.Errorf("eu-west has %d of %d", has, sent)
			}
			return nil
		})
		copied = append(copied, time.Since(began))
	}
	b.Logf("acknowledged after %v, copied after %v", acked, copied)
	b.ReportMetric(float64(len(events))/median(acked).Seconds(), "acked/s")
	b.ReportMetric(float64(len(events))/median(copied).Seconds(), "copied/s")
}
