package publish

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/access"
	"geomq/broker/log/gate"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/testkit/must"
	"geomq/internal/testkit/natstest"
)

// accounts has the users agent and client in the logs' account, and a team that imports some topics.
const accounts = `
accounts {
  APP {
    jetstream: enabled
    users: [{user: agent}, {user: client, permissions: {publish: {deny: "geomq.>"}, subscribe: {deny: "geomq.>"}}}]
    exports: [{service: "logs.>"}]
  }
  TEAM {users: [{user: team}], imports: [{service: {account: APP, subject: "logs.>"}}]}
}
no_auth_user: client
jetstream {domain: us}
`

func startServer(t testing.TB) *server.Server {
	path := filepath.Join(t.TempDir(), "server.conf")
	must.NoError(t, os.WriteFile(path, []byte(accounts), 0o600))
	return natstest.Start(t, must.Get(server.ProcessConfigFile(path))(t))
}

func wireOf(s *server.Server, user string) wire.Config {
	return wire.Config{User: user, Dial: func(context.Context) (net.Conn, error) { return s.InProcessConn() }}
}

func dial(t must.TB, s *server.Server, user string) *wire.Conn {
	return must.Get(wire.Dial(context.Background(), wireOf(s, user)))(t)
}

func brokerOf(t testing.TB, s *server.Server) Broker {
	sender := must.Get(embedded.NewSender(s))(t)
	return Broker{
		SendQueue: func() (SendQueue, error) { return sender, nil },
		Wire:      func() wire.Config { return wire.Config{URL: s.ClientURL(), User: "agent"} },
		Token:     func(purpose string) string { return access.Token([]byte("secret"), purpose) },
	}
}

// background runs f until the test ends.
func background(t testing.TB, f func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { f(t.Context()) })
	t.Cleanup(running.Wait)
}

func runServer(t testing.TB, s *testShard, broker Broker, cfg Config) *Server {
	served := NewServer(s.w, broker, cfg, slog.New(slog.DiscardHandler))
	background(t, func(ctx context.Context) { _ = served.Run(ctx) })
	return served
}

// deployment is a server with a gate, one shard with the part orders, and a client.
type deployment struct {
	sender atomic.Pointer[embedded.Sender] // nil while the server is down

	*Server
	t     testing.TB
	nats  *server.Server
	gate  *gate.Gate
	shard *testShard
	nc    *nats.Conn
	js    jetstream.JetStream
}

