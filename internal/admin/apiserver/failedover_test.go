package apiserver

import (
	"testing"

	"geomq/geo/gateway"
)

func TestGatewayReadinessDoesNotHideARestartingBroker(t *testing.T) {
	for _, c := range []struct {
		sibling, remote gateway.State
		want            bool
	}{
		{gateway.StateUp, gateway.StateUp, false},
		{gateway.StateUnknown, gateway.StateUp, false},
		{gateway.StateSuspect, gateway.StateUp, false},
		{gateway.StateRecovering, gateway.StateUp, false},
		{gateway.StateDead, gateway.StateDead, false},
		{gateway.StateDead, gateway.StateUp, true},
		{gateway.StateUnready, gateway.StateUp, true},
		{gateway.StateDraining, gateway.StateUp, true},
		{gateway.StateReturning, gateway.StateUp, true},
		{gateway.StateDead, gateway.StateReturning, true},
		{gateway.StateDead, gateway.StateRecovering, true},
		{gateway.StateReturning, gateway.StateReturning, false},
	} {
		st := gateway.Status{Region: "us-east", Backends: []gateway.BackendStatus{
			{Region: "eu-west", State: c.remote}, {Region: "us-east", State: gateway.StateUnready}, {Region: "us-east", State: c.sibling},
		}}
		if got := failedOver(st); got != c.want {
			t.Errorf("with a broker of the region %s and another region %s: %t", c.sibling, c.remote, got)
		}
	}
}
