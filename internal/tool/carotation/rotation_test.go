package carotation

import (
	"slices"
	"testing"

	"geomq/geo/certs"
	"geomq/internal/admin/api"
)

func TestSilentNodesHaveUnknownAuthorities(t *testing.T) {
	loaded := certs.Authorities{Issuer: "a", Trusted: "a"}
	st := api.Status{
		Regions: []api.Region{
			{Name: "us", Configured: true, Nodes: []api.Node{{Name: "us-1"}, {Name: "us-2"}, {Name: "us-3"}}},
			{Name: "eu", Configured: true},
			{Name: "removed"},
		},
		Witnesses: []api.Witness{{Name: "office"}},
		Certificates: []api.Certificate{
			{Region: "us", Node: "us-1", Authorities: loaded},
			{Region: "us", Node: "us-2"}, // it has reported no CAs
		},
		Gateways: []api.Gateway{{Address: "a:1", Authorities: loaded}, {Address: "b:1"}, {Address: "c:1", Node: "us-1"}},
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
