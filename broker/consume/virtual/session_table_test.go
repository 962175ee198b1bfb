package virtual

import (
	"errors"
	"testing"

	"geomq/broker/server/wire"
	"geomq/geo"
)

var ordersStream = Stream{Name: "ORDERS", Log: "ORDERS", Topics: geo.Topics{"orders.>"}}

func TestConsumerHasOneSession(t *testing.T) {
	var table sessionTable
	first := &session{stream: ordersStream, name: "billing"}
	if _, err := table.add(first); !errors.Is(err, errStarting) {
		t.Fatalf("without a connection, add returned %v", err)
	}
	table.setConn(new(wire.Conn))
	if got, err := table.add(first); got != first || first.conn == nil {
		t.Fatalf("the first session was not added with the connection: %v", err)
	}
	alias := Stream{Name: "SALES", Log: "ORDERS"}
	if got, err := table.add(&session{stream: alias, name: "billing"}); got != first {
		t.Errorf("an alias of the whole log does not share its session: %v", err)
	}
	alias.Partial = true
	if table.get(&alias, "billing") != nil {
		t.Error("an alias with its own topics shares the log's session")
	}
	if _, err := table.add(&session{stream: ordersStream, name: "billing", ephemeral: &ephemeral{}}); err == nil {
		t.Error("an ephemeral consumer got the name of an open session")
	}
	table.remove(first)
	if len(table.all()) > 0 {
		t.Error("a session remains after its removal")
	}
}

func TestEphemeralLimitCountsSessionsAndReservations(t *testing.T) {
	table := sessionTable{conn: new(wire.Conn)}
	expectRoom := func(want int) {
		t.Helper()
		for i := range want + 1 {
			if got := table.reserveEphemeral(); got != (i < want) {
				t.Fatalf("with room for %d, reservation %d returned %t", want, i+1, got)
			}
		}
	}
	local, localErr := table.add(&session{name: "local", ephemeral: &ephemeral{}})
	durable, durableErr := table.add(&session{name: "durable"})
	if err := errors.Join(localErr, durableErr); err != nil {
		t.Fatal(err)
	}
	expectRoom(maxEphemerals - 1)
	table.remove(durable)
	expectRoom(0)
	table.remove(local)
	expectRoom(1)
	table.releaseEphemeral()
	expectRoom(1)
}
