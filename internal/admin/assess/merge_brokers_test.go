package assess

import (
	"slices"
	"strings"
	"testing"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

// A log is open if any broker accepts writes. For a single copy, the leader's report wins.
func TestMergeLogStateAcrossBrokers(t *testing.T) {
	kept := func(by ...string) func(*api.Log) { // the first leads
		return func(l *api.Log) {
			for i, name := range by {
				l.Copies = append(l.Copies, api.Copy{Node: name, Master: i == 0})
			}
		}
	}
	elected := func(l *api.Log) { l.Election = &api.Election{Term: 3} }
	why := func(l *api.Log) { l.Problem = "2 of the 3 brokers that keep it can't be reached" }
	for name, c := range map[string]struct {
		a, b    func(*api.Status)
		want    api.LogState
		refuses string // the broker whose clients can't publish, though others can
	}{
		"one broker is being started": {apitest.Held("us-east", 9, kept("a", "b", "c")), apitest.Held("us-east", 9, kept("a", "b", "c"), in(api.LogOpening)), api.LogOpen, "us-east/b"},
		"one can't use its directory": {apitest.Held("us-east", 9, kept("a", "b", "c")), apitest.Held("us-east", 0, in(api.LogWaiting)), api.LogOpen, "us-east/b"},
		"a majority is away":          {apitest.Held("us-east", 9, kept("a", "b", "c"), in(api.LogWaiting), why), apitest.Held("us-east", 9, kept("a", "b", "c"), in(api.LogWaiting)), api.LogWaiting, ""},
		"it is fenced":                {apitest.Held("us-east", 9, kept("a", "b", "c")), apitest.Held("us-east", 9, kept("a", "b", "c"), in(api.LogFenced)), api.LogFenced, ""},
		"its only broker opens it":    {apitest.Held("us-east", 9, kept("a"), in(api.LogOpening)), apitest.Held("us-east", 9, kept("a")), api.LogOpening, ""},
		"its master opens it":         {apitest.Held("us-east", 9, kept("a"), elected, in(api.LogOpening)), apitest.Held("us-east", 9, elected), api.LogOpening, ""},
		"a slave waits for a master":  {apitest.Held("us-east", 9, kept("a"), elected), apitest.Held("us-east", 9, elected, in(api.LogWaiting)), api.LogOpen, ""},
	} {
		a, b := reported("us-east", "a", c.a), reported("us-east", "b", c.b)
		for _, responses := range [][]Response{{a, b}, {b, a}} {
			own := apitest.ThreeRegionStatus()
			own.Region, own.Node = "eu-west", "n1"
			out := Merge(own, []api.Node{a.Node, b.Node}, responses)
			if len(out.Logs) != 1 || out.Logs[0].State != c.want || c.want == api.LogWaiting && out.Logs[0].Problem == "" {
				t.Errorf("%s: %+v, want %s", name, out.Logs, c.want)
			}
			refused := strings.Contains(strings.Join(out.Problems, "\n"), c.refuses+": its clients cannot publish")
			if refused != (c.refuses != "") {
				t.Errorf("%s: %q", name, out.Problems)
			}
		}
	}
}

// The other nodes of its region report it as missing.
func TestBrokerMissingFromGossipIsShown(t *testing.T) {
	own := apitest.ThreeRegionStatus()
	own.Region, own.Node = "eu-west", "n1"
	out := Merge(own, []api.Node{apitest.Peer("us-east", "a")}, []Response{reported("us-east", "a", func(s *api.Status) {
		s.Regions = []api.Region{{Name: "us-east", Nodes: []api.Node{apitest.Peer("us-east", "a"), {Region: "us-east", Name: "b"}}}}
	})})
	at := slices.IndexFunc(out.Regions, func(r api.Region) bool { return r.Name == "us-east" })
	if r := out.Regions[at]; r.State != api.RegionUp || len(r.Nodes) != 2 || r.Nodes[1].Name != "b" || r.Nodes[1].Answering {
		t.Errorf("%+v", r)
	}
	if text := strings.Join(out.Problems, "\n"); !strings.Contains(text, "us-east/b does not respond") {
		t.Errorf("b is not named: %s", text)
	}
}
