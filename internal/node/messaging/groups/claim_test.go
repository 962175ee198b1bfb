package groups

import (
	"testing"

	"geomq/geo/group"
)

func TestConcurrentClaimsAgreeOnOneRegion(t *testing.T) {
	g := definition(billing.Group, 1)
	east, west := NewPositions("us-east"), NewPositions("eu-west")
	parts := []group.Part{billing.Part}
	fromEast, fromWest := east.claim(g, parts), west.claim(g, parts)
	if _, err := west.Apply(east.Handle(fromWest)); err != nil {
		t.Fatal(err)
	}
	start := group.Start{Life: g.Life, Floor: 7}
	if share := west.Share(billing, start, "ap-south"); share.Turn.Region != "us-east" || share.Done.Floor() != start.Floor {
		t.Errorf("after its own round trip, eu-west has %+v", share)
	}
	if _, err := east.Apply(west.Handle(fromEast)); err != nil {
		t.Fatal(err)
	}
	if share := east.Share(billing, start, "ap-south"); share.Turn.Region != "us-east" {
		t.Errorf("us-east has %+v", share)
	}
}
