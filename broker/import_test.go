package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/cursors"
	"geomq/broker/log/blocks"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/broker/upgrade"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/group"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

// A broker without a node imports nothing. These tests use one to create JetStream consumers on a part, as earlier releases did.

var importedMarks = consumers.Marks{Life: 3, Turn: 4}

// groupConfig returns the configuration of BILLING's JetStream consumer.
func groupConfig(marks consumers.Marks) server.ConsumerConfig {
	cfg := billing
	cfg.AckWait = time.Hour
	return cursors.WithConfig(cursors.WithMarks(server.ConsumerConfig{}, marks), cfg)
}

func clientConfig(name string) server.ConsumerConfig {
	return server.ConsumerConfig{Durable: name, AckPolicy: server.AckExplicit, AckWait: time.Hour}
}

// callJetStream sends a request about a consumer on ORDERS to JetStream itself.
func (r *groupRegion) callJetStream(verb, name string, request, response any) {
	r.t.Helper()
	testkit.Await(r.t, time.Minute, func(ctx context.Context) error {
		return r.brokers[0].api.Call(ctx, "CONSUMER."+verb+"."+orders.Stream()+"."+name, request, response)
	})
}

func (r *groupRegion) createJetStream(cfg server.ConsumerConfig) {
	r.t.Helper()
	r.callJetStream("CREATE", cfg.Durable, server.CreateConsumerRequest{Stream: orders.Stream(), Config: cfg}, nil)
}

// openUnimportedRegion returns a region in which BILLING is a running JetStream consumer.
func openUnimportedRegion(t *testing.T, clustered bool) *groupRegion {
	r := openLogRegion(t, clustered, nil)
	r.createJetStream(groupConfig(importedMarks))
	return r
}

