package carotation

import (
	"slices"
	"testing"

	"geomq/admin"
	"geomq/geo/certs"
)

func TestSilentNodesHaveUnknownAuthorities(t *testing.T) {
	loaded := certs.Authorities{Issuer: "a", Trusted: "a"}
	st := admin.Status{
		Regions: []admin.Region{
			{Name: "us", Configured: true, Nodes: []admin.Node{{Name: "us-1"}, {Name: "us-2"}, {Name: "us-3"}}},
			{Name: "eu", Configured: true},
			{Name: "removed"},
		},
		Witnesses: []admin.Witness{{Name: "office"}},
		Certificates: []admin.Certificate{
			{Region: "us", Node: "us-1", Authorities: loaded},
			{Region: "us", Node: "us-2"}, // an earlier release
		},
		Gateways: []admin.Gateway{{Address: "a:1", Authorities: loaded}, {Address: "b:1"}, {Address: "c:1", Node: "us-1"}},
	}
	var unknown []string
	for name, authorities := range loadedAuthorities(&st) {
		if authorities != loaded {
			unknown = append(unknown, name)
		}
	}
	slices.Sort(unknown)
	want := []string{"gateway b:1", "node us/us-2", "node us/us-3", "the nodes of eu", "the nodes of office"}
	if !slices.Equal(unknown, want) {
		t.Errorf("got %q, want %q", unknown, want)
	}
}
