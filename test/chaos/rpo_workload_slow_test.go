//go:build slow

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/internal/sys"
	"geomq/internal/testkit"
	"geomq/internal/tool/lab"
)

const (
	rpoGroup = "BILLING"
	// minAcks is how many acknowledgements of each kind a run must have.
	minAcks = 20
	// maxAttempts limits a message's publishes, so that the load stays low while the log refuses them.
	maxAttempts = 4
	// rpoAttemptTimeout exceeds the longest time for which the log holds an acknowledgement.
	rpoAttemptTimeout = 3 * time.Second
)

// rpoWorkload publishes about 250 messages per second in the lost region, with nats.go and RocketMQ's Go client, and
// consumes them in a group. A message's body is its unique ID.
type rpoWorkload struct {
	t      *testing.T
	origin jetstream.JetStream
	spread geo.Spread

	producing context.Context
	stop      context.CancelFunc
	producers sync.WaitGroup
	sender    *testkit.Process // the RocketMQ producer

	mu        sync.Mutex // guards the fields below
	acks      []rpoAck   // of nats.go
	processed map[string]int
}

// newRPOWorkload creates the consumer group.
func newRPOWorkload(t *testing.T, origin jetstream.JetStream, spread geo.Spread) *rpoWorkload {
	w := &rpoWorkload{t: t, origin: origin, spread: spread, processed: map[string]int{}}
	w.producing, w.stop = context.WithCancel(t.Context())
	testkit.Await(t, rpoTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, err := origin.CreateOrUpdateConsumer(ctx, Log, jetstream.ConsumerConfig{Durable: rpoGroup, AckWait: 3 * time.Second})
		return err
	})
	return w
}

// startMember consumes in a region until the test ends.
func (w *rpoWorkload) startMember(js jetstream.JetStream) {
	consumeUntilEnd(w.t, js, rpoGroup, w.process)
}

// consumeUntilEnd starts a member of a group, with the default settings of nats.go.
func consumeUntilEnd(t *testing.T, js jetstream.JetStream, group string, handler jetstream.MessageHandler) {
	testkit.Await(t, rpoTimeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		consumer, err := js.Consumer(ctx, Log, group)
		if err != nil {
			return err
		}
		consuming, err := consumer.Consume(handler)
		if err != nil {
			return err
		}
		t.Cleanup(consuming.Stop)
		return nil
	})
}

func (w *rpoWorkload) process(m jetstream.Msg) {
	w.mu.Lock()
	w.processed[string(m.Data())]++
	w.mu.Unlock()
	_ = m.Ack() // otherwise the message is redelivered
}

func (w *rpoWorkload) processedSoFar() map[string]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.processed)
}

func (w *rpoWorkload) processedCounts() (all, twice int) {
	for _, deliveries := range w.processedSoFar() {
		all++
		if deliveries > 1 {
			twice++
		}
	}
	return all, twice
}

func (w *rpoWorkload) startProducers(senderProgram, nameServer string) {
	cmd := exec.Command(senderProgram, nameServer, "orders")
	cmd.Env = append(os.Environ(), "HOME="+w.t.TempDir()) // the client writes its log there
	w.sender = testkit.StartCommand(w.t, cmd)

	w.every(20*time.Millisecond, w.publishSync)
	w.every(12*time.Millisecond, w.publishAsync)
	w.every(25*time.Millisecond, w.publishTwice)
	w.every(50*time.Millisecond, w.publishDelayed)
	w.every(60*time.Millisecond, w.publishTransaction)
}

// every calls publish with the numbers 1, 2, 3 and so on. A call does not wait for the earlier ones, so the rate does not
// depend on the latency.
func (w *rpoWorkload) every(interval time.Duration, publish func(n int)) {
	w.producers.Go(func() {
		for n := 1; sys.Sleep(w.producing, interval); n++ {
			w.producers.Go(func() { publish(n) })
		}
	})
}

// stopProducers returns all acknowledgements of the lost region.
func (w *rpoWorkload) stopProducers() []rpoAck {
	w.stop()
	w.producers.Wait()
	w.sender.Kill()
	return w.acksSoFar()
}

func (w *rpoWorkload) acksSoFar() []rpoAck {
	w.mu.Lock()
	acks := slices.Clone(w.acks)
	w.mu.Unlock()
	queues := w.spread.CommitLogs(Log, lostRegion)
	for line := range strings.Lines(w.sender.Output()) {
		ack := rpoAck{kind: rocketMQAck}
		var broker string
		var queue int
		_, err := fmt.Sscan(line, &broker, &queue, &ack.offset, &ack.id)
		if err == nil && broker == lostRegion && strings.HasSuffix(line, "\n") {
			ack.stream = queues[queue%len(queues)].Stream()
			acks = append(acks, ack)
		}
	}
	return acks
}

// awaitAcks waits for n further acknowledgements of each kind. The test fails without them, because it would prove nothing.
func (w *rpoWorkload) awaitAcks(n int) {
	before := countByKind(w.acksSoFar())
	testkit.Await(w.t, rpoTimeout, func(context.Context) error {
		now := countByKind(w.acksSoFar())
		for _, kind := range ackKinds {
			if now[kind] < before[kind]+n {
				return fmt.Errorf("too few acknowledgements of the kind %s: had %v, have %v, want %d more of each", kind, before, now, n)
			}
		}
		return nil
	})
}

