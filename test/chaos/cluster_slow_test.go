//go:build slow

package chaos

import (
	"math/rand/v2"
	"testing"
	"time"

	"geomq/configs"
	"geomq/internal/testkit"
)

func TestSlowMastersAreKilledWithSyncFlush(t *testing.T) { mastersAreKilled(t, configs.FlushSync, 50) }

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

// With `flush: sync`, a power cut of the whole region loses no acknowledged message.
func TestSlowClusterPowerCutWithSyncFlush(t *testing.T) {
	allMachinesLosePower(t, configs.FlushSync)
}
