package machine

import (
	"strings"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/node/service/checkpoint"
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

// A confirmed log stores entries before it acknowledges them, so the entries that it loses are normally unacknowledged.
func TestConfirmedLogDoesNotReportLostEntriesAsAcknowledged(t *testing.T) {
	m := New(checkpoint.Facts{Log: orders, Confirmers: 1})
	for _, lost := range []Lost{{}, {Known: true, AtMost: 9}, {Known: true, AtLeast: 2, AtMost: 9}} {
		text := m.describeLost(lost)
		if strings.Contains(text, "acknowledged entries") || !strings.Contains(text, "option confirm") {
			t.Errorf("%+v: %s", lost, text)
		}
	}
}
