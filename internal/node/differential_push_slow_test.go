//go:build slow

package node_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"geomq/broker/server/native"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"

	"geomq/internal/testkit/must"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// A subscriber replies to each delivery as a random script says, and lets the ack wait of some pass. The log restarts while
// messages await a delayed redelivery. Both sides must make the same deliveries, and end in the same state.
func TestPushConsumerBehavesLikeJetStreamAcrossARestart(t *testing.T) {
	t.Parallel()
	const messages, timeout, afterRestart = 20, "", `-NAK {"delay": 3600000000000}`
	rng := rand.New(rand.NewPCG(testkit.Seed(t), 0))
	scripts := map[string][]string{}
	for i := range messages {
		var replies []string
		for range rng.IntN(3) {
			replies = append(replies, oneOf(rng, timeout, "-NAK", "-NAK 200ms", "+WPI"))
		}
		scripts[fmt.Sprint(i)] = append(replies, oneOf(rng, "+ACK", "+TERM", afterRestart))
	}

	run := func(connect func() jetstream.JetStream, restart func()) (seen []string) {
		e := newEndpoint(t, connect(), false)
		must.Get(e.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}))(t)
		expected := 0
		for i := range messages {
			e.publish("orders.new", fmt.Sprint(i), nil)
			expected += len(scripts[fmt.Sprint(i)])
		}
		sub := must.Get(e.js.Conn().SubscribeSync("push.a"))(t)
		must.Get(e.js.CreatePushConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "a", DeliverSubject: "push.a", AckWait: 5 * time.Second}))(t)
		var delayed []*nats.Msg
		for range expected {
			m := must.Get(sub.NextMsg(startTimeout))(t)
			seen = append(seen, e.receive("a", m))
			script := scripts[string(m.Data)]
			reply := script[min(int(must.Get(m.Metadata())(t).NumDelivered), len(script))-1]
			if reply != timeout {
				must.Get(0, m.Respond([]byte(reply)))(t)
			}
			if reply == afterRestart {
				delayed = append(delayed, m)
			}
		}
		e.acknowledge("a", "0", "barrier") // an unknown reply is only confirmed
		e.js.Conn().Close()

		restart()
		e = newEndpoint(t, connect(), false)
		sub = must.Get(e.js.Conn().SubscribeSync("push.a"))(t)
		for _, m := range delayed {
			must.Get(e.js.Conn().Request(m.Reply, []byte("-NAK"), startTimeout))(t)
			again := must.Get(sub.NextMsg(startTimeout))(t)
			seen = append(seen, e.receive("a", again))
			must.Get(0, again.AckSync(nats.AckWait(startTimeout)))(t)
		}
		slices.Sort(seen)
		return append(seen, e.api("CONSUMER.INFO.ORDERS.a", nil, "num_pending", "num_ack_pending", "num_redelivered", "ack_floor.stream_seq"))
	}

	w := newDeployment(t, func(c *configs.Config) { c.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}}} }, "us-east")
	got := run(func() jetstream.JetStream { return w.client("us-east") }, func() {
		w.stop("us-east")
		w.start("us-east")
		w.await("us-east")
	})
	plain := must.Get(native.OpenHub(t.TempDir()))(t)
	t.Cleanup(func() { must.Get(0, plain.Close())(t) })
	want := run(func() jetstream.JetStream { return dial(t, plain.URL()) }, func() {})
	if !slices.Equal(got, want) {
		t.Errorf("the log:\n%s\nnats-server:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}
