package assess

import (
	"strings"
	"testing"

	"geomq/internal/admin/api"
	"geomq/internal/admin/apitest"
)

func TestStatusCountsEveryLedgerOfARegion(t *testing.T) {
	for name, c := range map[string]struct {
		a, b          api.LedgerCount
		entries, open uint64
	}{
		"master and slave": {api.LedgerCount{Entries: 5, Nodes: []string{"a"}}, api.LedgerCount{Entries: 3, Open: 3, Nodes: []string{"b"}}, 8, 3},
		"shared ledger":    {api.LedgerCount{Entries: 3, Open: 3}, api.LedgerCount{Entries: 3, Open: 3}, 3, 3},
	} {
		with := func(count api.LedgerCount) func(*api.Status) {
			return apitest.Held("eu-west", 9, func(l *api.Log) { l.Ledger = &count })
		}
		out := Merge(apitest.ThreeRegionStatus(), []api.Node{apitest.Peer("eu-west", "a"), apitest.Peer("eu-west", "b")},
			[]Response{reported("eu-west", "a", with(c.a)), reported("eu-west", "b", with(c.b))})
		if got := out.Logs[0].Ledger; got.Entries != c.entries || got.Open != c.open {
			t.Errorf("%s: got %+v, want %d entries of which %d are open", name, got, c.entries, c.open)
		}
	}
}

func TestLedgerProblemOfBucketDoesNotSuggestRepublish(t *testing.T) {
	problems := ledgerProblems(&api.Log{Log: "KV1=conf", Stream: "KV1=conf@us-east", Region: "eu-west", Ledger: &api.LedgerCount{Entries: 1, Open: 1}})
	if text := problems[0].Text; strings.Contains(text, "ledger republish") || !strings.Contains(text, "nats kv put conf") {
		t.Errorf("got %q", text)
	}
}
