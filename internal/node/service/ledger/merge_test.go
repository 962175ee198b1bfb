package ledger

import (
	"testing"

	"geomq/internal/testkit/must"
)

func TestMergeKeepsEveryEntryAndItsMark(t *testing.T) {
	ctx := t.Context()
	theirs := newMemory()
	other := New(theirs)
	keep(t, other, lost(orders, 1, 1, "in both"), lost(orders, 1, 2, "theirs"), lost(orders, 1, 3, "open"), lost(orders, 1, 4, "corrupt"))
	must.NoError(t, other.MarkAll(ctx, []Mark{{"ORDERS@us-east/1/1", "discarded", noon}, {"ORDERS@us-east/1/2", "purged", noon}}))
	theirs.damage("ORDERS@us-east/1/4")
	l := New(newMemory())
	keep(t, l, lost(orders, 1, 1, "in both"), lost(orders, 1, 2, "ours"))

	corrupt := must.Get(l.Merge(ctx, func(yield func(Stored, error) bool) {
		must.NoError(t, theirs.Each(ctx, 1, func(s Stored) error {
			yield(s, nil)
			return nil
		}))
	}))(t)
	got := map[string]string{}
	for _, r := range must.Get(l.List(ctx, Filter{}))(t) {
		got[string(r.Entry.Body)] = r.RepublishedAs
	}
	same(t, "the marks", got, map[string]string{"in both": "discarded", "ours": "", "theirs": "purged", "open": ""})
	same(t, "corrupt records", corrupt, 1)
}
