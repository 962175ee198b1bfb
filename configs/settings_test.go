package configs

import (
	"reflect"
	"slices"
	"testing"

	"geomq/geo"
)

// A renamed field would otherwise no longer be compared.
func TestSharedFieldsExist(t *testing.T) {
	known := map[string]bool{}
	for _, f := range Reference() {
		known[f.Path] = true
	}
	for path := range agreed {
		if !known[path] {
			t.Errorf("%s is not a field", path)
		}
	}
}

// SharedSettings omits per-node settings and secrets, and normalizes equivalent values.
func TestSharedSettings(t *testing.T) {
	logs := "logs:\n- {name: ORDERS, topics: [b.>, a.>], retention: {max_age: 24h}}\n- {name: B, topics: [c], regions: [us-east]}\n"
	c := parsed(t, "region: us-east\ndata: d\nregions: [us-east, eu-west]\ngossip: {key: MDEyMzQ1Njc4OWFiY2RlZg==}\n"+logs)
	got := map[string]Setting{}
	for _, s := range c.SharedSettings() {
		got[s.Path] = s
	}
	for _, want := range []Setting{
		{"regions", "[us-east, eu-west]", false, false},
		{"broker.nodes", "none", true, false},
		{"logs[ORDERS].topics", "[a.>, b.>]", false, false},
		{"logs[ORDERS].regions", "all", false, false},
		{"logs[B].regions", "[us-east]", false, false},
		{"logs[ORDERS].mode", "single", true, false},
		{"logs[ORDERS].retention.max_age", "1d", false, true},
		{"logs[ORDERS].retention.max_bytes", "no limit", false, true},
	} {
		if got[want.Path] != want {
			t.Errorf("%+v, want %+v", got[want.Path], want)
		}
	}
	other := parsed(t, "region: eu-west\ndata: e\nlisten: {nats: '127.0.0.1:1'}\nregions: [us-east, eu-west]\n"+
		"logs:\n- {name: ORDERS, topics: [a.>, b.>], regions: [eu-west, us-east], retention: {max_age: 1d}}\n- {name: B, topics: [c], regions: [us-east]}\n")
	if !reflect.DeepEqual(other.SharedSettings(), c.SharedSettings()) {
		t.Errorf("%+v\nand %+v differ", other.SharedSettings(), c.SharedSettings())
	}
}

func TestChangesListsChangedFields(t *testing.T) {
	before := parsed(t, "region: us-east\ndata: d\ndisk: {stop_replicas: 12}\nlogs:\n- {name: A, topics: [a]}\n- {name: B, topics: [b]}\n")
	now := parsed(t, "region: us-east\ndata: d\ngossip: {key: MDEyMzQ1Njc4OWFiY2RlZg==}\nlogs:\n- {name: C, topics: [c]}\n- {name: B, topics: [b, d]}\n")
	want := []string{"gossip.key", "disk.stop_replicas", "logs[C]", "logs[B].topics", "logs[A]"}
	if got := before.Changes(now); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if got := now.Changes(now); got != nil {
		t.Errorf("%q differ from themselves", got)
	}
	g, h := GatewayDefaults(), GatewayDefaults()
	g.Backends = []Backend{{Server: "nats://u:secret@a:1"}}
	h.Backends = []Backend{{Server: "nats://u:other@a:1"}}
	g.Prefer, h.Prefer = []geo.Region{"a", "b"}, []geo.Region{"b", "a"}
	if got := g.Changes(&h); !slices.Equal(got, []string{"prefer", "backends"}) {
		t.Errorf("%q", got)
	}
}
