package frameworks

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	wmjetstream "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/jetstream"
	wmnats "github.com/ThreeDotsLabs/watermill-nats/v2/pkg/nats"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/ThreeDotsLabs/watermill/pubsub/tests"
	"github.com/nats-io/nats.go"

	"geomq/internal/testkit/must"
)

// These tests run Watermill's conformance suite with the features and settings that its NATS packages use in their own
// tests. Publishers are in west and subscribers in east, so every message is replicated.

func TestWatermillNATSConformance(t *testing.T) {
	d, features := deployForConformance(t)
	withGroup := func(t *testing.T, group string) (message.Publisher, message.Subscriber) {
		js := wmnats.JetStreamConfig{
			SubscribeOptions: []nats.SubOpt{nats.DeliverAll(), nats.AckExplicit()},
			AckAsync:         true,
			DurablePrefix:    group,
		}
		publisher, err := wmnats.NewPublisher(wmnats.PublisherConfig{URL: d.gateway("west"), NatsOptions: d.credentials(), JetStream: js}, nil)
		must.NoError(t, err)
		config := wmnats.SubscriberConfig{URL: d.gateway("east"), NatsOptions: d.credentials(), JetStream: js, QueueGroupPrefix: group}
		if group != "" {
			config.SubscribersCount = 2
		}
		subscriber, err := wmnats.NewSubscriber(config, nil)
		must.NoError(t, err)
		return publisher, subscriber
	}
	withoutGroup := func(t *testing.T) (message.Publisher, message.Subscriber) { return withGroup(t, "") }
	tests.TestPubSub(t, features, withoutGroup, withGroup)
}

func TestWatermillJetStreamConformance(t *testing.T) {
	d, features := deployForConformance(t)
	features.ExactlyOnceDelivery = true
	features.RequireSingleInstance = true
	open := func(t *testing.T, initializer wmjetstream.ResourceInitializer) (message.Publisher, message.Subscriber) {
		publisher, err := wmjetstream.NewPublisher(wmjetstream.PublisherConfig{Conn: d.connect(t, "west")})
		must.NoError(t, err)
		subscriber, err := wmjetstream.NewSubscriber(wmjetstream.SubscriberConfig{
			Conn:                d.connect(t, "east"),
			Logger:              watermill.NopLogger{},
			AckWaitTimeout:      time.Second,
			ResourceInitializer: initializer,
		})
		must.NoError(t, err)
		return publisher, subscriber
	}
	withoutGroup := func(t *testing.T) (message.Publisher, message.Subscriber) { return open(t, nil) }
	withGroup := func(t *testing.T, group string) (message.Publisher, message.Subscriber) {
		return open(t, wmjetstream.GroupedConsumer(group))
	}
	tests.TestPubSub(t, features, withoutGroup, withGroup)
}

// deployForConformance starts a deployment whose log has an alias for each topic of the suite, because Watermill declares
// a stream with the name of each topic.
func deployForConformance(t *testing.T) (*deployment, tests.Features) {
	// The suite has 16 tests. Each asks for one topic, and may append -0 to -9.
	const suiteTests, suffixes = 16, 10
	var topics, aliases []string
	for test := range suiteTests {
		topics = append(topics, fmt.Sprint("topic", test))
		for suffix := range suffixes {
			topics = append(topics, fmt.Sprintf("topic%d-%d", test, suffix))
		}
	}
	for _, topic := range topics {
		aliases = append(aliases, fmt.Sprintf("{name: %s, topics: [%s]}", topic, topic))
	}
	d := deploy(t, 1, func(_, config string) string {
		declaration := fmt.Sprintf("topics: [%s]\n    aliases: [%s]", strings.Join(topics, ", "), strings.Join(aliases, ", "))
		return strings.Replace(config, "topics: [orders]", declaration, 1)
	})

	var mu sync.Mutex
	assigned := map[tests.TestID]string{}
	return d, tests.Features{
		ConsumerGroups:                      true,
		GuaranteedOrder:                     true,
		GuaranteedOrderWithSingleSubscriber: true,
		Persistent:                          true,
		NewSubscriberReceivesOldMessages:    true,
		ForceShort:                          true,
		GenerateTopicFunc: func(test tests.TestContext) string {
			mu.Lock()
			defer mu.Unlock()
			if assigned[test.TestID] == "" {
				assigned[test.TestID] = fmt.Sprint("topic", len(assigned))
			}
			return assigned[test.TestID]
		},
	}
}
