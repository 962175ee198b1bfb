package importer

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/logstream"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

const (
	testStream = "ORDERS@us-east"
	testTopic  = "orders.created"
	deadline   = 30 * time.Second
)

// testBroker is a NATS server with JetStream that can be stopped and started
// again on the same port and store.
type testBroker struct {
	t      *testing.T
	dir    string
	port   int
	server *server.Server
	// users may connect. If empty, anyone may.
	users []*server.User
	// own are the connections of the test itself.
	own []*nats.Conn
}

func newBroker(t *testing.T, users ...*server.User) *testBroker {
	t.Helper()
	b := &testBroker{t: t, dir: filepath.Join(t.TempDir(), "store"), users: users}
	var err error
	if b.port, err = sys.ReserveAnyPort(); err != nil { // an ephemeral port could be taken while the broker is down
		t.Fatal(err)
	}
	b.start()
	return b
}

func (b *testBroker) start() {
	b.t.Helper()
	s := natstest.Start(b.t, &server.Options{Port: b.port, JetStream: true, StoreDir: b.dir, Users: b.users})
	b.server = s
	for _, nc := range b.own {
		must.WaitFor(b.t, deadline, "the test's own connection", func() bool { return nc.ConnectedServerId() == s.ID() })
	}
}

func (b *testBroker) stop() { natstest.Stop(b.server) }

func (b *testBroker) restart() {
	b.t.Helper()
	b.stop()
	b.start()
}

func (b *testBroker) url() string { return b.server.ClientURL() }

// connect returns a connection for the test itself.
func (b *testBroker) connect(options ...nats.Option) jetstream.JetStream {
	b.t.Helper()
	nc, err := nats.Connect(b.url(), append(options, nats.MaxReconnects(-1), nats.ReconnectWait(20*time.Millisecond))...)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(nc.Close)
	b.own = append(b.own, nc)
	js, err := jetstream.New(nc)
	if err != nil {
		b.t.Fatal(err)
	}
	return js
}

// log creates the log that the tests import into.
func (b *testBroker) log(js jetstream.JetStream, window time.Duration) {
	b.t.Helper()
	_, err := js.CreateStream(context.Background(), jetstream.StreamConfig{
		Name: testStream, Subjects: []string{"orders.>"}, Duplicates: window,
	})
	if err != nil {
		b.t.Fatal(err)
	}
}

type storedMessage struct {
	offset  geo.Offset
	subject string
	id      string
	body    string
}

// contents reads the whole log.
func contents(t *testing.T, js jetstream.JetStream) []storedMessage {
	return contentsOf(t, js, testStream)
}

func contentsOf(t *testing.T, js jetstream.JetStream, name string) []storedMessage {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	stream, err := js.Stream(ctx, name)
	if err != nil {
		t.Fatal(err)
	}
	last := geo.Offset(stream.CachedInfo().State.LastSeq)
	if last == 0 {
		return nil
	}
	var all []storedMessage
	err = logstream.Read(ctx, js, logstream.ReadConfig{Stream: name, Until: last}, func(m logstream.Message) error {
		all = append(all, storedMessage{m.Offset, m.Subject(), m.Headers().Get(entry.MessageID), string(m.Data())})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// awaitDedupeExpiry waits until all current IDs have left the log's duplicate window.
func awaitDedupeExpiry(t *testing.T, js jetstream.JetStream) {
	t.Helper()
	const probe = "forgotten-probe"
	deadline := time.Now().Add(deadline)
	for n := 0; ; n++ {
		ack, err := js.Publish(context.Background(), "orders.probe", nil, jetstream.WithMsgID(probe))
		if err != nil {
			t.Fatal(err)
		}
		if n > 0 && !ack.Duplicate {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("the duplicate window never expires")
		}
	}
}
