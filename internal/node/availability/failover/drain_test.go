package failover

import (
	"testing"

	"geomq/geo"
)

func TestDrainNamesLaggingRegions(t *testing.T) {
	for _, c := range []struct {
		behind, silent []geo.Region
		want           string
	}{
		{nil, []geo.Region{"ap-south"}, ""},
		{[]geo.Region{"eu-west", "ap-south"}, nil, "waiting for eu-west, ap-south; if a link is paused (geomq link ls), run geomq link resume, or repeat the command with --without eu-west,ap-south"},
		{[]geo.Region{"ap-south"}, []geo.Region{"ap-south"}, "waiting for ap-south; no response from ap-south"},
		{[]geo.Region{"eu-west", "ap-south"}, []geo.Region{"ap-south", "office"}, "waiting for eu-west, ap-south; if a link is paused (geomq link ls), run geomq link resume, or repeat the command with --without eu-west; no response from ap-south"},
	} {
		if got := waitsFor(c.behind, c.silent); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}
