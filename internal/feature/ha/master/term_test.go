package master

import (
	"strconv"
	"testing"

	"geomq/geo"
	"geomq/internal/base/vote"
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
	if reserved, _ := master.Reserved(orders, 100); !reserved {
		t.Error("the last reserved offset is refused")
	}
	reserved, raised := master.Reserved(orders, 101)
	if reserved || raised == nil {
		t.Fatalf("I4: a message beyond the reservation does not wait: %t, %v", reserved, raised)
	}
	wanted := master.takeExhausted()
	if len(wanted) != 1 || wanted[0].Log != orders.Stream() || wanted[0].Offset <= 101 {
		t.Fatalf("the waiting message requests %+v", wanted)
	}

	grant(200)
	select {
	case <-raised:
	default:
		t.Error("a larger reservation does not wake the message")
	}

	master.end()
	if reserved, raised := master.Reserved(orders, 201); reserved || raised != nil {
		t.Errorf("I4: after the term, a message beyond the reservation is not dropped: %t, %v", reserved, raised)
	}
}

func TestExcessLogDoesNotBlockOtherReservations(t *testing.T) {
	master := &term{changed: make(chan struct{})}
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
