package tenants_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker"
	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/geo/users"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/parallel"
)

func TestMain(m *testing.M) { parallel.Run(m, 8) }

const (
	orders   = "ORDERS@us-east"
	payments = "PAYMENTS@us-east"
)

// Both teams may read ORDERS, and each may write one log.
var (
	shop = users.Team{Name: "shop", Publish: []geo.Topic{"orders.>"}, Read: []geo.LogName{"ORDERS"}, Groups: []string{"SHIPPING"}}
	bank = users.Team{Name: "bank", Publish: []geo.Topic{"payments.>"}, Read: []geo.LogName{"ORDERS", "PAYMENTS"}, Groups: []string{"AUDIT"}}
)

// directory returns a user for each team, with the team's name, and the read-only user "viewer".
func directory(t *testing.T, teams ...users.Team) *users.Directory {
	t.Helper()
	list := []users.User{{Name: "viewer", Certificate: "CN=viewer", Rights: users.RightsRead}}
	for _, team := range teams {
		list = append(list, users.User{Name: team.Name, Certificate: "CN=" + team.Name, Team: team.Name})
	}
	return must.Get(users.New(list, teams, false))(t)
}

// openBroker returns a broker with both teams, and one message in each log. Isolation depends on the broker's accounts and
// permissions as well as on this package, so a plain server would not do.
func openBroker(t *testing.T) *broker.Broker {
	t.Helper()
	return withLogs(t, openBrokerIn(t, t.TempDir(), shop, bank))
}

func openBrokerIn(t *testing.T, data string, teams ...users.Team) *broker.Broker {
	t.Helper()
	b := must.Get(broker.Open(t.Context(), broker.Config{
		Name: "us-east-1", Cluster: "us-east", Data: data, Listen: testkit.FreePort(t), Secret: []byte("secret"),
		Users: directory(t, teams...),
	}))(t)
	t.Cleanup(func() { b.Close() })
	return b
}

func withLogs(t *testing.T, b *broker.Broker) *broker.Broker {
	t.Helper()
	c := login(t, b, "")
	for stream, prefix := range map[string]string{orders: "orders.", payments: "payments."} {
		id := must.Get(geo.ParseCommitLog(stream))(t)
		must.Get(b.OpenOrigin(t.Context(), logdef.LogConfig{ID: id, Topics: []geo.Topic{geo.Topic(prefix + ">")}}))(t)
		c.wantStored(prefix+"first", 1)
	}
	return b
}

type client struct {
	jetstream.JetStream
	t    *testing.T
	user string
}

// login connects as a user, or to the logs' account if user is empty.
func login(t *testing.T, b *broker.Broker, user string) client {
	t.Helper()
	url, options := b.Login(user)
	nc := must.Get(testkit.Connect(url, append(options, nats.NoReconnect())...))(t)
	t.Cleanup(nc.Close)
	return client{must.Get(testkit.JetStream(nc))(t), t, user}
}

func (c client) stream(name string) jetstream.Stream {
	c.t.Helper()
	return must.Get(c.Stream(c.t.Context(), name))(c.t)
}

func (c client) createStream(name, subject string) error {
	_, err := c.CreateStream(c.t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{subject}})
	return err
}

func (c client) subscribe(subject string) *nats.Subscription {
	c.t.Helper()
	sub := must.Get(c.Conn().SubscribeSync(subject))(c.t)
	must.NoError(c.t, c.Conn().Flush())
	return sub
}

// wantStored publishes a message, which must get the given sequence.
func (c client) wantStored(subject string, sequence uint64) {
	c.t.Helper()
	if ack, err := c.Publish(c.t.Context(), subject, []byte(c.user)); err != nil || ack.Sequence != sequence {
		c.t.Errorf("%q publishes to %s: got %+v, %v; want sequence %d", c.user, subject, ack, err, sequence)
	}
}

func (c client) wantNoResponders(subject string) {
	c.t.Helper()
	if _, err := c.Conn().Request(subject, nil, testkit.RequestTimeout); !errors.Is(err, nats.ErrNoResponders) {
		c.t.Errorf("%q sends to %s: got %v, want no responders", c.user, subject, err)
	}
}

// wantReply sends a request, whose reply must contain text.
func (c client) wantReply(subject, body, text string) {
	c.t.Helper()
	reply := must.Get(c.Conn().Request(subject, []byte(body), testkit.RequestTimeout))(c.t)
	if !strings.Contains(string(reply.Data), text) {
		c.t.Errorf("%q sends %s to %s: got %s, want %q", c.user, body, subject, reply.Data, text)
	}
}

func next(t *testing.T, sub *nats.Subscription) *nats.Msg {
	t.Helper()
	return must.Get(sub.NextMsg(testkit.RequestTimeout))(t)
}

// wantList compares the names of a list's items with want, which is sorted.
func wantList[T any](t *testing.T, items <-chan T, name func(T) string, want ...string) {
	t.Helper()
	var got []string
	for item := range items {
		got = append(got, name(item))
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("the list has %q, want %q", got, want)
	}
}
