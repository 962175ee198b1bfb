package admin

import (
	"strings"
	"testing"
)

func TestStatusCountsEveryLedgerOfARegion(t *testing.T) {
	for name, c := range map[string]struct {
		a, b          LedgerCount
		entries, open uint64
	}{
		"master and slave": {LedgerCount{Entries: 5, Nodes: []string{"a"}}, LedgerCount{Entries: 3, Open: 3, Nodes: []string{"b"}}, 8, 3},
		"shared ledger":    {LedgerCount{Entries: 3, Open: 3}, LedgerCount{Entries: 3, Open: 3}, 3, 3},
	} {
		with := func(count LedgerCount) func(*Status) { return held("eu-west", 9, func(l *Log) { l.Ledger = &count }) }
		out := merge(threeRegionStatus(), []Node{peer("eu-west", "a"), peer("eu-west", "b")},
			[]peerStatus{reported("eu-west", "a", with(c.a)), reported("eu-west", "b", with(c.b))})
		if got := out.Logs[0].Ledger; got.Entries != c.entries || got.Open != c.open {
			t.Errorf("%s: got %+v, want %d entries of which %d are open", name, got, c.entries, c.open)
		}
	}
}

func TestLedgerProblemOfBucketDoesNotSuggestRepublish(t *testing.T) {
	problems := ledgerProblems(&Log{Log: "KV1=conf", Stream: "KV1=conf@us-east", Region: "eu-west", Ledger: &LedgerCount{Entries: 1, Open: 1}})
	if text := problems[0].Text; strings.Contains(text, "ledger republish") || !strings.Contains(text, "nats kv put conf") {
		t.Errorf("got %q", text)
	}
}
