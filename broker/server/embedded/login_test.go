package embedded

import (
	"log/slog"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/must"
)

// slowAuthenticator accepts every client after a delay, like a password check that waits for those of other clients.
type slowAuthenticator time.Duration

func (delay slowAuthenticator) Check(server.ClientAuthentication) bool {
	time.Sleep(time.Duration(delay))
	return true
}

func TestClientConnectsAfterSlowPasswordCheck(t *testing.T) {
	t.Parallel()
	e := New(Config{
		Name: "a", Cluster: "us-east", Data: t.TempDir(), Listen: "127.0.0.1:0", MaxPayload: 1 << 20,
		Secret: []byte("secret"), Log: slog.New(slog.DiscardHandler),
		Teams: func() []string { return nil },
		Before: func(opts *server.Options) error {
			opts.CustomClientAuthentication = slowAuthenticator(2500 * time.Millisecond)
			return nil
		},
		Install: func(_ *server.Server, use func()) error {
			use()
			return nil
		},
	})
	defer e.Close()
	if err := e.launch(t.Context()); err != nil {
		t.Fatal(err)
	}
	conn := must.Get(nats.Connect(e.Running().ClientURL(), nats.Timeout(time.Minute)))(t)
	conn.Close()
}
