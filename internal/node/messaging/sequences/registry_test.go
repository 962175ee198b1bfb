package sequences

import (
	"encoding/json"
	"log/slog"
	"testing"

	"geomq/broker/consume/sequence"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service"
	"geomq/internal/testkit"
)

// newRegistry returns a Registry in us-east, whose other region is eu-west.
func newRegistry(node Node) *Registry {
	cfg := &configs.Config{Region: "us-east", Regions: []geo.Region{"us-east", "eu-west"}}
	return NewRegistry(&service.Shared{Settings: testkit.FixedSettings{Config: cfg}, Log: slog.New(slog.DiscardHandler)}, node)
}

func TestRegistryKeepsTheNewestSegmentsInOrder(t *testing.T) {
	reg := newRegistry(nil)
	read := func(serial, firstIndex uint64) {
		payload, err := json.Marshal(segmentRecord{Log: "ORDERS", Segment: sequence.Segment{Serial: serial, FirstIndex: firstIndex}})
		if err != nil {
			t.Fatal(err)
		}
		reg.Read(control.Record{Kind: control.SequenceSegment, Region: "eu-west", Payload: control.Payload(payload)})
	}
	for serial := uint64(maxSegments + 5); serial > 0; serial-- {
		read(serial, 10*serial)
		read(serial, 10*serial)
	}
	read(maxSegments+4, 1<<30) // eu-west has lost its last two segments
	got := reg.Segments("ORDERS", "eu-west")
	if len(got) != maxSegments || got[0].Serial != 7 || got[len(got)-1].FirstIndex != 1<<30 {
		t.Errorf("kept %d segments, from %+v to %+v", len(got), got[0], got[len(got)-1])
	}
}