func (w *rpoWorkload) record(ack rpoAck) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.acks = append(w.acks, ack)
}

func numberedMessage(kind string, n int) *nats.Msg {
	m := nats.NewMsg(fmt.Sprint("orders.created.", n%50))
	m.Data = fmt.Appendf(nil, "%s-%d", kind, n)
	m.Header.Set(jetstream.MsgIDHeader, string(m.Data))
	return m
}

// retry reports whether one of maxAttempts attempts has succeeded.
func (w *rpoWorkload) retry(attempt func(context.Context) error) bool {
	for range maxAttempts {
		ctx, cancel := context.WithTimeout(w.producing, rpoAttemptTimeout)
		err := attempt(ctx)
		cancel()
		if err == nil {
			return true
		}
		if !sys.Sleep(w.producing, 2*retryInterval) {
			break
		}
	}
	return false
}

type publishMethod func(context.Context, *nats.Msg) (*jetstream.PubAck, error)

func (w *rpoWorkload) sendSync(ctx context.Context, m *nats.Msg) (*jetstream.PubAck, error) {
	return w.origin.PublishMsg(ctx, m)
}

func (w *rpoWorkload) sendAsync(ctx context.Context, m *nats.Msg) (*jetstream.PubAck, error) {
	future, err := w.origin.PublishMsgAsync(&nats.Msg{Subject: m.Subject, Header: m.Header, Data: m.Data}) // it sets Reply
	if err != nil {
		return nil, err
	}
	select {
	case ack := <-future.Ok():
		return ack, nil
	case err := <-future.Err():
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// publish retries a message with the same ID, and records its acknowledgement.
func (w *rpoWorkload) publish(kind string, m *nats.Msg, send publishMethod) (ack rpoAck, ok bool) {
	ok = w.retry(func(ctx context.Context) error {
		reply, err := send(ctx, m)
		if err != nil {
			return err
		}
		ack = rpoAck{kind: kind, id: string(m.Data), subject: m.Subject, stream: reply.Stream, offset: geo.Offset(reply.Sequence)}
		if reply.Duplicate && !ack.isScheduled() {
			ack.kind = duplicateAck
		}
		w.record(ack)
		return nil
	})
	return ack, ok
}

func (w *rpoWorkload) publishSync(n int) { w.publish(syncAck, numberedMessage(syncAck, n), w.sendSync) }

func (w *rpoWorkload) publishAsync(n int) {
	w.publish(asyncAck, numberedMessage(asyncAck, n), w.sendAsync)
}

// publishTwice abandons its first attempt sooner than any other region can confirm it. The retry is then a duplicate of
// an unconfirmed message.
func (w *rpoWorkload) publishTwice(n int) {
	m := numberedMessage("retried", n)
	ctx, cancel := context.WithTimeout(w.producing, 5*time.Millisecond)
	defer cancel()
	_, _ = w.sendSync(ctx, m) // only the retry's result counts
	w.publish(syncAck, m, w.sendSync)
}

// publishDelayed delays a message by up to 5 s, so that some are due before the region is lost, and some afterwards.
func (w *rpoWorkload) publishDelayed(n int) {
	m := numberedMessage(delayedAck, n)
	m.Subject = schedule.Before + m.Subject
	m.Header.Set(schedule.DeliverAfter, fmt.Sprint(100+n%8*700, "ms"))
	w.publish(delayedAck, m, w.sendSync)
}

func (w *rpoWorkload) publishTransaction(n int) {
	m := numberedMessage(transactionAck, n)
	m.Subject = schedule.Before + m.Subject
	m.Header.Set(schedule.DeliverOn, schedule.OnCommit)
	m.Header.Set(schedule.Producer, transactionProducer)
	ack, ok := w.publish(transactionAck, m, w.sendSync)
	if ok && w.retry(func(ctx context.Context) error { return commitTransaction(ctx, w.origin, ack) }) {
		ack.kind = commitAck
		w.record(ack)
	}
}

func commitTransaction(ctx context.Context, js jetstream.JetStream, transaction rpoAck) error {
	request := nats.NewMsg(transaction.subject)
	request.Header.Set(schedule.CommitHeader, placeName(transaction.stream, transaction.offset))
	reply, err := js.Conn().RequestMsgWithContext(ctx, request)
	if err != nil {
		return err
	}
	var answer schedule.Answer
	if err := json.Unmarshal(reply.Data, &answer); err != nil || answer.Outcome != schedule.Sent {
		return fmt.Errorf("the answer is %s", reply.Data)
	}
	return nil
}

// commitOpenTransactions commits the surviving transactions whose commit the lost region has not acknowledged. It repeats
// no acknowledged commit, and no producer answers status checks, because either would hide a lost commit.
func (w *rpoWorkload) commitOpenTransactions(ctx context.Context, js jetstream.JetStream, history *rpoHistory) error {
	open := history.openTransactions()
	failures := make(chan error, len(open))
	var commits sync.WaitGroup
	for _, transaction := range open {
		commits.Go(func() {
			err := lab.Until(ctx, rpoTimeout, func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, callTimeout)
				defer cancel()
				return commitTransaction(ctx, js, transaction)
			})
			if err != nil {
				failures <- fmt.Errorf("I17: commit %s after the failover: %w", transaction, err)
			}
		})
	}
	commits.Wait()
	close(failures)
	return <-failures
}
