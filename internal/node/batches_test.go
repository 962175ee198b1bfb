package node_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/importer"
)

// batchLogs adds logs with each kind of key. The subjects of ANY have none.
func batchLogs(c *configs.Config) {
	c.Listen.Gateway = "127.0.0.1:0"
	c.Logs = append(c.Logs,
		configs.Log{Name: "TOKEN", Topics: []geo.Topic{"token.>"}, Queues: 2, Key: configs.Key{Token: 2}},
		configs.Log{Name: "HEADER", Topics: []geo.Topic{"header.>"}, Queues: 2, Key: configs.Key{Header: "Customer"}},
		configs.Log{Name: "ANY", Topics: []geo.Topic{"any.>"}, Queues: 2, Key: configs.Key{Token: 5}})
}

// countingDialer counts the publishes of its connections, except for those that straddle two writes.
type countingDialer struct {
	publishes atomic.Int64
	// The connection that has written deafAfter bytes discards what it receives, and is stored in deaf.
	deafAfter int
	deaf      atomic.Pointer[countingConn]
}

type countingConn struct {
	net.Conn
	dialer  *countingDialer
	written int
}

func (d *countingDialer) Dial(network, address string) (net.Conn, error) {
	conn, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return &countingConn{Conn: conn, dialer: d}, nil
}

func (c *countingConn) Write(p []byte) (int, error) {
	c.dialer.publishes.Add(int64(strings.Count(string(p), "PUB ")))
	c.written += len(p)
	if c.dialer.deafAfter > 0 && c.written > c.dialer.deafAfter {
		c.dialer.deaf.CompareAndSwap(nil, c)
	}
	return c.Conn.Write(p)
}

func (c *countingConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if err != nil || c.dialer.deaf.Load() != c {
			return n, err
		}
	}
}

func TestProducerSendsBatchesInOrder(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, batchLogs, "us-east")
	js := w.client("us-east")
	must.Get(js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "OWN", Subjects: []string{"own.>"}, Storage: jetstream.MemoryStorage}))(t)
	_, throughGateway := dialGateway(t, w.nodes["us-east"].Gateway())
	awaitAck(t, throughGateway, startTimeout)

	const count = 30_000
	for _, topics := range [][]string{{"orders", "token", "header"}, {"own", "orders"}} {
		var dialer countingDialer
		cfg := client.ProducerConfig{URL: "nats://" + w.nodes["us-east"].Gateway(), Options: []nats.Option{nats.SetCustomDialer(&dialer)}}
		p := must.Get(client.NewProducer(t.Context(), cfg))(t)
		defer p.Close()
		messages := make([]client.Message, count)
		for i := range messages {
			key := fmt.Sprint(i % 7)
			messages[i] = client.Message{Subject: topics[i%len(topics)] + "." + key, Header: nats.Header{"Customer": {key}}, Body: fmt.Append(nil, i)}
		}
		last := map[string]geo.Offset{}
		streams := map[string]string{}
		for i, ack := range must.Get(p.ProduceAll(t.Context(), messages))(t) {
			known, seen := streams[ack.Subject]
			if (last[ack.Stream] > 0 && ack.Offset != last[ack.Stream]+1) || (seen && known != ack.Stream) || ack.Duplicate {
				t.Fatalf("message %d has the acknowledgement %+v after offset %d, and its key went to %q", i, ack, last[ack.Stream], known)
			}
			last[ack.Stream] = ack.Offset
			streams[ack.Subject] = ack.Stream
		}
		if sent := dialer.publishes.Load(); topics[0] != "own" && sent > count/2 {
			t.Errorf("%d messages took %d publishes", count, sent)
		}
	}
}

func jsonLines(count int) *strings.Reader {
	var lines strings.Builder
	for i := range count {
		fmt.Fprintf(&lines, "{\"customer\": %d, \"line\": %d}\n", i%7, i+1)
	}
	return strings.NewReader(lines.String())
}

func TestImportSendsBatchesInOrder(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, batchLogs, "us-east")
	js := w.client("us-east")
	const count = 30_000
	var dialer countingDialer
	result, err := importer.Run(t.Context(), importer.Config{
		URL: js.Conn().ConnectedUrl(), Options: []nats.Option{nats.SetCustomDialer(&dialer)}, Input: jsonLines(count), Topic: "orders", Key: "customer",
		OnAck: func(line int, offset geo.Offset, duplicate bool) {
			if geo.Offset(line) != offset || duplicate {
				t.Fatalf("line %d is at offset %d, as a duplicate: %t", line, offset, duplicate)
			}
		},
	})
	if sent := dialer.publishes.Load(); err != nil || result.Published != count || result.Resent > 0 || sent > count/2 {
		t.Errorf("%d publishes had the result %+v: %v", sent, result, err)
	}
}

// A line without a key may be resent to another queue, which does not know its ID.
func TestImportSearchesForKeylessLinesAfterAReconnect(t *testing.T) {
	t.Parallel()
	w := newDeployment(t, batchLogs, "us-east")
	js := w.client("us-east")
	stored := func(ctx context.Context) (total uint64) {
		for _, name := range []string{"ANY-0@us-east", "ANY-1@us-east"} {
			total += must.Get(js.Stream(ctx, name))(t).CachedInfo().State.Msgs
		}
		return total
	}
	const count = 3000
	dialer := countingDialer{deafAfter: 20_000}
	imported := make(chan error, 1)
	go func() {
		_, err := importer.Run(t.Context(), importer.Config{
			URL: js.Conn().ConnectedUrl(), Options: []nats.Option{nats.SetCustomDialer(&dialer)}, Input: jsonLines(count), Topic: "any.line",
		})
		imported <- err
	}()
	testkit.Await(t, startTimeout, func(ctx context.Context) error {
		if n := stored(ctx); n < count {
			return fmt.Errorf("%d lines are stored", n)
		}
		return nil
	})
	must.NoError(t, dialer.deaf.Load().Close())
	must.NoError(t, <-imported)
	if n := stored(t.Context()); n != count {
		t.Errorf("%d lines are stored as %d messages", count, n)
	}
}
