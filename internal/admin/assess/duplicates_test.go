package assess

import (
	"strings"
	"testing"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

// pair returns the responses of two processes of us-east-1. The old one keeps its logs closed.
func pair(old, replacement func(*api.Status)) (closed, open Response) {
	closed, open = reported("us-east", "us-east-1", old), reported("us-east", "us-east-1", replacement)
	closed.Node.Admin, open.Node.Admin = "http://old", "http://new"
	closed.Status.Twins = []api.Duplicate{{Region: "us-east", Node: "us-east-1", Admin: "http://new", Prevails: true}}
	open.Status.Twins = []api.Duplicate{{Region: "us-east", Node: "us-east-1", Admin: "http://old"}}
	return closed, open
}

func since(epochs ...geo.Epoch) func(*api.Log) {
	return func(l *api.Log) { l.Epochs = append(geo.FirstEpochs(), epochs...) }
}

// From either process, entries that only the closed one has are counted, and its other reports are ignored.
func TestEntriesOnlyInClosedDuplicateAreUnsafe(t *testing.T) {
	second := geo.Epoch{Number: 2, PrevEnd: 100, First: 5001}
	old := func(s *api.Status) { apitest.Held("us-east", 150, since())(s) }
	replacement := func(s *api.Status) { apitest.Held("us-east", 5200, since(second))(s) }
	replica := func(s *api.Status) {
		apitest.Held("eu-west", 5200, since(second))(s)
		apitest.Pulled("eu-west", 5200, 5200, new(0.0))(s)
	}
	closed, open := pair(old, replacement)
	west := reported("eu-west", "eu-west-1", replica)
	peers := func(self Response) []api.Node {
		n := self.Node
		n.Self = true
		return []api.Node{n, west.Node}
	}
	for who, s := range map[string]api.Status{
		"the closed one": Merge(apitest.ThreeRegionStatus(func(s *api.Status) { *s = fromOwn(*s, closed) }), peers(closed), []Response{west, open}),
		"the open one":   Merge(apitest.ThreeRegionStatus(func(s *api.Status) { *s = fromOwn(*s, open) }), peers(open), []Response{west, closed}),
	} {
		v := Assess(s).Regions[0]
		if v.Safe != api.Unsafe || v.Entries != 50 || !strings.Contains(v.Text, "≤ 50 entries of ORDERS@us-east are only in the process at http://old") {
			t.Errorf("%s reports %+v", who, v)
		}
		result := Assess(s).Troubles
		if len(result) != 1 || !strings.Contains(result[0].Text, "runs twice") || !strings.Contains(result[0].Text, "≤ 50 entries") {
			t.Errorf("%s reports %+v", who, result)
		}
	}
	silent := Response{Node: closed.Node, Err: api.ErrNoAnswer, Reason: api.ErrNoAnswer.Error()}
	if v := Assess(Merge(apitest.ThreeRegionStatus(func(s *api.Status) { *s = fromOwn(*s, open) }), peers(open), []Response{west, silent})).Regions[0]; v.Safe != api.Uncertain {
		t.Errorf("the closed process did not respond, but the assessment is %+v", v)
	}
}

// fromOwn returns s with the queried node's own data.
func fromOwn(s api.Status, own Response) api.Status {
	s.Node, s.Logs, s.Links, s.Twins = own.Status.Node, own.Status.Logs, own.Status.Links, own.Status.Twins
	return s
}

func TestEntriesBeyondCommonEpoch(t *testing.T) {
	at := func(number uint64, end, first geo.Offset) geo.Epoch {
		return geo.Epoch{Number: number, PrevEnd: end, First: first}
	}
	for what, c := range map[string]struct {
		ours, theirs []geo.Epoch
		end, other   geo.Offset
		want         uint64
	}{
		"an old image":                 {end: 80, other: 100},
		"ahead in one epoch":           {end: 120, other: 100, want: 20},
		"an epoch that began earlier":  {theirs: []geo.Epoch{at(2, 100, 500)}, end: 130, other: 900, want: 30},
		"both began one":               {ours: []geo.Epoch{at(2, 90, 300)}, theirs: []geo.Epoch{at(2, 100, 500)}, end: 310, other: 900, want: 11},
		"the closed one began another": {ours: []geo.Epoch{at(2, 100, 300)}, end: 310, other: 100, want: 11},
	} {
		var s api.Status
		apitest.Held("eu-west", c.other, since(c.theirs...))(&s)
		apitest.Held("us-east", c.end, since(c.ours...))(&s)
		if got := entriesBeyond(&s.Logs[1], s.Logs[:1]); got != c.want {
			t.Errorf("%s: %d entries, want %d", what, got, c.want)
		}
	}
}

// A process with closed logs does not read decisions, so it takes region states from its peers.
func TestClosedDuplicateUsesPeersRegionStates(t *testing.T) {
	closed, open := pair(func(*api.Status) {}, func(s *api.Status) { s.Regions = apitest.ThreeRegionStatus().Regions })
	for i := range open.Status.Regions {
		open.Status.Regions[i].Standing.State = "up"
	}
	own := apitest.ThreeRegionStatus(func(s *api.Status) {
		*s = fromOwn(*s, closed)
		for i := range s.Regions {
			s.Regions[i].Standing.State = "joining"
		}
	})
	for _, r := range Merge(own, nil, []Response{open}).Regions {
		if r.Standing.State != "up" {
			t.Errorf("%s is %s", r.Name, r.Standing.State)
		}
	}
}
