package machine

import (
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/service/checkpoint"
)

// The former master has promised to follow the new one, and then stopped.
func TestConfirmedLogDoesNotWaitForNodesOfItsRegion(t *testing.T) {
	own := geo.Extent{First: 1, Last: 10, Epochs: geo.FirstEpochs()}
	m := New(checkpoint.Facts{
		Log: orders, Own: own, Confirmers: 1, QueryTimeout: time.Second, RecoveryTimeout: time.Second,
		Others: []geo.Region{"eu-west", "us-east-1"}, Nodes: []geo.Region{"us-east-1"},
	})
	m.Step(ScanResult{Own: own})
	if _, waits := m.Step(Tick{Elapsed: time.Hour}).(Wait); !waits {
		t.Fatalf("without eu-west: %s", m.Decision())
	}
	if _, opens := m.Step(Response{Region: "eu-west", Exists: true, Extent: own}).(NewEpoch); !opens {
		t.Errorf("with eu-west: %s", m.Decision())
	}
}
