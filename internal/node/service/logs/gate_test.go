package logs

import "testing"

func TestGateStaysClosedWhileAnyReasonRemains(t *testing.T) {
	region := NewGate()
	orders, bills := region.Log(), region.Log()
	wants := func(when string, inOrders, inBills string, changed bool) {
		t.Helper()
		if orders.Why() != inOrders || bills.Why() != inBills {
			t.Errorf("%s: orders blocked by %q, bills by %q", when, orders.Why(), bills.Why())
		}
		select {
		case <-region.Changed():
			if !changed {
				t.Errorf("%s: unexpected change signal", when)
			}
		default:
			if changed {
				t.Errorf("%s: no change signal", when)
			}
		}
	}
	wants("at the start", "", "", false)
	orders.Close(GateReplicas, "eu-west is behind")
	wants("a region is behind with one log", "eu-west is behind", "", true)
	region.Close(GateDisk, "the disk is full")
	region.Close(GateDrained, "us-east is drained")
	wants("the region is drained with a full disk", "us-east is drained", "us-east is drained", true)
	region.Close(GateDrained, "us-east is drained")
	wants("the same reason is repeated", "us-east is drained", "us-east is drained", false)
	region.Open(GateDrained)
	wants("the region has failed back", "the disk is full", "the disk is full", true)
	region.Open(GateDisk)
	wants("the disk has space", "eu-west is behind", "", true)
	if region.For(GateDisk) != "" || orders.For(GateReplicas) == "" {
		t.Error("the gate returned the wrong reason")
	}
	orders.Open(GateReplicas)
	wants("no reason remains", "", "", true)
}
