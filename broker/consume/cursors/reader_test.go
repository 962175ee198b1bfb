package cursors

import (
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/consume/cursors/machine"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// countedStore counts the messages that are loaded.
type countedStore struct {
	server.StreamStore
	loads int
}

func (s *countedStore) LoadMsg(sequence uint64, into *server.StoreMsg) (*server.StoreMsg, error) {
	s.loads++
	return s.StreamStore.LoadMsg(sequence, into)
}

type noDamage struct{ Damage }

func (noDamage) LostFront(geo.CommitLog, geo.Offset) geo.Range { return geo.Range{First: 1} }

func TestRestoringManyHolesLoadsFewMessages(t *testing.T) {
	const trimmed, deleted, acked, last = 100, 40_000, 50_000, 50_007
	s := natstest.Start(t, &server.Options{JetStream: true})
	js := must.Get(jetstream.New(must.Get(nats.Connect(s.ClientURL()))(t)))(t)
	defer js.Conn().Close()
	must.Get(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS"}))(t)
	store := &countedStore{StreamStore: must.Get(private.StoreOf(s, server.DEFAULT_GLOBAL_ACCOUNT, "ORDERS"))(t)}
	for range last {
		_, _, err := store.StoreMsg("orders.created", nil, nil, 0)
		must.NoError(t, err)
	}
	must.Get(store.Compact(trimmed + 1))(t)
	must.Get(store.RemoveMsg(deleted))(t)

	c := &consumer{part: &part{source: newSource(geo.CommitLog{}, store, &Config{Damage: noDamage{}})}}
	c.setCursor(machine.New(machine.Settings{}))
	c.position(&Target{Done: geo.RangesOf([]geo.Offset{acked}), End: last})
	c.dropRemoved()
	if store.loads > 11_000 {
		t.Errorf("%d messages were loaded", store.loads)
	}
	if open, want := c.cursor.Open(), acked-trimmed-2; open != want || c.backlog() != last-acked {
		t.Errorf("%d messages are open and %d follow, want %d and %d", open, c.backlog(), want, last-acked)
	}
}
