package master

import (
	"encoding/json"
	"slices"
	"testing"

	"geomq/geo"
	"geomq/geo/vote"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/logs"
)

func TestOnlyTheRecordedSlaveIsComplete(t *testing.T) {
	table := geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 10, First: 20_000}, {Number: 3, PrevEnd: 20_050, First: 90_000}}
	inForce := &doubleWrite{Run: "this run", Logs: []geo.LogName{"BILLS", "ORDERS"}}
	for name, c := range map[string]struct {
		record                          *doubleWrite
		overridden, unclean, lacksEpoch bool
		want                            bool
	}{
		"double write":             {record: inForce, want: true},
		"alone":                    {},
		"another log":              {record: &doubleWrite{Run: "this run", Logs: []geo.LogName{"BILLS"}}},
		"restarted":                {record: &doubleWrite{Run: "earlier run", Logs: inForce.Logs}},
		"promoted by an operator":  {record: inForce, overridden: true},
		"copy is being rebuilt":    {record: inForce, unclean: true},
		"copy lacks the new epoch": {record: inForce, lacksEpoch: true},
	} {
		orders := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
		opening := vote.Opening{Term: vote.Term{N: 3}, Plans: []vote.Plan{{Log: orders.Stream(), Table: table}}, Overridden: c.overridden}
		master := &term{shared: &shared{election: &Election{}}, changed: make(chan struct{})}
		master.begin(opening)
		master.inherited = inheritedRecord(c.record, opening, "this run")
		facts := checkpoint.Facts{Log: orders, Own: geo.Extent{Last: 20_050, Epochs: table[:2]}, TailSafe: !c.unclean}
		if c.lacksEpoch {
			facts.Own = geo.Extent{Last: 10, Epochs: table[:1]}
		}
		master.FillFacts(&facts)
		if facts.Checkpoint.Flushed != c.want {
			t.Errorf("I18: %s: the copy counts as complete: %t", name, facts.Checkpoint.Flushed)
		}
	}
}

// A master of 0.5.0 does not wait for its slave, so the record must not survive its term.
func TestPreviousReleaseKeepsLayoutsAndDropsDoubleWrite(t *testing.T) {
	n := &notes{term: &term{}}
	note := n.write(1, layouts{{Log: "ORDERS", Number: 2}}, &doubleWrite{Run: "run", Logs: []geo.LogName{"ORDERS"}})
	if all, record := n.read(note); len(all) != 1 || !record.covers("ORDERS") {
		t.Fatalf("the note %s has %+v and %+v", note.Note, all, record)
	}
	var previous []logs.Generation
	if err := json.Unmarshal([]byte(note.Note), &previous); err != nil {
		t.Fatal(err)
	}
	rewritten, _ := json.Marshal(previous)
	all, record := n.read(vote.Position{Note: string(rewritten)})
	isOrders := func(g logs.Generation) bool { return g.Log == "ORDERS" && g.Number == 2 }
	if len(all) != 1 || !slices.ContainsFunc(all, isOrders) || record != nil {
		t.Errorf("the rewritten note %s has %+v and %+v", rewritten, all, record)
	}
}
