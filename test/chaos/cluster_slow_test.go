//go:build slow

package chaos

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func TestSlowMastersAreKilledWithSyncFlush(t *testing.T) { mastersAreKilled(t, configs.FlushSync, 50) }

// The leader is killed while one follower still fetches old messages, and the other lacks the newest. Neither has all
// acknowledged messages, so the election of either would lose some.
func TestSlowLeaderIsKilledWhileAFollowerCatchesUp(t *testing.T) {
	const backlog = 300_000 // messages, which take seconds to fetch
	r := cluster(t, configs.FlushAsync, false)
	r.Kill(t, "eu-west") // the cluster must not recover anything from there
	leader := r.Master(t, "us-east")
	followers := slices.DeleteFunc(r.Nodes("us-east"), func(node string) bool { return node == leader })
	lacksNew, lacksOld := followers[0], followers[1]
	js := connect(t, r.site(t, leader).Region)
	publish := func(body string) (ack *jetstream.PubAck) {
		testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			ack, err = js.Publish(ctx, "orders.x", []byte(body))
			return err
		})
		return ack
	}

	r.Kill(t, lacksOld)
	publishBulk(t, r, backlog)
	r.Restart(t, lacksOld)
	r.Kill(t, lacksNew)
	newest := publish("newest")
	r.Kill(t, leader)
	r.Launch(t, lacksNew)
	after(t, 5*time.Second) // the followers attempt several elections
	r.Restart(t, leader)
	publish("after the restart")

	testkit.Await(t, testkit.RequestTimeout, func(ctx context.Context) error {
		log, err := js.Stream(ctx, newest.Stream)
		if err != nil {
			return err
		}
		stored, err := log.GetMsg(ctx, newest.Sequence)
		if err != nil {
			return err
		}
		if count := log.CachedInfo().State.Msgs; count <= newest.Sequence || string(stored.Data) != "newest" {
			t.Errorf("I1: the log has %d messages, and %.20q at offset %d", count, stored.Data, newest.Sequence)
		}
		return nil
	})
}

// A three-broker region resumes within three seconds after its leader is killed or paused.
func TestSlowFailoverIsWithinItsBound(t *testing.T) {
	for _, how := range []string{"--stop=false", "--stop"} {
		timers := watchTimers()
		var took []time.Duration
		for _, row := range benchHA(t, "--mode", "sync", "--kills", "3", "--burst", "1s", how) {
			t.Logf("%s: %+v", how, row)
			if len(row.Each) != 3 || row.Lost > 0 {
				t.Errorf("I1: %s: with flush %s there were %d first acks, and %d messages are lost", how, row.Flush, len(row.Each), row.Lost)
			}
			for _, seconds := range row.Each {
				took = append(took, time.Duration(seconds*float64(time.Second)))
			}
		}
		timers.checkWithin(t, 3*time.Second, took...)
	}
}

// The leader's host loses power while the other two brokers keep running.
func TestSlowLeaderPowerCut(t *testing.T) {
	seed := testkit.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	r := cluster(t, configs.FlushAsync, true)
	load := StartWorkload(t, r, 400, seed, "us-east")
	for range 2 {
		after(t, 2*time.Second)
		master := r.Master(t, "us-east")
		r.PowerCut(t, rng, master)
		progress(t, load)
		r.Restart(t, master)
	}
	if account := checkConverged(t, r, load); account.Lost.Len() > 0 {
		t.Errorf("I1: %d acknowledged messages were lost", account.Lost.Len())
	}
}

// A broker that is elected while it starts asks the other regions where the log ends. The brokers that kept running accept publishes
// meanwhile, so eu-west reports a later end than the leader has read. That is no sign of a lost tail.
func TestSlowStartingLeaderKeepsTheEpochOfAGrowingLog(t *testing.T) {
	r := cluster(t, configs.FlushSync, false)
	load := StartWorkload(t, r, 400, testkit.Seed(t), "us-east")
	reached(t, load, "eu-west", "us-east", 100)
	epochs := func() geo.Epochs {
		return must.Get(NewHistory().readCopyWithRetry(t.Context(), r.All()[0], stream("us-east")))(t).Epochs
	}
	before := epochs()
	r.path(t, "us-east", "eu-west").Delay(100 * time.Millisecond) // of the queries, but not of the link to eu-west
	for elected := 0; elected < 4; {
		leader := r.Master(t, "us-east")
		follower := slices.DeleteFunc(r.Nodes("us-east"), func(node string) bool { return node == leader })[0]
		r.Kill(t, follower)
		r.Kill(t, leader)
		r.Restart(t, leader)
		if r.Master(t, "us-east") == leader {
			elected++
		}
		r.Restart(t, follower)
		progress(t, load)
	}
	if after := epochs(); !slices.Equal(after, before) {
		t.Errorf("the epochs have changed from %s to %s", before.Describe(), after.Describe())
	}
	checkConverged(t, r, load)
}
