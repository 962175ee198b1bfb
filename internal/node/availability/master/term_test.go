package master

import (
	"strconv"
	"testing"

	"geomq/geo"
	"geomq/geo/vote"
	"geomq/internal/node/service/checkpoint"
)

func TestProducersStopAtTheReservation(t *testing.T) {
	orders := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	id := vote.Term{N: 1}
	master := &term{changed: make(chan struct{})}
	master.begin(vote.Opening{Term: id})
	grant := func(last geo.Offset) {
		master.extend(vote.Extend{Term: id, Positions: []vote.Position{{Log: orders.Stream(), Offset: last}}})
	}

	grant(100)
	if !master.Reserved(orders, 100) {
		t.Error("the last reserved offset is refused")
	}
	if master.Reserved(orders, 101) {
		t.Fatal("I4: a message beyond the reservation does not wait")
	}
	wanted := master.takeExhausted()
	if len(wanted) != 1 || wanted[0].Log != orders.Stream() || wanted[0].Offset <= 101 {
		t.Fatalf("the waiting message requests %+v", wanted)
	}

	grant(200)
	if !master.Reserved(orders, 101) {
		t.Error("a larger reservation does not admit the message")
	}

	master.end()
	if master.Reserved(orders, 201) || len(master.takeExhausted()) > 0 {
		t.Error("I4: after the term, a message beyond the reservation is admitted, or requests a larger one")
	}
}

func TestOnlyACompleteCopySkipsTheConfirmingRegions(t *testing.T) {
	orders := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	epochs := geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 10, First: 100}, {Number: 3, PrevEnd: 150, First: 200}}
	for name, c := range map[string]struct {
		laterEpoch, unclean bool
		checkpoint          checkpoint.Bounds
		end                 vote.Position
		want                bool
	}{
		"master crashed":               {},
		"handover":                     {end: reachOf(orders, epochs[:2], 150), want: true},
		"handover to a lagging slave":  {end: reachOf(orders, epochs[:2], 151)},
		"earlier handover":             {end: reachOf(orders, epochs[:1], 10)},
		"handover of another log":      {end: reachOf(geo.ControlLog("us-east"), epochs[:2], 150)},
		"another master since":         {end: reachOf(orders, epochs[:2], 150), laterEpoch: true},
		"elected again":                {checkpoint: checkpoint.Bounds{Known: true, Seen: 99}, want: true},
		"elected again, but unclean":   {checkpoint: checkpoint.Bounds{Known: true, Seen: 99}, unclean: true},
		"elected again, but truncated": {checkpoint: checkpoint.Bounds{Known: true, Seen: 151}},
		"elected again, but restored":  {checkpoint: checkpoint.Bounds{Known: true, Seen: 99, Stale: true}},
		"master of an earlier epoch":   {checkpoint: checkpoint.Bounds{Known: true, Seen: 10}},
	} {
		facts := checkpoint.Facts{Log: orders, Own: geo.Extent{Last: 150, Epochs: epochs[:2]}, Opened: epochs[:2], TailSafe: !c.unclean}
		if c.laterEpoch {
			facts.Opened = epochs
		}
		if got := hasAllEntries(&facts, c.checkpoint, []vote.Position{c.end}); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

// The voters of a restored region report the ends of their copies, which bound nothing.
func TestPlanDoesNotHideARestore(t *testing.T) {
	orders := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	table := geo.Epochs{{Number: 1, First: 1}, {Number: 2, PrevEnd: 3000, First: 3001 + vote.MinMargin}}
	master := &term{shared: &shared{election: &Election{}}, changed: make(chan struct{})}
	master.begin(vote.Opening{Term: vote.Term{N: 2}, Plans: []vote.Plan{{Log: orders.Stream(), Table: table}}})
	for _, followedMaster := range []bool{false, true} {
		facts := checkpoint.Facts{
			Log: orders, Own: geo.Extent{Last: 3000, Epochs: table[:1]}, TailSafe: followedMaster,
			Checkpoint: checkpoint.Bounds{Known: true, Ceiling: 3000, Stale: true},
		}
		master.FillFacts(&facts)
		if facts.Checkpoint.Stale == followedMaster {
			t.Errorf("I4: followed a master since the restore: %t; the bounds are %+v", followedMaster, facts.Checkpoint)
		}
	}
}

func TestExcessLogDoesNotBlockOtherReservations(t *testing.T) {
	master := &term{shared: &shared{election: &Election{}}, changed: make(chan struct{})}
	master.begin(vote.Opening{Term: vote.Term{N: 1}})
	for i := range vote.MaxLogs {
		name := strconv.Itoa(i)
		master.wanted[name] = vote.Position{Log: name}
	}

	excess := geo.CommitLog{Log: "ORDERS", Queue: geo.SoleQueue, Origin: "us-east"}
	if err := master.Reserve(t.Context(), excess, geo.FirstEpochs(), 0); err == nil {
		t.Error("a log beyond the voters' limit got a reservation")
	}
	if len(master.wanted) > vote.MaxLogs {
		t.Errorf("further requests name %d logs, so the election ignores them", len(master.wanted))
	}
}