// newDeployment returns a deployment whose shard does not run yet.
func newDeployment(t testing.TB, s *testShard) *deployment {
	d := &deployment{t: t, nats: startServer(t), shard: s}
	broker := brokerOf(t, d.nats)
	d.sender.Store(must.Get(embedded.NewSender(d.nats))(t))
	broker.SendQueue = func() (SendQueue, error) {
		if sender := d.sender.Load(); sender != nil {
			return sender, nil
		}
		return nil, server.ErrServerNotRunning
	}
	d.gate = gate.New(gate.Config{
		Background: t.Context(), Server: func() *server.Server { return d.nats }, Token: broker.Token, Wire: broker.Wire,
		Closed: func() bool { return t.Context().Err() != nil }, Log: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(d.gate.Close)
	d.Server = runServer(t, s, broker, Config{Domain: "us"})
	d.nc = must.Get(nats.Connect(d.nats.ClientURL()))(t)
	t.Cleanup(d.nc.Close)
	d.js = must.Get(jetstream.New(d.nc))(t)
	s.create(orders, logPart)
	d.update(partOf(orders))
	return d
}

func newRunningDeployment(t testing.TB) *deployment {
	d := newDeployment(t, newTestShard(t))
	d.shard.run()
	return d
}

func (d *deployment) update(parts ...Part) { must.NoError(d.t, d.Update(d.t.Context(), parts...)) }

// addQueues creates the log EVENTS with several queues.
func (d *deployment) addQueues(spread geo.Spread, away ...geo.Queue) {
	var p Part
	for _, id := range spread.CommitLogs("EVENTS", "us") {
		d.shard.create(id, logPart)
		p = partOf(id)
		p.Spread = spread
		d.update(p)
	}
	must.NoError(d.t, d.gate.Spread("EVENTS", p.Topics, spread, away...))
}

func (d *deployment) timeout() context.Context {
	ctx, cancel := context.WithTimeout(d.t.Context(), must.Bound(time.Second))
	d.t.Cleanup(cancel)
	return ctx
}

func (d *deployment) publish(subject string, options ...jetstream.PublishOpt) (*jetstream.PubAck, error) {
	return d.js.Publish(d.timeout(), subject, []byte(subject), append(options, jetstream.WithRetryAttempts(0))...)
}

func (d *deployment) wantAck(subject string, offset uint64) {
	d.t.Helper()
	if ack := must.Get(d.publish(subject))(d.t); ack.Sequence != offset {
		d.t.Fatalf("%s has the offset %d, want %d", subject, ack.Sequence, offset)
	}
}

func (d *deployment) hasInterest(subject string) bool {
	return must.Get(d.nats.LookupAccount(datadir.AppAccount))(d.t).SubscriptionInterest(subject)
}

func (d *deployment) wantNoResponders(subject string) {
	d.t.Helper()
	if _, err := d.publish(subject); !errors.Is(err, jetstream.ErrNoStreamResponse) || d.hasInterest(subject) {
		d.t.Fatalf("%s: error = %v, subscribed = %v", subject, err, d.hasInterest(subject))
	}
}

func TestNATSClientPublishes(t *testing.T) {
	d := newRunningDeployment(t)
	want := jetstream.PubAck{Stream: "ORDERS@us", Domain: "us", Sequence: 1}
	for range 2 {
		if got := must.Get(d.publish("orders.a", jetstream.WithMsgID("1")))(t); *got != want {
			t.Fatalf("ack = %+v, want %+v", got, want)
		}
		want.Duplicate = true
	}
	if _, err := d.publish("orders.a", jetstream.WithExpectLastSequence(0)); !errors.Is(err, jetstream.ErrKeyExists) {
		t.Fatalf("a wrong sequence: error = %v", err)
	}

	var futures []jetstream.PubAckFuture
	bodies := []string{"orders.a"}
	for i := range 3000 {
		bodies = append(bodies, strconv.Itoa(i))
		futures = append(futures, must.Get(d.js.PublishAsync("orders.a", []byte(strconv.Itoa(i))))(t))
	}
	for i, future := range futures {
		if ack := awaitAck(t, future); ack == nil || ack.Sequence != uint64(i+2) {
			t.Fatalf("message %d has the ack %+v", i, ack)
		}
	}
	if !slices.Equal(d.shard.bodies(orders), bodies) {
		t.Error("the log differs from the published messages")
	}
}

// awaitAck returns nil for "no responders".
func awaitAck(t testing.TB, future jetstream.PubAckFuture) *jetstream.PubAck {
	t.Helper()
	select {
	case ack := <-future.Ok():
		return ack
	case err := <-future.Err():
		if !errors.Is(err, jetstream.ErrNoStreamResponse) {
			t.Fatal(err)
		}
	case <-time.After(must.Bound(time.Second)):
		t.Fatal("a publish has no reply")
	}
	return nil
}

var spreads = []geo.Spread{{Queues: 4}, {Queues: 4, Key: 3}, {Queues: 4, Header: "Key"}}

func TestQueuesStoreThePublishedSubject(t *testing.T) {
	for _, spread := range spreads {
		t.Run(spread.String(), func(t *testing.T) {
			d := newRunningDeployment(t)
			d.addQueues(spread)
			for i := range 12 {
				key := strconv.Itoa(i)
				m := &nats.Msg{Subject: "events.a." + key, Header: nats.Header{"Key": {key}}}
				ack := must.Get(d.js.PublishMsg(d.timeout(), m))(t)
				queue, keyed := spread.Of(m.Subject)
				if !keyed {
					queue = spread.OfKey([]byte(key))
				}
				id := geo.CommitLog{Log: "EVENTS", Queue: queue, Origin: "us"}
				if ack.Stream != id.Stream() || string(d.shard.entries(id)[ack.Sequence-1].Subject) != m.Subject {
					t.Errorf("%s has the ack %+v, and %s has %v", m.Subject, ack, id, d.shard.entries(id))
				}
			}
		})
	}
}

func TestSubscriptionsFollowTheParts(t *testing.T) {
	d := newRunningDeployment(t)
	d.shard.setFenced(orders, true)
	d.update()
	d.wantNoResponders("orders.a")
	d.shard.setFenced(orders, false)
	d.update()
	d.wantAck("orders.a", 1)

	p := partOf(orders)
	p.Topics = geo.Topics{"orders.a", "returns.*"}
	d.update(p)
	d.wantAck("orders.a", 2)
	d.wantAck("returns.a", 3)
	d.wantNoResponders("orders.b")
	d.update(Part{ID: orders})
	d.wantNoResponders("orders.a")
}

func TestServerEndsWithItsTerm(t *testing.T) {
	d := newDeployment(t, newTestShard(t))
	inbox := must.Get(d.nc.SubscribeSync("inbox"))(t)
	must.NoError(t, d.nc.PublishRequest("orders.a", "inbox", nil))
	must.WaitFor(t, time.Second, "the message to be queued", func() bool { return !d.ingester.Idle() })
	d.shard.depose()
	must.WaitFor(t, time.Second, "the end of Run", func() bool { return sys.IsClosed(d.stopped) && !d.hasInterest("orders.a") })
	d.wantNoResponders("orders.a")
	if n, _, _ := inbox.Pending(); n > 0 {
		t.Error("an uncommitted message has a reply")
	}
	if err := d.Drain(t.Context()); !errors.Is(err, ErrStopped) {
		t.Errorf("Drain: error = %v", err)
	}
}

func TestServerAnswersCommittedMessagesAfterAHandoverHasBegun(t *testing.T) {
	d := newDeployment(t, newTestShard(t))
	future := must.Get(d.js.PublishAsync("orders.a", nil))(t)
	must.WaitFor(t, time.Second, "the message to be queued", func() bool { return !d.ingester.Idle() })
	d.w.Lock()
	d.w.Drain()
	d.w.Unlock()
	must.WaitFor(t, time.Second, "the end of the subscription", func() bool { return !d.hasInterest("orders.a") })
	d.shard.commit()
	if awaitAck(t, future) == nil {
		t.Error("the message was not acknowledged")
	}
	must.WaitFor(t, time.Second, "the end of Run", func() bool { return sys.IsClosed(d.stopped) })
}

func TestServerMeasuresLatency(t *testing.T) {
	d := newRunningDeployment(t)
	samples := make(chan time.Duration, 1)
	p := partOf(orders)
	p.Latency = func(latency time.Duration) { samples <- latency }
	d.update(p)
	began := time.Now()
	d.wantAck("orders.a", 1)
	if latency := <-samples; latency <= 0 || latency > time.Since(began) {
		t.Errorf("latency = %s", latency)
	}
}

func TestServerFollowsARestartedServer(t *testing.T) {
	d := newRunningDeployment(t)
	d.wantAck("orders.a", 1)
	d.nats.Shutdown()
	d.nats = startServer(t)
	d.sender.Store(must.Get(embedded.NewSender(d.nats))(t))
	d.js = must.Get(jetstream.New(natstest.Connect(t, d.nats)))(t)
	must.WaitFor(t, time.Second, "a new subscription", func() bool { return d.hasInterest("orders.a") })
	d.wantAck("orders.a", 2)
}

func TestMessageThatIsOnlyTracedIsNotStored(t *testing.T) {
	d := newRunningDeployment(t)
	traces := must.Get(d.nc.SubscribeSync("traces"))(t)
	must.NoError(t, d.nc.PublishMsg(&nats.Msg{Subject: "orders.a", Header: nats.Header{server.MsgTraceDest: {"traces"}, server.MsgTraceOnly: {"true"}}}))
	var trace server.MsgTraceEvent
	must.NoError(t, json.Unmarshal(must.Get(traces.NextMsgWithContext(d.timeout()))(t).Data, &trace))
	if len(trace.Egresses()) != 1 {
		t.Errorf("the trace has %d deliveries", len(trace.Egresses()))
	}
	d.wantAck("orders.a", 1)
}

func TestServerWithoutSendQueueReceivesNoPublishes(t *testing.T) {
	d := newRunningDeployment(t)
	sender := d.sender.Swap(nil)
	must.NoError(t, d.nc.PublishRequest("orders.a", "inbox", nil))
	must.WaitFor(t, time.Second, "the end of the subscription", func() bool { return !d.hasInterest("orders.a") })
	d.wantNoResponders("orders.a")
	d.sender.Store(sender)
	must.WaitFor(t, time.Second, "a new subscription", func() bool { return d.hasInterest("orders.a") })
	d.wantAck("orders.a", 2)
}

func TestDrainUnderLoadAnswersEveryPublish(t *testing.T) {
	d := newRunningDeployment(t)
	d.js = must.Get(jetstream.New(d.nc, jetstream.WithPublishAsyncMaxPending(1<<30)))(t)
	drained := make(chan struct{})
	var futures []jetstream.PubAckFuture
	for !sys.IsClosed(drained) && len(futures) < 20_000 {
		futures = append(futures, must.Get(d.js.PublishAsync("orders.a", nil, jetstream.WithRetryAttempts(0)))(t))
		if len(futures) == 5000 {
			must.WaitFor(t, time.Second, "a commit", func() bool { return d.shard.last(orders) > 0 })
			go func() {
				defer close(drained)
				if err := d.Drain(t.Context()); err != nil {
					t.Error(err)
				}
				d.shard.depose() // nothing may depend on the Writer now
			}()
		}
	}
	<-drained
	acknowledged := 0
	for _, future := range futures {
		if awaitAck(t, future) != nil {
			acknowledged++
		}
	}
	if stored := d.shard.last(orders); int(stored) != acknowledged {
		t.Errorf("stored %d messages, and acknowledged %d", stored, acknowledged)
	}
}

func TestDrainWaitsForTheConfirmer(t *testing.T) {
	d := newRunningDeployment(t)
	h := newHolder()
	p := partOf(orders)
	p.Confirmer = h
	d.update(p)
	future := must.Get(d.js.PublishAsync("orders.a", nil))(t)
	held := <-h.held
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := d.Drain(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("Drain: error = %v", err)
	}
	held.Send()
	must.NoError(t, d.Drain(t.Context()))
	if awaitAck(t, future) == nil {
		t.Error("the message was not acknowledged")
	}
}

// stuckQueue is a SendQueue that waits while a lock is held.
type stuckQueue struct {
	SendQueue
	writable sync.RWMutex
	// deliverable delays the messages that the server has matched. held counts them.
	deliverable sync.RWMutex
	held        atomic.Int64
}

func (q *stuckQueue) Subscribe(subject string, handler func(subject, reply, header, body []byte)) (func(), error) {
	return q.SendQueue.Subscribe(subject, func(subject, reply, header, body []byte) {
		if string(subject) == "orders.late" {
			q.held.Add(1)
			q.deliverable.RLock()
			defer q.deliverable.RUnlock()
		}
		handler(subject, reply, header, body)
	})
}

func (q *stuckQueue) Send(inbox, subject, reply string, header, body []byte) {
	q.writable.RLock()
	defer q.writable.RUnlock()
	q.SendQueue.Send(inbox, subject, reply, header, body)
}

// newStuckDeployment returns a deployment without a gate.
func newStuckDeployment(t *testing.T) (*deployment, *stuckQueue) {
	d := &deployment{t: t, nats: startServer(t), shard: newTestShard(t)}
	broker := brokerOf(t, d.nats)
	queue := &stuckQueue{SendQueue: must.Get(broker.SendQueue())(t)}
	broker.SendQueue = func() (SendQueue, error) { return queue, nil }
	d.shard.create(orders, logPart)
	d.shard.run()
	d.Server = runServer(t, d.shard, broker, Config{})
	d.update(partOf(orders))
	d.nc = natstest.Connect(t, d.nats)
	d.js = must.Get(jetstream.New(d.nc))(t)
	return d, queue
}

func TestUnsentRepliesDoNotBlockTheShard(t *testing.T) {
	d, queue := newStuckDeployment(t)
	var futures []jetstream.PubAckFuture
	func() {
		queue.writable.Lock()
		defer queue.writable.Unlock()
		for i := range geo.Offset(10) {
			futures = append(futures, must.Get(d.js.PublishAsync("orders.a", nil))(t))
			must.WaitFor(t, time.Second, "a commit", func() bool { return d.shard.last(orders) > i })
		}
	}()
	for _, future := range futures {
		awaitAck(t, future)
	}
}

// holdIntake blocks the next publish in the Ingester, until the result is called.
func (d *deployment) holdIntake() (release func()) {
	d.w.Lock()
	release = sync.OnceFunc(d.w.Unlock)
	d.t.Cleanup(release)
	return release
}

func TestDrainStoresMessagesThatTheServerHasSent(t *testing.T) {
	d := newRunningDeployment(t)
	release := d.holdIntake()
	must.NoError(t, d.nc.Publish("orders.a", []byte("a")))
	must.NoError(t, d.nc.Flush())
	drained := make(chan error, 1)
	go func() { drained <- d.Drain(t.Context()) }()
	must.WaitFor(t, time.Second, "the end of the subscription", func() bool { return !d.hasInterest("orders.a") })
	release()
	must.NoError(t, <-drained)
	if got := d.shard.bodies(orders); !slices.Equal(got, []string{"a"}) {
		t.Errorf("stored %q", got)
	}
}

func TestMessageThatIsMatchedBeforeADrainIsRefusedAfterIt(t *testing.T) {
	d, queue := newStuckDeployment(t)
	queue.deliverable.Lock()
	future := must.Get(d.js.PublishAsync("orders.late", nil, jetstream.WithRetryAttempts(0)))(t)
	must.WaitFor(t, time.Second, "the match", func() bool { return queue.held.Load() > 0 })
	err := d.Drain(t.Context())
	queue.deliverable.Unlock()
	must.NoError(t, err)
	if awaitAck(t, future) != nil || d.shard.last(orders) > 0 {
		t.Error("a drained Server has stored a message")
	}
}

func TestBusyShardBoundsItsBacklogAndBlocksNoConnection(t *testing.T) {
	d := newRunningDeployment(t)
	release := d.holdIntake()
	body := make([]byte, 1_000_000)
	for range maxIntake/len(body) + 2 {
		must.NoError(t, d.nc.Publish("orders.a", body))
	}
	must.NoError(t, d.nc.Flush())
	if backlog := d.intake.backlog.Load(); backlog < maxIntake || backlog > maxIntake+2_000_000 || d.intake.dropped.Load() == 0 {
		t.Errorf("%d bytes wait, and %d messages were dropped", backlog, d.intake.dropped.Load())
	}
	d.w.Drain() // so that the test need not store them
	release()
	must.WaitFor(t, 10*time.Second, "an empty backlog", func() bool { return d.intake.backlog.Load() == 0 })
}

// swap publishes to a key if that still has an offset.
type swap struct {
	key      string
	expected uint64
}

// swapped is the offset of the new message, or the key's last offset if the condition has failed.
type swapped struct {
	stored bool
	offset uint64
}

func TestConditionalPublishesAreLinearizable(t *testing.T) {
	type state struct {
		last uint64
		a, b uint64
	}
	model := porcupine.Model{
		Init: func() any { return state{} },
		Step: func(before, input, output any) (bool, any) {
			s := before.(state)
			in, out := input.(swap), output.(swapped)
			current := map[string]*uint64{"a": &s.a, "b": &s.b}[in.key]
			if !out.stored {
				return *current != in.expected && *current == out.offset, s
			}
			legal := *current == in.expected && out.offset == s.last+1
			s.last = out.offset
			*current = out.offset
			return legal, s
		},
	}
	d := newRunningDeployment(t)
	var clock atomic.Int64
	histories := make([][]porcupine.Operation, 6)
	var clients sync.WaitGroup
	for client := range histories {
		js := must.Get(jetstream.New(natstest.Connect(t, d.nats)))(t)
		clients.Go(func() {
			known := map[string]uint64{}
			for i := range 100 {
				key := []string{"a", "b"}[(client+i/3)%2]
				op := porcupine.Operation{ClientId: client, Input: swap{key, known[key]}, Call: clock.Add(1)}
				ack, err := js.Publish(d.timeout(), "orders."+key, nil, jetstream.WithExpectLastSequencePerSubject(known[key]))
				op.Return = clock.Add(1)
				out := swapped{stored: err == nil}
				if out.stored {
					out.offset = ack.Sequence
				} else if refused, ok := errors.AsType[*jetstream.APIError](err); ok {
					_, err = fmt.Sscanf(refused.Description, "wrong last sequence: %d", &out.offset)
				}
				if err != nil {
					t.Error(err)
					return
				}
				known[key] = out.offset
				op.Output = out
				histories[client] = append(histories[client], op)
			}
		})
	}
	clients.Wait()
	history := slices.Concat(histories...)
	if stored := len(d.shard.entries(orders)); stored == 0 || stored == len(history) {
		t.Errorf("%d of %d publishes have succeeded, so none have competed", stored, len(history))
	}
	if !porcupine.CheckOperations(model, history) {
		t.Errorf("the history is not linearizable: %+v", history)
	}
}