// startImport starts the import at brokers without a node.
func (r *groupRegion) startImport() {
	for _, b := range r.brokers {
		b.runUntilClose(r.t.Context(), upgrade.NewConsumerImport(b.cfg.Name, b.api, b.consumers, b.cfg.Log).Run)
	}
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

func (r *groupRegion) awaitNoJetStreamConsumer() {
	r.t.Helper()
	if UsesEngine {
		return
	}
	testkit.Await(r.t, time.Minute, func(ctx context.Context) error {
		var page server.JSApiConsumerNamesResponse
		if err := r.brokers[0].api.Read(ctx, "CONSUMER.NAMES."+orders.Stream(), nil, &page); err != nil || len(page.Consumers) > 0 {
			return fmt.Errorf("JetStream has the consumers %v: %v", page.Consumers, err)
		}
		return nil
	})
}

// awaitImport waits until BILLING is a paused cursor, and its JetStream consumer is gone.
func (r *groupRegion) awaitImport(marks consumers.Marks) {
	r.t.Helper()
	r.await(func(c consumers.Consumer) bool { return c.Paused && c.Marks == marks })
	r.awaitNoJetStreamConsumer()
}

// jetStreamState returns the state of a JetStream consumer, and the broker that leads it.
func jetStreamState(t *testing.T, brokers []*Broker, stream, name string) (state group.Snapshot, at *Broker) {
	t.Helper()
	await(t, func() bool {
		for _, at = range brokers {
			s, err := private.StreamOf(at.server(), datadir.AppAccount, stream)
			if err == nil {
				state, err = private.StoredConsumer{Stream: s, Name: name}.Snapshot()
			}
			if err == nil {
				return true
			}
		}
		return false
	})
	return state, at
}

func (r *groupRegion) checkOpen(last geo.Offset, open ...geo.Offset) {
	r.t.Helper()
	state := must.Get(r.log.SnapshotConsumer(deadline(r.t), billing.Name))(r.t)
	if state.Last != last || !slices.Equal(state.Pending.Offsets(), open) {
		r.t.Errorf("the state is %+v, want the offsets %v of %d pending", state, open, last)
	}
}

// rawMember reads a consumer on ORDERS without asking for its info, which waits for the import.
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

func TestImportKeepsMembersAndPendingMessages(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	forBothTopologies(t, func(t *testing.T, clustered bool) {
		r := openUnimportedRegion(t, clustered)
		member := r.rawMember(groupConfig(importedMarks))
		r.publish(1)
		member.reply(member.expect(1, 1), "-NAK")
		held := member.expect(1, 2)
		r.publish(2)
		member.reply(member.expect(2, 1), "+ACK")
		before, _ := jetStreamState(t, r.brokers, orders.Stream(), billing.Name)
		member.pull()
		await(t, func() bool {
			var info server.JSApiConsumerInfoResponse
			r.callJetStream("INFO", billing.Name, nil, &info)
			return info.NumWaiting == 1
		})

		r.startImport()
		r.awaitImport(importedMarks)
		// After "Consumer Deleted", a client would stop for good.
		if status := must.Get(member.sub.NextMsg(testkit.RequestTimeout))(t); status.Header.Get("Description") != "Leadership Change" {
			t.Errorf("the waiting member has received %v", status.Header)
		}
		r.checkPending(before.Pending[0])
		await(t, func() bool { return r.log.ResumeConsumer(deadline(t), billing.Name) == nil })
		r.publish(3)
		member.reply(member.expect(3, 1), "+ACK")
		member.reply(held, "-NAK")
		member.expect(1, 3)
	})
}

// The member acknowledges a message every millisecond, from before the import until after it.
func TestImportKeepsConcurrentAcknowledgements(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	forBothTopologies(t, func(t *testing.T, clustered bool) {
		const count = 500
		r := openUnimportedRegion(t, clustered)
		for offset := uint64(1); offset <= count; offset++ {
			r.publish(offset)
		}
		inFlight := r.rawMember(groupConfig(importedMarks)).expectFirst(count)
		for _, b := range r.brokers { // so that the import takes less time than the acknowledgements
			await(t, func() bool { return b.consumers.EnsureStateStream(deadline(t)) == nil })
		}
		r.startImport()
		for _, m := range inFlight[1:] {
			must.NoError(t, m.Ack())
			time.Sleep(time.Millisecond)
		}
		r.awaitImport(importedMarks)
		r.await(func(c consumers.Consumer) bool { return c.Open <= 1 })
		r.checkOpen(count, 1)
	})
}

// After each step of an import, the member acknowledges another message. The server then stops without notice to the cursors.
func TestInterruptedImportLosesNothing(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	t.Parallel()
	steps := []string{"pause", "read", "store", "delete"}
	for last, step := range steps {
		t.Run("after "+step, func(t *testing.T) {
			t.Parallel()
			r := openUnimportedRegion(t, false)
			b := r.brokers[0]
			r.publish(1, 2, 3, 4, 5, 6)
			member := r.rawMember(groupConfig(importedMarks))
			inFlight := member.expectFirst(6)
			must.NoError(t, b.consumers.EnsureStateStream(deadline(t)))
			var info server.JSApiConsumerInfoResponse
			r.callJetStream("INFO", billing.Name, nil, &info)
			var state group.Snapshot
			read := func() { state, _ = jetStreamState(t, r.brokers, orders.Stream(), billing.Name) }
			store := func() {
				must.NoError(t, b.consumers.Cursors().Client(orders).Import(deadline(t), info.ConsumerInfo, state))
			}
			open := []geo.Offset{1, 2, 3, 4, 5, 6}
			for i, step := range steps[:last+1] {
				switch step {
				case "pause":
					r.callJetStream("PAUSE", billing.Name, server.JSApiConsumerPauseRequest{PauseUntil: time.Now().Add(time.Hour)}, nil)
				case "read":
					read()
				case "store":
					store()
				case "delete":
					read()
					store()
					r.callJetStream("DELETE", billing.Name, nil, nil)
				}
				member.reply(inFlight[i+1], "+ACK")
				open = slices.Delete(open, 1, 2)
			}
			b.consumers.Cursors().Flush(deadline(t)) // as within 100 ms
			b.server().Shutdown()

			r.reopen(1, &testNode{})
			r.awaitImport(importedMarks)
			r.checkOpen(6, open...)
		})
	}
}

// An earlier release may have run on the data in between. The broker without a node shows the time before the import.
func TestJetStreamConsumerReplacesStaleCursor(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	t.Parallel()
	r := openGroupRegion(t, false)
	r.publish(1, 2, 3)
	must.NoError(t, resetConsumer(deadline(t), r.log, billing.Name, 3))
	must.Get(r.js.CreateConsumer(deadline(t), orders.Stream(), jetstream.ConsumerConfig{Durable: "own", DeliverPolicy: jetstream.DeliverNewPolicy}))(t)

	r.reopen(1, nil)
	marks := consumers.Marks{Life: 9}
	r.createJetStream(groupConfig(marks))
	r.createJetStream(clientConfig("own"))
	r.reopen(1, nil)
	if c, err := r.log.Consumer(deadline(t), billing.Name); !errors.Is(err, consumers.ErrImporting) {
		t.Errorf("the stale cursor is in use: %+v, %v", c, err)
	}

	r.reopen(1, &testNode{})
	r.awaitImport(marks)
	r.checkOpen(0)
	r.rawMember(clientConfig("own")).expect(1, 1)
}

// If the group's worker took the consumer for absent, it would create a second one, or consider a deletion complete.
func TestOperationsWaitForTheImport(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	t.Parallel()
	r := openUnimportedRegion(t, false)
	ctx := deadline(t)
	var calls sync.WaitGroup
	for name, call := range map[string]func() error{
		"look up": func() error { return errOf(r.log.Consumer(ctx, billing.Name)) },
		"info":    func() error { return errOf(r.brokers[0].consumers.Info(ctx, orders, billing.Name)) },
		"list":    func() error { return errOf(r.log.Consumers(ctx)) },
		"create":  func() error { return errOf(r.log.MakeConsumer(ctx, billing)) },
		"pause":   func() error { return r.log.PauseConsumer(ctx, billing.Name) },
		"resume":  func() error { return r.log.ResumeConsumer(ctx, billing.Name) },
		"reset":   func() error { return resetConsumer(ctx, r.log, billing.Name, 0) },
		"remove":  func() error { return r.log.RemoveConsumer(ctx, billing.Name) },
	} {
		calls.Go(func() {
			if err := call(); !errors.Is(err, consumers.ErrImporting) {
				t.Errorf("%s: %v, want ErrImporting", name, err)
			}
		})
	}
	calls.Wait()
}

// Another region may have taken over the group's work. The member pulls without a pause, from before the brokers start.
func TestUnimportedGroupDeliversNothingAfterAStart(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	forBothTopologies(t, func(t *testing.T, clustered bool) {
		r := openUnimportedRegion(t, clustered)
		r.publish(1)
		old := r.brokers[0]
		conn := connect(t, old, nats.MaxReconnects(-1), nats.ReconnectWait(time.Millisecond), nats.ReconnectJitter(0, 0), nats.IgnoreDiscoveredServers())
		inbox := conn.NewInbox()
		must.Get(conn.Subscribe(inbox, func(*nats.Msg) {}))(t)
		for _, b := range r.brokers {
			b.Close()
		}
		ctx, stop := context.WithCancel(t.Context())
		var pulling sync.WaitGroup
		defer pulling.Wait()
		defer stop()
		pulling.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				_ = conn.PublishRequest(jsapi.Prefix+jsapi.NextEndpoint+orders.Stream()+"."+billing.Name, inbox, nil) // it is repeated
			}
		})
		r.reopen(len(r.brokers), &testNode{})
		r.awaitImport(importedMarks)
		r.checkOpen(0)
	})
}

