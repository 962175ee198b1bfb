//go:build slow && load

package chaos

import (
	"context"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// A link moves data within a second after a partition of ten seconds heals, with or without a reset. The test allows
// another half second, which is only enough if no other test runs.
func TestSlowLabLinksResumeAfterHeal(t *testing.T) {
	const (
		cutFor = 10 * time.Second
		limit  = 1500 * time.Millisecond
	)
	for _, how := range []Cut{CutReset, CutBlackHole} {
		t.Run(string(how), func(t *testing.T) {
			r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}})
			load := StartWorkload(t, r, 200, testkit.Seed(t))
			testkit.Await(t, convergeTimeout, func(ctx context.Context) error {
				return load.Reached(ctx, map[string]uint64{"us-east": 100, "eu-west": 100})
			})
			r.Cut(t, "us-east", "eu-west", how)
			<-time.After(cutFor)
			next := map[string]uint64{} // the first offset that each link must deliver
			for origin, replica := range map[string]string{"us-east": "eu-west", "eu-west": "us-east"} {
				stuck := load.mustEnd(t, replica, origin)
				next[origin] = stuck + 1
			}
			began := time.Now()
			r.Heal(t, "us-east", "eu-west")
			testkit.Await(t, convergeTimeout, func(ctx context.Context) error { return load.Reached(ctx, next) })
			took := time.Since(began)
			t.Logf("after a %s of %s both links moved data %s after the heal", how, cutFor, took.Round(time.Millisecond))
			if took > limit {
				t.Errorf("the links moved data only %s after the heal; they should within 1s", took)
			}
			load.Finish(t, convergeTimeout)
			var ends map[string]uint64
			testkit.Await(t, convergeTimeout, func(ctx context.Context) (err error) {
				ends, err = load.Ends(ctx)
				return err
			})
			testkit.Await(t, convergeTimeout, func(ctx context.Context) error { return load.Reached(ctx, ends) })
			if err := load.Check(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}
