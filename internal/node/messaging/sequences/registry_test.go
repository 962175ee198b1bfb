package sequences

import (
	"encoding/json"
	"log/slog"
	"slices"
	"testing"

	"geomq/broker/consume/sequence"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service"
	"geomq/internal/testkit"
)

// gossipNode is a Node whose gossip knows some nodes.
type gossipNode struct {
	Node
	known []string
}

// newRegistry returns a Registry in us-east, whose other region is eu-west.
func newRegistry(node Node) *Registry {
	cfg := &configs.Config{Region: "us-east", Regions: []geo.Region{"us-east", "eu-west"}}
	return NewRegistry(&service.Shared{Settings: testkit.FixedSettings{Config: cfg}, Log: slog.New(slog.DiscardHandler)}, node)
}

func (n *gossipNode) InGossip(_ geo.Region, name string) bool { return slices.Contains(n.known, name) }

func TestNumbersWaitForEveryNodeToBeUpgraded(t *testing.T) {
	node := &gossipNode{}
	reg := newRegistry(node)
	started := func(region geo.Region, name string, offset geo.Offset, features control.Payload) {
		reg.Read(control.Record{Kind: control.NodeStarted, Region: region, Node: name, Payload: features}.StoredAt(region, offset))
	}
	expect := func(want bool, situation string) {
		t.Helper()
		if reg.Supported() != want {
			t.Errorf("Supported is not %t %s", want, situation)
		}
	}
	started("us-east", "east-1", 1, Supported)
	started("tokyo", "tokyo-1", 1, "")
	expect(true, "after an earlier release's region was removed")
	started("eu-west", "west-1", 1, "")
	started("eu-west", "west-2", 2, "")
	expect(false, "while an earlier release's region is down")
	node.known = []string{"west-1", "west-2"}
	started("eu-west", "west-1", 3, Supported)
	expect(false, "during a rolling upgrade")
	node.known = []string{"west-1"}
	expect(true, "after the last old node was replaced")
	started("eu-west", "west-1", 1, "")
	expect(true, "after an old record was read again")
	started("eu-west", "west-1", 4, "")
	expect(false, "after a downgrade")
}

func TestRegistryKeepsTheNewestSegmentsInOrder(t *testing.T) {
	reg := newRegistry(&gossipNode{})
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
