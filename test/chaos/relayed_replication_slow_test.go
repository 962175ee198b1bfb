//go:build slow

package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/internal/admin/api"
	"geomq/internal/testkit"
)

// relayTimeout is how soon replication resumes through another region after a cut, plus half a second for a busy
// machine.
const relayTimeout = 5*time.Second + 500*time.Millisecond

// The path between us-east and ap-south is cut, while eu-west reaches both. ap-south replicates us-east's log through
// eu-west, and returns to the origin after the heal.
func TestSlowReplicationIsRelayedAroundCut(t *testing.T) {
	t.Parallel()
	for _, how := range []Cut{CutReset, CutBlackHole} {
		t.Run(string(how), func(t *testing.T) {
			r := StartRegions(t, Options{CutGossip: true})
			load := StartWorkload(t, r, 200, testkit.Seed(t))
			reached(t, load, "ap-south", "us-east", 200)
			began := time.Now()
			r.Cut(t, "us-east", "ap-south", how)
			var ends map[string]uint64
			testkit.Await(t, convergeTimeout, func(ctx context.Context) (err error) {
				ends, err = load.Ends(ctx)
				return err
			})
			for sink, origin := range map[string]string{"ap-south": "us-east", "us-east": "ap-south"} {
				reached(t, load, sink, origin, ends[origin]+1) // published after the cut
				took := time.Since(began)
				t.Logf("%s received %s's log through eu-west %s after the cut", sink, origin, took.Round(time.Millisecond))
				if took > relayTimeout {
					t.Errorf("%s received nothing of %s's log for %s after the cut; it should within 5s", sink, origin, took)
				}
				r.AwaitLink(t, 5*time.Second, sink, origin, "from eu-west", func(l api.Link) bool { return l.From == "eu-west" })
			}
			r.Heal(t, "us-east", "ap-south")
			for sink, origin := range map[string]string{"ap-south": "us-east", "us-east": "ap-south"} {
				r.AwaitLink(t, 15*time.Second, sink, origin, "streaming from the origin", func(l api.Link) bool {
					return string(l.From) == origin && l.State == api.LinkStreaming
				})
			}
			checkConverged(t, r, load)
		})
	}
}

// The replicas of a dead origin converge without it, whichever of them is ahead.
func TestSlowReplicasConvergeWithoutOrigin(t *testing.T) {
	t.Parallel()
	for _, behind := range []string{"eu-west", "ap-south"} {
		t.Run(behind+" is behind", func(t *testing.T) {
			ahead := map[string]string{"eu-west": "ap-south", "ap-south": "eu-west"}[behind]
			r := StartRegions(t, Options{})
			load := StartWorkload(t, r, 400, testkit.Seed(t), "us-east")
			reached(t, load, behind, "us-east", 500)
			r.Cut(t, "us-east", behind, CutReset)
			r.Cut(t, ahead, behind, CutReset)
			reached(t, load, ahead, "us-east", 1500)
			r.Kill(t, "us-east")
			end := awaitStableEnd(t, load, ahead, "us-east")
			r.Heal(t, "us-east", behind)
			r.Heal(t, ahead, behind)
			reached(t, load, behind, "us-east", end)
			r.Restart(t, "us-east")
			checkConverged(t, r, load)
		})
	}
}

// awaitStableEnd waits until a region's replica stops growing, and returns its last offset.
func awaitStableEnd(t *testing.T, load *Workload, region, origin string) uint64 {
	t.Helper()
	var last uint64
	var since time.Time
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		end, err := load.end(ctx, region, origin)
		if err != nil {
			return err
		}
		if end != last || since.IsZero() {
			last, since = end, time.Now()
		}
		if time.Since(since) < time.Second {
			return fmt.Errorf("%s in %s has just reached %d", stream(origin), region, end)
		}
		return nil
	})
	return last
}
