package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/crypto/bcrypt"

	"geomq/client"
	"geomq/configs"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// In two regions that refuse unlisted clients, a user publishes through a gateway and with package client, and
// replication works. An invalid users file changes nothing. A valid one without the user disconnects them.
func TestUsersFileReload(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.yaml")
	hash := quickHash(t, "pay me")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte("unlisted: refuse\nusers:\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const ann = "  - {name: ann, certificate: CN=ann}\n"
	billing := fmt.Sprintf("  - {name: billing, password: %s}\n", hash)
	write(ann + billing)
	w := newDeployment(t, func(c *configs.Config) {
		c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg=="
		if c.Region == "us-east" {
			c.Listen.Gateway = testkit.FreePort(t)
		}
	}, "us-east", "eu-west")
	east, gateway := w.nodes["us-east"], "nats://"+w.cfgs["us-east"].Listen.Gateway
	login := client.Login("billing", "pay me")
	cut := make(chan struct{})
	js := dial(t, gateway, append(login, nats.NoReconnect(), nats.ClosedHandler(func(*nats.Conn) { close(cut) }))...)
	if _, err := js.Publish(t.Context(), "orders.created", nil); err != nil {
		t.Fatal(err)
	}
	byURL := strings.Replace(east.NATS(), "nats://", "nats://billing:pay%20me@", 1)
	publish := client.PublishConfig{URL: byURL, Subject: "orders.created", Count: 1}
	var last uint64 // 1 if the gateway, which has just started, sent the first message to eu-west
	record := func(ack client.Ack) error {
		last = uint64(ack.Offset)
		return nil
	}
	if err := client.Publish(t.Context(), publish, record); err != nil {
		t.Fatal(err)
	}
	replica := dial(t, w.nodes["eu-west"].NATS(), login...)
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		got, err := replica.Stream(ctx, "ORDERS@us-east")
		if err == nil && got.CachedInfo().State.LastSeq != last {
			err = fmt.Errorf("the replica ends at %d", got.CachedInfo().State.LastSeq)
		}
		return err
	})
	for _, url := range []string{east.NATS(), gateway} {
		if _, err := testkit.Connect(url); err == nil || !strings.Contains(err.Error(), "only listed users may connect") {
			t.Errorf("without a login %s reports %v", url, err)
		}
	}

	write(ann + "  - {name: billing, password: pay me}\n")
	awaitFinding := func(text string) {
		t.Helper()
		testkit.Await(t, startTimeout, func(context.Context) error {
			st := east.Backend().Local()
			for _, found := range st.Findings {
				if text != "" && found.Kind == api.ProblemConfiguration && strings.Contains(found.Text, text) {
					return nil
				}
			}
			if text == "" && len(st.Findings) == 0 {
				return nil
			}
			return fmt.Errorf("%+v", st.Findings)
		})
	}
	awaitFinding("users[1].password (line 4): is not a bcrypt hash")
	if _, err := js.Publish(t.Context(), "orders.created", nil); err != nil {
		t.Errorf("a broken file has cut off a user: %v", err)
	}
	write(ann)
	awaitFinding("")
	<-cut
	if _, err := testkit.Connect(byURL); err == nil || !strings.Contains(err.Error(), "no user has this name and password") {
		t.Errorf("a removed user can reconnect: %v", err)
	}
	if err := client.Publish(t.Context(), publish, nil); !client.Refused(err) {
		t.Errorf("client.Refused is false for %v", err)
	}
	if _, err := js.Publish(t.Context(), "orders.created", nil); !errors.Is(err, nats.ErrConnectionClosed) && !errors.Is(err, jetstream.ErrNoStreamResponse) {
		t.Errorf("publishing still works: %v", err)
	}
	if st := east.Backend().Local(); len(st.Unlisted) != 1 || !st.Unlisted[0].Refuses || len(st.Unlisted[0].Came) > 0 || len(st.Unlisted[0].Refused) == 0 {
		t.Errorf("unlisted clients in the status: %+v", st.Unlisted)
	}
}

// quickHash hashes a password at the lowest cost. With the race detector on a busy machine, a login at the default cost
// can take more than 2 s. The broker then sends its first PING before the PONG, and the client fails to connect.
func quickHash(t *testing.T, password string) string {
	t.Helper()
	return string(must.Get(bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost))(t))
}
