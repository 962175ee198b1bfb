package node_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// withTeams returns a change that gives a node a users file. Each team has one user of the same name.
func withTeams(t *testing.T) func(*configs.Config) {
	hash := quickHash(t, "secret")
	text := fmt.Sprintf(`unlisted: allow
teams:
  - {name: shop, publish: [orders.>], read: [ORDERS], groups: [%s], create_groups: true}
  - {name: audit, read: [ORDERS], groups: [audited]}
  - {name: hr}
users:
`, strings.Join(slices.AppendSeq(slices.Sorted(maps.Keys(applications)), maps.Keys(apiTests)), ", "))
	for _, team := range []string{"shop", "audit", "hr"} {
		text += fmt.Sprintf("  - {name: %s, password: %s, team: %[1]s}\n", team, hash)
	}
	file := filepath.Join(t.TempDir(), "users.yaml")
	must.Get(0, os.WriteFile(file, []byte(text), 0o600))(t)
	return func(c *configs.Config) { c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZg==" }
}

func (w *deployment) login(node geo.Region, user string) jetstream.JetStream {
	return dial(w.t, w.cfgs[node].Listen.NATS, nats.UserInfo(user, "secret"))
}

func TestTeamPublishesToALogWhoseKeyIsAHeader(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) {
		withTeams(t)(c)
		c.Logs[0].Queues = 2
		c.Logs[0].Key = configs.Key{Header: "Key"}
	}, "us-east")
	shop := w.login("us-east", "shop")
	m := &nats.Msg{Subject: "orders.created.1", Header: nats.Header{"Key": {"a"}, jetstream.MsgIDHeader: {"one"}}}
	var first *jetstream.PubAck
	testkit.Await(t, startTimeout, func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		first, err = shop.PublishMsg(ctx, m)
		return err
	})
	again := must.Get(shop.PublishMsg(t.Context(), m))(t)
	if !again.Duplicate || again.Stream != first.Stream || again.Sequence != first.Sequence {
		t.Errorf("the message was stored as %+v, and its retry as %+v", first, again)
	}
}

func TestTeamsConsumeWithinTheirRights(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withTeams(t), "us-east", "eu-west")
	consumeEverywhere(t, w, w.login("eu-west", "shop"), "us-east", "eu-west")

	ctx, audit, hr := t.Context(), w.login("eu-west", "audit"), w.login("eu-west", "hr")
	for _, name := range []string{"audited", "consume", "other"} {
		_, err := audit.CreateConsumer(ctx, "ORDERS", jetstream.ConsumerConfig{Durable: name})
		wantError(t, err, "create_groups: true")
	}
	if _, err := audit.Conn().Request("$JS.API.CONSUMER.MSG.NEXT.ORDERS.consume", nil, startTimeout); !errors.Is(err, nats.ErrNoResponders) {
		t.Errorf("a pull from another team's group: %v", err)
	}
	if err := audit.DeleteConsumer(ctx, "ORDERS", "consume"); !errors.Is(err, jetstream.ErrConsumerNotFound) {
		t.Errorf("deleting another team's group: %v", err)
	}
	cfg := jetstream.ConsumerConfig{Durable: "audited"}
	must.Get(w.client("eu-west").CreateConsumer(ctx, "ORDERS@eu-west", cfg))(t) // an administrator's, with the name of the team's group
	wantError(t, audit.DeleteConsumer(ctx, "ORDERS", "audited"), "create_groups: true")
	must.Get(0, w.client("eu-west").DeleteConsumer(ctx, "ORDERS", "audited"))(t)
	must.Get(w.client("eu-west").CreateConsumer(ctx, "ORDERS", cfg))(t)
	fetchN(t, must.Get(audit.CreateOrUpdateConsumer(ctx, "ORDERS", cfg))(t), 1) // binding needs no right
	wantError(t, audit.DeleteConsumer(ctx, "ORDERS", "audited"), "create_groups: true")
	var names []string
	for name := range must.Get(audit.Stream(ctx, "ORDERS"))(t).ConsumerNames(ctx).Name() {
		names = append(names, name)
	}
	if !slices.Equal(names, []string{"audited"}) {
		t.Errorf("the team sees the consumers %v", names)
	}

	if _, err := hr.StreamNameBySubject(ctx, "orders.>"); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("a lookup without the right to read: %v", err)
	}
	if _, err := hr.OrderedConsumer(ctx, "ORDERS", jetstream.OrderedConsumerConfig{}); !errors.Is(err, jetstream.ErrStreamNotFound) {
		t.Errorf("a consumer without the right to read: %v", err)
	}
}

