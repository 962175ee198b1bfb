//go:build slow

package chaos

import (
	"context"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// First one broker and then the majority are killed, paused, shut down and restarted. Every node's reports about the
// region's log and brokers stay accurate.
func TestSlowStatusIsAccurateDuringBrokerFaults(t *testing.T) {
	for mode, brokers := range map[string]int{"sync": 3, "async": 2} {
		t.Run(mode, func(t *testing.T) {
			r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Brokers: map[string]int{"us-east": brokers}})
			awaitAck(t, r.All()[0])
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			timers, o := watchTimers(), observe(ctx, t, r, "us-east")
			act := func(text, name string, how func(*Regions, testing.TB, string)) {
				t.Logf("%5.1f s: %s %s", time.Since(o.began).Seconds(), text, name)
				how(r, t, name)
				after(t, 7*time.Second)
			}
			names := r.Nodes("us-east")
			act("kill", names[0], (*Regions).Kill)
			act("stop", names[1], (*Regions).Stop)
			act("wake", names[1], (*Regions).Continue)
			act("start", names[0], (*Regions).Launch)
			act("end in good order", names[1], func(r *Regions, t testing.TB, name string) {
				s := r.site(t, name)
				s.up = false
				s.process.Interrupt()
			})
			act("start", names[1], (*Regions).Launch)
			stop()
			o.check(t, timers)
		})
	}
}

// awaitAck waits until a plain client's message is acknowledged.
func awaitAck(t *testing.T, region Region) {
	t.Helper()
	js := connect(t, region)
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		_, err := js.Publish(ctx, "orders.first", nil)
		return err
	})
}
