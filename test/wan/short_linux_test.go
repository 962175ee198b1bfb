//go:build slow && lab

package wan

import (
	"fmt"
	"testing"
	"time"
)

// The relay is a cluster, so a position may arrive at another broker than the one that runs the log's link.
func TestSlowLossyAndCutPathsDoNotStopReplication(t *testing.T) {
	d := deploy(t, typical, "", 1, 1, 3)
	d.SetAll(withLoss(typical, 0.01))
	d.fill("BULK", 8*typical.Rate)
	utilization := d.throughput("BULK", 6*time.Second) / typical.Rate
	if utilization < 0.4 { // cubic reaches less than 0.1
		t.Errorf("the link uses %.0f %% of the path", 100*utilization)
	}
	d.await(10*time.Second, func() error {
		if path := d.link("BULK").Path; path.Congestion != "bbr" || path.Retransmitted == 0 || path.MinRTTSeconds < 0.08 {
			return fmt.Errorf("the path is reported as %s", path)
		}
		return nil
	})

	// PAY needs the confirmations of both other regions.
	d.Set(east, west, withLoss(typical, 1))
	js := d.connect(east)
	publish := func() error {
		ack, err := js.Publish(t.Context(), "PAY.x", nil)
		if applied := d.link("PAY").Applied; err == nil && uint64(applied) < ack.Sequence {
			t.Fatalf("I17: offset %d was acknowledged, but west ends at %d", ack.Sequence, applied)
		}
		return err
	}
	for range 10 {
		d.await(20*time.Second, publish)
	}
	d.Set(south, west, withLoss(typical, 1))
	if publish() == nil {
		t.Error("a publish was acknowledged while west was unreachable")
	}
}
