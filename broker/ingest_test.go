package broker

import (
	"math"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"

	"geomq/broker/log/logdef"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// Other brokers' publishes pile up while a leader is busy. They must neither stop their route, nor be dropped.
func TestBusyLeaderAnswersThePublishesOfOtherBrokers(t *testing.T) {
	t.Parallel()
	const messages = 100
	var busy sync.RWMutex
	cfgs := clusterConfigs(t)
	cfgs[0].Ceiling = func(geo.CommitLog) func() geo.Offset {
		return func() geo.Offset {
			busy.RLock()
			defer busy.RUnlock()
			return math.MaxInt64
		}
	}
	brokers := openBrokers(t, cfgs)
	topics := []geo.Topic{"orders.>"}
	origin := must.Get(brokers[0].OpenOrigin(deadline(t), logdef.LogConfig{ID: orders, Topics: topics, Home: cfgs[0].Name}))(t)
	must.NoError(t, origin.Unfence(deadline(t), topics))
	producer := connect(t, brokers[1])
	await(t, func() bool { return publishes(producer, "orders.a") == nil })
	var replies atomic.Int64
	inbox := nats.NewInbox()
	must.Get(producer.Subscribe(inbox, func(*nats.Msg) { replies.Add(1) }))(t)
	// This subscriber shows that a message has reached the leader's server.
	witness := connect(t, brokers[0])
	arrived := must.Get(witness.SubscribeSync("orders.b"))(t)
	must.NoError(t, witness.Flush())

	busy.Lock()
	release := sync.OnceFunc(busy.Unlock)
	defer release()
	for range messages {
		must.NoError(t, producer.PublishRequest("orders.b", inbox, make([]byte, 1_000_000)))
		must.Get(arrived.NextMsg(testkit.RequestTimeout))(t)
	}
	release()
	await(t, func() bool { return replies.Load() == messages })
}
