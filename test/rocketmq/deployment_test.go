package rocketmq

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	rmqadmin "github.com/apache/rocketmq-client-go/v2/admin"
	"github.com/apache/rocketmq-client-go/v2/consumer"
	"github.com/apache/rocketmq-client-go/v2/primitive"
	"github.com/apache/rocketmq-client-go/v2/producer"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/users"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

func TestSendAndConsumeInEachTopology(t *testing.T) {
	t.Parallel()
	for name, topology := range map[string]lab.Topology{
		"three regions":    threeRegions,
		"three brokers":    {Regions: oneRegion.Regions, Brokers: 3},
		"master and slave": {Regions: []geo.Region{"us-east", "eu-west"}, BrokersIn: map[geo.Region]int{"us-east": 2}},
	} {
		t.Run(name, func(t *testing.T) { // one at a time, to limit the number of processes
			d := deploy(t, lab.Options{Topology: topology})
			sendEach(t, d.producer(t), "events", numbers(0, 48)...)
			d.consume(t, "G", "events").expect(t, numbers(0, 48)...)
			d.consume(t, "default", "events", consumer.WithConsumeFromWhere(consumer.ConsumeFromLastOffset)).expect(t, numbers(0, 48)...)
		})
	}
}

func TestAdminClientCreatesAndListsTopics(t *testing.T) {
	t.Parallel()
	d := deploy(t, lab.Options{Topology: oneRegion})
	a, err := rmqadmin.NewAdmin(rmqadmin.WithResolver(d.resolver()))
	must.NoError(t, err)
	defer a.Close()
	// CreateTopic ignores the response code, so the route is the only evidence of success.
	must.NoError(t, a.CreateTopic(t.Context(), rmqadmin.WithTopicCreate("invoices"), rmqadmin.WithBrokerAddrCreate(d.nameServers[0])))
	route, err := a.FetchPublishMessageQueues(t.Context(), "invoices")
	must.NoError(t, err)
	if len(route) != queues || route[0].BrokerName != "us-east" {
		t.Errorf("the route is %v, want %d queues of us-east", route, queues)
	}
	sendEach(t, d.producer(t), "invoices", "body")
	list, err := a.FetchAllTopicList(t.Context())
	must.NoError(t, err)
	if !slices.Contains(list.TopicList, "invoices") {
		t.Errorf("the topics are %v, without invoices", list.TopicList)
	}
}

func TestAccessKeysOverTLS(t *testing.T) {
	if isolate(t) { // WithTls changes a default that all clients of the process share
		return
	}
	hash, err := users.Hash("unused")
	must.NoError(t, err)
	file := filepath.Join(t.TempDir(), "users.yaml")
	must.NoError(t, os.WriteFile(file, []byte(`
unlisted: allow
users: [{name: operator, certificate: CN=operator, admin: admin}, {name: ann, password: "`+hash+`"}, {name: bob, password: "`+hash+`", team: shop}]
teams: [{name: shop, publish: [rmq.carts.>], read: [RMQ], groups: [shop--carts], create_groups: true}]
`), 0o600))
	d := launch(t, lab.Options{Topology: oneRegion, TLS: true, Configure: func(c *configs.Config) {
		c.UsersFile, c.Gossip.Key = file, "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
		c.RocketMQ.AccessKeys = []configs.AccessKey{{Key: "ann-key", Secret: "the-secret-of-ann", User: "ann"}, {Key: "bob-key", Secret: "the-secret-of-bob", User: "bob"}}
	}})
	ann := primitive.Credentials{AccessKey: "ann-key", SecretKey: "the-secret-of-ann"}
	bob := primitive.Credentials{AccessKey: "bob-key", SecretKey: "the-secret-of-bob"}
	sendAs := func(c primitive.Credentials, topic, body string) error {
		p := d.producer(t, producer.WithTls(true), producer.WithCredentials(c))
		defer p.Shutdown()
		_, err := trySend(t.Context(), p, message(topic, body))
		return err
	}
	testkit.Await(t, timeout, func(context.Context) error { return sendAs(ann, "probe", "probe") })

	unlisted := d.consume(t, "unlisted", "carts", consumer.WithCredentials(bob))
	for name, c := range map[string]primitive.Credentials{
		"no key":             {},
		"unknown key":        {AccessKey: "eve-key", SecretKey: ann.SecretKey},
		"wrong secret":       {AccessKey: ann.AccessKey, SecretKey: bob.SecretKey},
		"not a team's topic": bob,
	} {
		if sendAs(c, "salaries", name) == nil {
			t.Errorf("%s: the send succeeded", name)
		}
	}
	must.NoError(t, sendAs(ann, "salaries", "from ann"))
	must.NoError(t, sendAs(bob, "carts", "from bob"))
	d.consume(t, "audit", "salaries", consumer.WithCredentials(ann)).expect(t, "from ann")
	d.consume(t, "shop", "carts", consumer.WithCredentials(bob), consumer.WithConsumeFromWhere(consumer.ConsumeFromLastOffset)).expect(t, "from bob")
	time.Sleep(3 * time.Second) // the client's retry interval after a failed pull
	unlisted.expect(t)
}
