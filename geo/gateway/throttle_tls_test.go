package gateway_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo/gateway"
	"geomq/internal/testkit/must"
)

func TestTLSPassthroughThrottlesProducersButNotConsumers(t *testing.T) {
	t.Parallel()
	const hold, messages = 500 * time.Millisecond, 100
	i := newIdentity(t)
	backend := backendOf("a", startServer(t, i.block("")+fmt.Sprintf("jetstream {store_dir: %q}\n", t.TempDir())))
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(gateway.ThrottleHeader, gateway.Throttle{Topic: "orders.>", Hold: hold}.String())
	}))
	t.Cleanup(node.Close)
	backend.Admin = node.URL
	g := startGateway(t, gateway.Config{}, backend)
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	clientOf := func(address string) jetstream.JetStream {
		js, err := jetstream.New(connect(t, address, i.trusted()))
		check(js, err)
		return js
	}
	direct := clientOf(backend.NATS)
	check(direct.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}}))
	for range messages {
		check(direct.Publish(t.Context(), "orders.x", make([]byte, 1000)))
	}

	producer := clientOf(g.Addr())
	must.Eventually(t, 20*time.Second, func() error {
		for range 2 {
			began := time.Now()
			check(producer.Publish(t.Context(), "orders.x", nil)) // it is smaller than its acknowledgement
			if took := time.Since(began); took < hold {
				return fmt.Errorf("a publish took only %s", took)
			}
		}
		return nil
	})

	began := time.Now()
	consumer, err := clientOf(g.Addr()).CreateConsumer(t.Context(), "ORDERS", jetstream.ConsumerConfig{Durable: "billing"})
	check(consumer, err)
	for range messages {
		m, err := consumer.Next()
		check(m, err)
		check(m, m.Ack())
	}
	if took := time.Since(began); took > must.Bound(messages*hold/5) {
		t.Errorf("the consumer took %s", took)
	}
}
