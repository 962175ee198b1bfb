package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/server/jsapi"
	"geomq/geo/entry"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

func clientConfig(name string) server.ConsumerConfig {
	return server.ConsumerConfig{Durable: name, AckPolicy: server.AckExplicit, AckWait: time.Hour}
}

// reopen stops all brokers, and starts the first n of them, without a node if that is nil. It returns the settings of all.
func (r *groupRegion) reopen(n int, node *testNode) (cfgs []Config) {
	r.t.Helper()
	for _, b := range r.brokers {
		b.Close()
		cfg := b.cfg
		cfg.Catalog = nil
		if node != nil {
			cfg.Catalog = node
		}
		cfgs = append(cfgs, cfg)
	}
	r.brokers = openBrokers(r.t, cfgs[:n])
	testkit.Await(r.t, time.Minute, func(ctx context.Context) (err error) {
		r.log, err = r.brokers[0].Lookup(ctx, orders)
		return err
	})
	return cfgs
}

// rawMember reads a consumer on ORDERS with core NATS.
type rawMember struct {
	t    *testing.T
	conn *nats.Conn
	sub  *nats.Subscription
	name string // empty for a push consumer
}

func newRawMember(t *testing.T, conn *nats.Conn, cfg server.ConsumerConfig) *rawMember {
	m := &rawMember{t: t, conn: conn}
	subject := cfg.DeliverSubject
	if subject == "" {
		subject = conn.NewInbox()
		m.name = cfg.Durable
	}
	m.sub = must.Get(conn.SubscribeSync(subject))(t)
	return m
}

func (r *groupRegion) rawMember(cfg server.ConsumerConfig) *rawMember {
	return newRawMember(r.t, connect(r.t, r.brokers[0], nats.MaxReconnects(-1), nats.ReconnectWait(10*time.Millisecond)), cfg)
}

func (m *rawMember) pull() {
	if m.name != "" {
		must.NoError(m.t, m.conn.PublishRequest(jsapi.Prefix+jsapi.NextEndpoint+orders.Stream()+"."+m.name, m.sub.Subject, nil))
	}
}

// expect pulls one message, and again after an election.
func (m *rawMember) expect(offset, deliveries uint64) *nats.Msg {
	m.t.Helper()
	for ctx := deadline(m.t); ; time.Sleep(10 * time.Millisecond) {
		m.pull()
		next, err := m.sub.NextMsgWithContext(ctx)
		if errors.Is(err, nats.ErrNoResponders) || (err == nil && next.Header.Get("Description") == "Leadership Change") {
			continue
		}
		must.NoError(m.t, err)
		if meta, err := next.Metadata(); err != nil || meta.Sequence.Stream != offset || meta.NumDelivered != deliveries {
			m.t.Fatalf("received %+v with %v at %s, want delivery %d of offset %d", meta, next.Header, m.sub.Subject, deliveries, offset)
		}
		return next
	}
}

// expectFirst returns the first deliveries of the offsets from 1 to last.
func (m *rawMember) expectFirst(last uint64) (all []*nats.Msg) {
	m.t.Helper()
	for offset := uint64(1); offset <= last; offset++ {
		all = append(all, m.expect(offset, 1))
	}
	return all
}

// reply answers a delivery, which another connection may have received, and waits for the confirmation.
func (m *rawMember) reply(to *nats.Msg, body string) {
	m.t.Helper()
	await(m.t, func() bool { return errOf(m.conn.Request(to.Reply, []byte(body), must.Bound(2*time.Second))) == nil })
}

func forBothTopologies(t *testing.T, test func(t *testing.T, clustered bool)) {
	t.Parallel()
	for name, clustered := range map[string]bool{"one broker": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, clustered)
		})
	}
}

// restore copies ORDERS into a new region, as a backup and a restore do, and starts its nodes.
func (r *groupRegion) restore(clustered bool) *groupRegion {
	t := r.t
	cfgs := []Config{testConfig(t, "us-east")}
	if clustered {
		cfgs = clusterConfigs(t)
	}
	to := &groupRegion{t: t, brokers: openBrokers(t, cfgs)}
	from := r.brokers[0].Archives()
	stream := must.Get(from.Stream(deadline(t), "", orders.Stream()))(t)
	messages := func(yield func(*entry.Entry, error) bool) {
		err := from.Messages(deadline(t), "", stream.Name, stream.Range(), func(e *entry.Entry) error {
			if !yield(e, nil) {
				t.Error("the restore has not read all messages")
			}
			return nil
		})
		if err != nil {
			yield(nil, err)
		}
	}
	must.NoError(t, to.brokers[0].Archives().Restore(deadline(t), stream, messages))
	to.reopen(len(cfgs), &testNode{})
	return to
}

func TestRestoreKeepsClientsCursors(t *testing.T) {
	forBothTopologies(t, func(t *testing.T, clustered bool) {
		r := openLogRegion(t, clustered, &testNode{})
		r.publish(1, 2, 3, 4)
		cfg := jetstream.ConsumerConfig{Durable: "own", AckWait: time.Hour}
		await(t, func() bool { return errOf(r.js.CreateConsumer(deadline(t), orders.Stream(), cfg)) == nil })
		member := r.rawMember(clientConfig("own"))
		received := member.expectFirst(3)
		member.reply(received[1], "+ACK")
		member.reply(received[2], "-NAK")
		third := member.expect(3, 2)

		restored := r.restore(clustered)
		if info := must.Get(restored.brokers[0].consumers.Info(deadline(t), orders, "own"))(t); info.NumAckPending != 2 || info.AckFloor.Stream != 0 {
			t.Errorf("the consumer is %+v", info)
		}
		member = restored.rawMember(clientConfig("own"))
		member.expect(4, 1)
		member.reply(third, "-NAK")
		member.expect(3, 3)
	})
}

// A source stores the identity of the part that it reads, and would start over if that changed.
func TestSourceOfPartContinuesAfterRestart(t *testing.T) {
	forBothTopologies(t, func(t *testing.T, clustered bool) {
		r := openLogRegion(t, clustered, &testNode{})
		cfg := jetstream.StreamConfig{Name: "COPY", Sources: []*jetstream.StreamSource{{Name: orders.Stream()}}}
		stream := must.Get(r.js.CreateStream(deadline(t), cfg))(t)
		// JetStream reveals the real identity to a consumer such as that of a source.
		probe := server.ConsumerConfig{Name: "probe", Direct: true, DeliverSubject: "probe", AckPolicy: server.AckNone}
		request := must.Get(json.Marshal(server.CreateConsumerRequest{Stream: orders.Stream(), Config: probe}))(t)
		subject := jsapi.EndpointSubject("CONSUMER.CREATE." + orders.Stream() + ".probe")
		identity := must.Get(r.brokers[0].Conn().Request(subject, request, testkit.RequestTimeout))(t).Header.Get(server.JSStreamIdentity)
		check := func(offset uint64) {
			t.Helper()
			var m *jetstream.RawStreamMsg
			testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				m, err = stream.GetMsg(ctx, offset)
				return err
			})
			if got, want := m.Header.Get(server.JSStreamSource), fmt.Sprintf("%s %d > > orders.a %s", orders.Stream(), offset, identity); got != want {
				t.Errorf("the source of message %d is %q, want %q", offset, got, want)
			}
		}
		r.publish(1, 2, 3)
		check(3)
		r.reopen(len(r.brokers), &testNode{})
		r.publish(4, 5)
		check(5)
	})
}
