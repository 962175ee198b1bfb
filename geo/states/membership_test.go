package states

import (
	"slices"
	"testing"

	"geomq/geo"
)

// TestMembership checks that operations override the configuration, in any order of arrival.
func TestMembership(t *testing.T) {
	ops := []Membership{
		{Region: "tokyo", Number: 1, By: "us-east"},
		{Region: "ap-south", Number: 1, Gone: true, By: "eu-west"},
		{Region: "eu-west", Number: 1, Gone: true, By: "eu-west"},
		{Region: "eu-west", Number: 2, By: "us-east"},
		{Region: "sa-east", Number: 1, By: "us-east"},             // concurrent with
		{Region: "sa-east", Number: 1, Gone: true, By: "ap-east"}, // this one
	}
	for _, c := range []struct{ file, want []geo.Region }{
		{[]geo.Region{"us-east", "eu-west", "ap-south"}, []geo.Region{"us-east", "eu-west", "tokyo"}},
		{[]geo.Region{"tokyo", "us-east"}, []geo.Region{"tokyo", "us-east", "eu-west"}},
	} {
		for range ops {
			var ps Memberships
			for _, p := range ops {
				ps, _ = ps.With(p)
			}
			if got := ps.Regions(c.file); !slices.Equal(got, c.want) {
				t.Errorf("%v: %v", c.file, got)
			}
			if _, changed := ps.With(ops[2]); changed && ops[2].Region == "eu-west" && ops[2].Number == 1 {
				t.Error("an old operation changed the membership")
			}
			ops = append(ops[1:], ops[0])
		}
	}
	if got := (Memberships)(nil).Regions(all[:2]); !slices.Equal(got, all[:2]) {
		t.Errorf("without operations: %v", got)
	}
}
