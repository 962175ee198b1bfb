package virtual

import (
	"log/slog"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/rpc"
)

// ordersCatalog is a Catalog that has only ordersStream.
type ordersCatalog struct{ Catalog }

func (ordersCatalog) Streams() []Stream { return []Stream{ordersStream} }

// startJetStream returns a client of a server that has no logs.
func startJetStream(t *testing.T) *jsapi.Client {
	s, err := server.NewServer(&server.Options{DontListen: true, NoLog: true, NoSigs: true, JetStream: true, StoreDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(s.Shutdown)
	if err := s.GlobalAccount().AddMapping(jsapi.RawPrefix+">", jsapi.Prefix+">"); err != nil {
		t.Fatal(err)
	}
	conn, err := nats.Connect("", nats.InProcessServer(s), nats.Timeout(time.Minute), nats.CustomInboxPrefix(rpc.InboxPrefix))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)
	return jsapi.New(jsapi.Config{Conn: conn, System: conn, Standalone: true})
}

func TestClientStreamShadowsANameUntilItIsDeleted(t *testing.T) {
	api := startJetStream(t)
	names := &streamNames{api: api, catalog: ordersCatalog{}, log: slog.New(slog.DiscardHandler), shadows: map[shadowKey]bool{}}
	for _, step := range []struct {
		endpoint string
		request  any
		virtual  bool
	}{
		{"STREAM.CREATE.ORDERS", server.StreamConfig{Name: "ORDERS", Storage: server.MemoryStorage}, false},
		{"STREAM.DELETE.ORDERS", nil, true},
	} {
		if err := api.Call(t.Context(), step.endpoint, step.request, nil); err != nil {
			t.Fatal(err)
		}
		listed, err := names.streamsOf(t.Context(), &Caller{Account: datadir.AppAccount})
		_, served := names.served("ORDERS")
		if err != nil || served != step.virtual || (len(listed) > 0) != step.virtual {
			t.Errorf("after %s: served %t, listed %v, error %v", step.endpoint, served, listed, err)
		}
	}
}

func TestInboxMayNotBeReservedOrStoredInALog(t *testing.T) {
	names := &streamNames{catalog: ordersCatalog{}}
	for subject, allowed := range map[string]bool{
		"_INBOX.a": true, "geomq": true, "geomq.to.shop._INBOX.a": true,
		"": false, "$JS.API.INFO": false, "geomq.inbox.a": false, "GEOMQ.API.ACK": false, "orders.new": false, "later.orders.new": false,
	} {
		if err := names.checkInbox(subject); (err == nil) != allowed {
			t.Errorf("%q: got %v, want allowed: %t", subject, err, allowed)
		}
	}
}
