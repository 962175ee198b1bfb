package admin

import (
	"slices"
	"strings"
	"testing"
)

// A log is open if any broker accepts writes. For a single copy, the leader's report wins.
func TestMergeLogStateAcrossBrokers(t *testing.T) {
	kept := func(by ...string) func(*Log) { // the first leads
		return func(l *Log) {
			for i, name := range by {
				l.Copies = append(l.Copies, Copy{Node: name, Master: i == 0})
			}
		}
	}
	elected := func(l *Log) { l.Election = &Election{Term: 3} }
	why := func(l *Log) { l.Problem = "2 of the 3 brokers that keep it can't be reached" }
	for name, c := range map[string]struct {
		a, b    func(*Status)
		want    LogState
		refuses string // the broker whose clients can't publish, though others can
	}{
		"one broker is being started": {held("us-east", 9, kept("a", "b", "c")), held("us-east", 9, kept("a", "b", "c"), in(LogOpening)), LogOpen, "us-east/b"},
		"one can't use its directory": {held("us-east", 9, kept("a", "b", "c")), held("us-east", 0, in(LogWaiting)), LogOpen, "us-east/b"},
		"a majority is away":          {held("us-east", 9, kept("a", "b", "c"), in(LogWaiting), why), held("us-east", 9, kept("a", "b", "c"), in(LogWaiting)), LogWaiting, ""},
		"it is fenced":                {held("us-east", 9, kept("a", "b", "c")), held("us-east", 9, kept("a", "b", "c"), in(LogFenced)), LogFenced, ""},
		"its only broker opens it":    {held("us-east", 9, kept("a"), in(LogOpening)), held("us-east", 9, kept("a")), LogOpening, ""},
		"its master opens it":         {held("us-east", 9, kept("a"), elected, in(LogOpening)), held("us-east", 9, elected), LogOpening, ""},
		"a slave waits for a master":  {held("us-east", 9, kept("a"), elected), held("us-east", 9, elected, in(LogWaiting)), LogOpen, ""},
	} {
		a, b := reported("us-east", "a", c.a), reported("us-east", "b", c.b)
		for _, responses := range [][]peerStatus{{a, b}, {b, a}} {
			own := threeRegionStatus()
			own.Region, own.Node = "eu-west", "n1"
			out := merge(own, []Node{a.node, b.node}, responses)
			if len(out.Logs) != 1 || out.Logs[0].State != c.want || c.want == LogWaiting && out.Logs[0].Problem == "" {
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
	own := threeRegionStatus()
	own.Region, own.Node = "eu-west", "n1"
	out := merge(own, []Node{peer("us-east", "a")}, []peerStatus{reported("us-east", "a", func(s *Status) {
		s.Regions = []Region{{Name: "us-east", Nodes: []Node{peer("us-east", "a"), {Region: "us-east", Name: "b"}}}}
	})})
	at := slices.IndexFunc(out.Regions, func(r Region) bool { return r.Name == "us-east" })
	if r := out.Regions[at]; r.State != RegionUp || len(r.Nodes) != 2 || r.Nodes[1].Name != "b" || r.Nodes[1].Answering {
		t.Errorf("%+v", r)
	}
	if text := strings.Join(out.Problems, "\n"); !strings.Contains(text, "us-east/b does not respond") {
		t.Errorf("b is not named: %s", text)
	}
}