// The stream that stores cursors cannot be created before the cluster has seen all three brokers since its start.
func TestGroupsWaitForTheStreamOfCursors(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	t.Parallel()
	r := openUnimportedRegion(t, true)
	r.publish(1, 2)
	inFlight := r.rawMember(groupConfig(importedMarks)).expectFirst(2)

	cfgs := r.reopen(2, &testNode{})
	r.rawMember(groupConfig(importedMarks)).reply(inFlight[1], "+ACK")
	other := consumers.Config{Name: "OTHER", Topic: "orders.>"}
	if c, err := r.log.MakeConsumer(deadline(t), other); err == nil {
		t.Fatalf("%+v was created without the stream %s", c, jsapi.CursorsStream)
	}

	openBroker(t, cfgs[2])
	r.awaitImport(importedMarks)
	r.checkOpen(2, 1)
	await(t, func() bool { return errOf(r.log.MakeConsumer(deadline(t), other)) == nil })
}

// A power failure may leave a JetStream consumer's state file empty, truncated or zeroed.
func TestCorruptConsumerStateIsReset(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	t.Parallel()
	for _, torn := range []string{"", "\x00\x00\x00\x00\x00\x00\x00\x00", "\x16\x02\x05"} {
		r := openUnimportedRegion(t, false)
		r.publish(1, 2)
		r.rawMember(groupConfig(importedMarks)).expectFirst(2)
		r.brokers[0].Close()
		data := r.brokers[0].cfg.Data
		must.NoError(t, os.WriteFile(filepath.Join(datadir.Stream(data, orders.Stream()), "obs", billing.Name, "o.dat"), []byte(torn), 0o600))
		must.Get(blocks.RecoverIndexes(data, "", slog.New(slog.DiscardHandler)))(t) // as a node does after a power failure
		r.reopen(1, &testNode{})
		r.awaitImport(importedMarks)
		r.checkOpen(0)
	}
}

