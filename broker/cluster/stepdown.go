package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/private"
	"geomq/broker/server/rpc"
	"geomq/internal/sys"
)

const (
	// transferTimeout limits one leadership transfer.
	transferTimeout = 3 * time.Second
	// commitTimeout limits a leader's wait for its publishes or deliveries in flight, which usually takes milliseconds.
	commitTimeout = time.Second
	// preemptionDelay is the time allowed for a publish that has matched a subscription to reach it. The server holds no lock in
	// between, so there is no event to wait for. It takes microseconds, unless the connection's goroutine is preempted.
	preemptionDelay = 50 * time.Millisecond
	// ackDelay is the time allowed for an acknowledgement to reach its consumer and be committed.
	ackDelay         = 50 * time.Millisecond
	stepDownInterval = 2 * time.Millisecond
	// maxRecordedAcks limits the acknowledgements that are repeated after one transfer.
	maxRecordedAcks = 100_000

	// echoSubject, followed by a broker's Raft ID, is where that broker answers flushRoutes.
	echoSubject = "geomq.echo."
	// echoTimeout is how long a broker that does not answer can delay a transfer.
	echoTimeout = 250 * time.Millisecond
)

// transfer moves a leadership away from this broker. It does nothing if this broker has lost it meanwhile.
func (l *Leaderships) transfer(ctx context.Context, m move) error {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	stream, err := private.StreamOf(l.api.Server(), datadir.AppAccount, m.stream)
	switch {
	case err != nil: // it has been removed
		return nil
	case m.consumer == "":
		err = l.transferStream(ctx, stream, m)
	default:
		err = l.transferConsumer(ctx, stream, m)
	}
	if err != nil {
		return fmt.Errorf("hand over %s to %s: %w", m.leadership, m.to, err)
	}
	return nil
}

// transferStream answers the publishes during the transfer with their acknowledgement, or with "no responders". A publish
// that is preempted for longer than preemptionDelay is dropped, and its producer times out.
func (l *Leaderships) transferStream(ctx context.Context, stream private.Stream, m move) error {
	raft, err := stream.Raft()
	if err != nil || raft == nil || !raft.Leader() {
		return err
	}
	app, err := l.api.Server().LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	unsubscribe, err := stream.WithdrawInterest(l.api.Server(), app)
	if err != nil {
		return err
	}
	l.flushRoutes(ctx, raft, preemptionDelay)
	unsubscribe()
	sys.Sleep(ctx, preemptionDelay) // for the publishes of this broker's clients
	poll(ctx, commitTimeout, func() bool {
		committed, err := stream.Committed()
		return committed || err != nil
	})
	if raft.StepDown(private.RaftID(m.to)) == nil { // otherwise it is no longer the leader
		awaitLeader(ctx, raft)
	}
	return nil
}

// transferConsumer repeats the acknowledgements that members send during the transfer. The old leader may not have committed
// them, and while there is no leader they are dropped without an error.
func (l *Leaderships) transferConsumer(ctx context.Context, stream private.Stream, m move) error {
	var acks ackRecorder
	sub, err := l.api.Conn.Subscribe("$JS.ACK."+m.stream+"."+m.consumer+".>", acks.record)
	if err != nil {
		return err
	}
	defer sub.Unsubscribe() // fails only with the connection
	leader, err := private.PrepareStepDown(stream, m.consumer)
	if errors.Is(err, private.ErrUnsupported) {
		return err
	}
	if err != nil { // it has been removed, or has another leader
		return nil
	}
	l.flushRoutes(ctx, leader.Raft, ackDelay) // for the acknowledgements from before the subscription
	poll(ctx, commitTimeout, leader.Committed)
	_ = leader.Raft.StepDown(private.RaftID(m.to)) // fails only if it is no longer the leader
	acks.leaderless.Store(true)
	awaitLeader(ctx, leader.Raft)
	acks.leaderless.Store(false)
	// Only a leader that has subscribed to acknowledgements answers this request.
	_ = jsapi.Retry(ctx, func() error { return l.api.Call(ctx, "CONSUMER.INFO."+m.stream+"."+m.consumer, nil, nil) })
	sys.Sleep(ctx, ackDelay) // until all brokers know its subscription
	for _, ack := range acks.take() {
		_ = l.api.Conn.PublishMsg(ack) // otherwise the message is redelivered
	}
	return nil
}

// ServeEchoes answers the other brokers' flushRoutes until the agent's connection is closed.
func (l *Leaderships) ServeEchoes() error {
	echo := func(m *nats.Msg, _ []byte) { rpc.Reply(m, nil) }
	return rpc.Serve(context.Background(), l.api.Conn, echoSubject+private.RaftID(l.name), rpc.InOrder, echo)
}

// flushRoutes blocks until the members of a Raft group have known this broker's subscriptions for delay, and the messages
// that they have routed here until then have arrived.
func (l *Leaderships) flushRoutes(ctx context.Context, raft server.RaftNode, delay time.Duration) {
	var requests sync.WaitGroup
	for _, peer := range raft.Peers() {
		echo := func() error {
			_, err := rpc.Call[[]byte](ctx, l.api.Conn, echoSubject+peer.ID, nil, echoTimeout)
			return err
		}
		requests.Go(func() {
			err := echo() // the member may be down
			sys.Sleep(ctx, delay)
			if err == nil {
				_ = echo()
			}
		})
	}
	requests.Wait()
}

// ackRecorder collects the acknowledgements that can be repeated safely.
type ackRecorder struct {
	leaderless atomic.Bool

	mu   sync.Mutex // guards acks
	acks []*nats.Msg
}

func (r *ackRecorder) record(m *nats.Msg) {
	// If a leader has processed one of these, a repetition would cause another delivery.
	causesDelivery := bytes.Equal(m.Data, server.AckNak) || bytes.HasPrefix(m.Data, server.AckNext)
	if causesDelivery && !r.leaderless.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.acks) < maxRecordedAcks {
		r.acks = append(r.acks, &nats.Msg{Subject: m.Subject, Reply: m.Reply, Data: m.Data})
	}
}

func (r *ackRecorder) take() []*nats.Msg {
	r.mu.Lock()
	defer r.mu.Unlock()
	acks := r.acks
	r.acks = nil
	return acks
}

func awaitLeader(ctx context.Context, raft server.RaftNode) {
	poll(ctx, transferTimeout, func() bool { return !raft.Leaderless() })
}

// poll blocks until done returns true or the timeout expires.
func poll(ctx context.Context, timeout time.Duration, done func() bool) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	sys.Poll(ctx, stepDownInterval, done)
}
