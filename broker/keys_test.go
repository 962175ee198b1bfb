package broker

import (
	"bufio"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/internal/testkit"
)

// Links authenticate with the current keys, and ordinary clients are unaffected.
func TestKeyRotation(t *testing.T) {
	old, next := []byte("old"), []byte("next")
	cfg := testConfig(t, "us-east")
	cfg.Keys = [][]byte{old}
	b := openBroker(t, cfg)
	connect := func(user, password string) (*nats.Conn, error) {
		nc, err := testkit.Connect(b.URL(), nats.UserInfo(user, password), nats.NoReconnect())
		if err == nil {
			t.Cleanup(nc.Close)
		}
		return nc, err
	}
	client, err := connect("", "")
	if err != nil {
		t.Fatal(err)
	}
	// Check the first INFO. The one after the first PONG always has auth_required.
	raw, err := net.Dial("tcp", client.ConnectedAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	if greeting, err := bufio.NewReader(raw).ReadString('\n'); err != nil || strings.Contains(greeting, "auth_required") {
		t.Errorf("the greeting requires a login: %s, %v", greeting, err)
	}
	link, err := connect(access.Link, LinkPassword(old))
	if err != nil {
		t.Fatal(err)
	}
	for _, who := range [][2]string{
		{access.Link, LinkPassword(next)}, {"somebody", ""}, {"", "x"}, {access.Agent, access.Password(old, access.Agent)}, {access.Agent, access.Password(cfg.Secret, access.Agent)},
	} {
		if _, err := connect(who[0], who[1]); err == nil {
			t.Errorf("%q was admitted with the password %q", who[0], who[1])
		}
	}
	b.SetKeys([][]byte{next, old})
	if _, err := connect(access.Link, LinkPassword(next)); err != nil || !link.IsConnected() {
		t.Errorf("with both keys: %v", err)
	}
	b.SetKeys([][]byte{next})
	for began := time.Now(); !link.IsClosed(); time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("a connection with the old key stays open")
		}
	}
	if _, err := connect(access.Link, LinkPassword(old)); err == nil {
		t.Error("the old key is accepted")
	}
	if !client.IsConnected() {
		t.Error("a client was cut off")
	}
}