// Each consumer has received the offsets 1 to 3, and has acknowledged 2. All brokers then stop, as for an upgrade.
func TestImportKeepsClientsConsumers(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	forBothTopologies(t, func(t *testing.T, clustered bool) {
		cases := map[string]struct {
			edit    func(*server.ConsumerConfig)
			pending int
		}{
			"pull":     {func(*server.ConsumerConfig) {}, 2},
			"push":     {func(c *server.ConsumerConfig) { c.DeliverSubject = "deliver.push" }, 2},
			"all":      {func(c *server.ConsumerConfig) { c.AckPolicy = server.AckAll }, 1},
			"none":     {func(c *server.ConsumerConfig) { c.AckPolicy = server.AckNone }, 0},
			"single":   {func(c *server.ConsumerConfig) { c.Replicas = 1 }, 2},
			"metadata": {func(c *server.ConsumerConfig) { c.Metadata = map[string]string{"owner": "shop"} }, 2},
		}
		r := openLogRegion(t, clustered, nil)
		r.publish(1, 2, 3)
		before := map[string]*server.ConsumerInfo{}
		third := map[string]*nats.Msg{}
		for name, c := range cases {
			cfg := clientConfig(name)
			c.edit(&cfg)
			r.createJetStream(cfg)
			member := r.rawMember(cfg)
			received := member.expectFirst(3)
			if c.pending > 0 {
				member.reply(received[1], "+ACK")
				member.reply(received[2], "-NAK")
				third[name] = member.expect(3, 2)
			}
			member.conn.Close()
			var info server.JSApiConsumerInfoResponse
			r.callJetStream("INFO", name, nil, &info)
			before[name] = info.ConsumerInfo
		}
		paused := clientConfig("paused")
		paused.PauseUntil = new(time.Now().Add(time.Hour))
		r.createJetStream(paused)

		r.reopen(len(r.brokers), &testNode{})
		r.awaitNoJetStreamConsumer()
		if info := must.Get(r.brokers[0].consumers.Info(deadline(t), orders, "paused"))(t); !info.Paused || !info.Config.PauseUntil.Equal(*paused.PauseUntil) {
			t.Errorf("the pause ends at %v, want %v", info.Config.PauseUntil, paused.PauseUntil)
		}
		r.publish(4)
		for name, c := range cases {
			want := before[name]
			info := must.Get(r.brokers[0].consumers.Info(deadline(t), orders, name))(t)
			if info.Delivered.Stream != 3 || info.Delivered.Consumer != want.Delivered.Consumer || info.NumAckPending != c.pending || !info.Created.Equal(want.Created) {
				t.Errorf("%s is %+v, and was %+v", name, info, want)
			}
			cfg := clientConfig(name)
			c.edit(&cfg)
			again, _ := json.Marshal(server.CreateConsumerRequest{Stream: orders.Stream(), Config: cfg, Action: server.ActionCreate})
			member := r.rawMember(cfg)
			var created server.JSApiConsumerCreateResponse // applications repeat this at every start
			answer := must.Get(member.conn.Request(jsapi.Prefix+"CONSUMER.CREATE."+orders.Stream()+"."+name, again, testkit.RequestTimeout))(t)
			if err := json.Unmarshal(answer.Data, &created); err != nil || created.Error != nil {
				t.Errorf("creating %s again: %s", name, answer.Data)
			}
			member.expect(4, 1)
			if c.pending > 0 {
				member.reply(third[name], "-NAK")
				member.expect(3, 3)
			}
		}
	})
}

// The consumer is younger than the messages that it has yet to deliver if it was restored from a backup. Its deliver policy must not be
// applied again, because that would skip offset 3.
func TestImportDoesNotRepeatTheDeliverPolicy(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	t.Parallel()
	from := openLogRegion(t, false, &testNode{})
	from.publish(1, 2)
	cfg := jetstream.ConsumerConfig{Durable: "latest", DeliverPolicy: jetstream.DeliverLastPerSubjectPolicy, FilterSubject: "orders.>", AckWait: time.Hour}
	must.Get(from.js.CreateConsumer(deadline(t), orders.Stream(), cfg))(t)
	from.rawMember(clientConfig("latest")).expect(2, 1)
	from.publish(3, 4)

	member := from.restore(false).rawMember(clientConfig("latest"))
	member.expect(3, 1)
	member.expect(4, 1)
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
	to.awaitNoJetStreamConsumer()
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

// 0.5.0 paused the consumer while the team could not read the log. The team has regained that right.
func TestImportKeepsConsumerOfTeam(t *testing.T) {
	skipOnEngine(t, "JetStream consumers on a running log")
	t.Parallel()
	cfg := testConfig(t, "us-east")
	cfg.Users = teamed(t, shop)
	b := openBroker(t, cfg)
	r := &groupRegion{t: t, brokers: []*Broker{b}, log: openOrigin(t, b)}
	must.Get(b.Conn().Request("orders.a", nil, testkit.RequestTimeout))(t)
	stored := clientConfig("shop@own")
	stored.PauseUntil = new(time.Date(2200, time.January, 1, 0, 0, 0, 0, time.UTC))
	r.createJetStream(stored)

	r.reopen(1, &testNode{})
	r.awaitNoJetStreamConsumer()
	must.NoError(t, r.brokers[0].teams.Expose(map[string][]string{"ORDERS": {orders.Stream()}}))
	_, js := inTeam(t, r.brokers[0], "shop")
	consumer := must.Get(js.Consumer(deadline(t), orders.Stream(), "own"))(t)
	must.NoError(t, must.Get(consumer.Next())(t).DoubleAck(deadline(t)))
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