func TestApplicationsConsumeInCluster(t *testing.T) {
	t.Parallel()
	w, brokers := newCluster(t, withTeams(t))
	follower := brokers[slices.IndexFunc(brokers, func(b geo.Region) bool { return b != w.leader(brokers[0]) })]
	consumeEverywhere(t, w, w.login(follower, "shop"), brokers[0], "eu-west")

	// Any broker serves a group, and forwards the requests for another broker's ephemeral consumer.
	for _, cfg := range []jetstream.ConsumerConfig{{Durable: "shared"}, {Name: "named", InactiveThreshold: startTimeout}} {
		name := must.Get(w.client(brokers[0]).CreateConsumer(t.Context(), "ORDERS", cfg))(t).CachedInfo().Name
		seen := map[string]bool{}
		for _, node := range brokers {
			for _, body := range bodiesOf(fetchN(t, must.Get(w.client(node).Consumer(t.Context(), "ORDERS", name))(t), 10)) {
				seen[body] = true
			}
		}
		if len(seen) != 30 {
			t.Errorf("%s delivered %d different messages, want 30", name, len(seen))
		}
		must.Get(0, w.client(brokers[1]).DeleteConsumer(t.Context(), "ORDERS", name))(t)
	}

	// An ordered consumer that has received nothing is recreated with its first request, here at another broker.
	const family = "abcdefghijklmnopqrstuv"
	cfg := jetstream.ConsumerConfig{Name: family + "_1", DeliverPolicy: jetstream.DeliverNewPolicy, AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: startTimeout}
	must.Get(w.client(brokers[0]).CreateConsumer(t.Context(), "ORDERS", cfg))(t)
	w.publishRange(brokers[0], "orders.late", 100, 100)
	js := w.client(brokers[1])
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		_, err := js.Consumer(ctx, "ORDERS@us-east", "geomq-start-"+family)
		return err
	})
	cfg.Name = family + "_2"
	if got := bodiesOf(fetchN(t, must.Get(js.CreateConsumer(t.Context(), "ORDERS", cfg))(t), 1)); got[0] != "us-east 100" {
		t.Errorf("the recreated consumer received %v", got)
	}
}

func TestApplicationsConsumeAtAMaster(t *testing.T) {
	t.Parallel()
	w := newPairDeployment(t)
	master, slave := w.master()
	consumeEverywhere(t, w, dial(t, w.cfgs[slave].Listen.Gateway), master, "eu-west-1")
	_, err := w.client(slave).OrderedConsumer(t.Context(), "BILLS", jetstream.OrderedConsumerConfig{})
	wantError(t, err, "slave")
}

func TestApplicationsConsumeAtALeafNode(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, func(c *configs.Config) { c.Listen.Leaf = testkit.FreePort(t) }, "us-east", "eu-west")
	remote := &server.RemoteLeafOpts{URLs: []*url.URL{{Scheme: "nats-leaf", Host: w.cfgs["eu-west"].Listen.Leaf}}}
	leaf := natstest.Start(t, &server.Options{
		DontListen: true, NoSystemAccount: true, LeafNode: server.LeafNodeOpts{Remotes: []*server.RemoteLeafOpts{remote}},
	})
	nc := natstest.Connect(t, leaf)
	js := must.Get(jetstream.NewWithDomain(nc, "eu-west", jetstream.WithDefaultTimeout(testkit.RequestTimeout)))(t)
	awaitMessages(t, js, "ORDERS", 0)
	consumeEverywhere(t, w, js, "us-east", "eu-west")
}

// A client's stream that is older than the log's virtual stream keeps its name.
func TestRealStreamShadowsAVirtualStream(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, withTeams(t), "us-east")
	users := map[string]string{"": "OLD", "shop": "KEPT"}
	connect := func(user string) jetstream.JetStream {
		if user == "" {
			return w.client("us-east")
		}
		return w.login("us-east", user)
	}
	for user, name := range users {
		must.Get(connect(user).CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Subjects: []string{"old.>"}}))(t)
		must.Get(connect(user).Publish(t.Context(), "old.1", []byte("old")))(t)
	}
	w.stop("us-east")
	w.cfgs["us-east"].Logs[0].Aliases = []configs.Alias{{Name: "OLD"}, {Name: "KEPT"}}
	w.start("us-east")
	w.await("us-east")
	w.publishRange("us-east", "orders.1", 1, 1)
	for user, name := range users {
		c := must.Get(connect(user).CreateConsumer(t.Context(), name, jetstream.ConsumerConfig{Durable: "consume"}))(t)
		if got := bodiesOf(fetchN(t, c, 1)); got[0] != "old" {
			t.Errorf("%s delivered %v", name, got)
		}
	}
	awaitMessages(t, w.client("us-east"), "KEPT", 1)
}
