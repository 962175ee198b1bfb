package embedded

import (
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
)

func TestConnectSurvivesStallDuringLogin(t *testing.T) {
	s, err := server.NewServer(&server.Options{Host: "127.0.0.1", Port: server.RANDOM_PORT, NoSigs: true, Authorization: "secret", AuthTimeout: 0.2})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.Shutdown()
	if !s.ReadyForConnections(time.Minute) {
		t.Fatal("the server has not started")
	}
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
