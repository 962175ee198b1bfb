package embedded

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/natstest"
)

func TestConnectSurvivesStallDuringLogin(t *testing.T) {
	s := natstest.Start(t, &server.Options{Authorization: "secret", AuthTimeout: 0.2})
	stalled := false
	conn, err := connect(s.ClientURL(), nats.Timeout(time.Minute), nats.TokenHandler(func() string {
		for !stalled && s.NumClients() > 0 { // until the server has closed the connection
			time.Sleep(10 * time.Millisecond)
		}
		stalled = true
		return "secret"
	}))
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
