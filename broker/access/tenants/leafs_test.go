package tenants

import (
	"context"
	"testing"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// A partial list would clear the warning about streams that store messages twice.
func TestInterruptedLeafQueryFails(t *testing.T) {
	s := natstest.Start(t, &server.Options{})
	for name, interrupt := range map[string]func(*nats.Conn, context.CancelFunc){
		"closed":    func(conn *nats.Conn, _ context.CancelFunc) { conn.Close() },
		"cancelled": func(_ *nats.Conn, cancel context.CancelFunc) { cancel() },
	} {
		t.Run(name, func(t *testing.T) {
			conn := natstest.Connect(t, s)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			must.Get(conn.Subscribe("query", func(*nats.Msg) { interrupt(conn, cancel) }))(t)
			if replies, err := gather(ctx, conn, "query", nil); err == nil {
				t.Errorf("the query succeeded with %d replies", len(replies))
			}
		})
	}
}
