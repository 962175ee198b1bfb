package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/testkit"
)

// The features have their own log, so that operations on it do not disturb the checks of Log.
const (
	featureLog    = "SHOP"
	featureBucket = "conf"
	// retryGroup dead-letters failing messages; orderedGroup never does.
	retryGroup   = "JOBS"
	orderedGroup = "STEPS"
	// plainGroup is a durable consumer that an application creates on the log's plain name, using only nats.go.
	plainGroup = "TASKS"
	// disposableSubjects are published only to be purged.
	disposableSubjects  = "shop.scrap.>"
	disposableBody      = "q7Zk2XwP9mTb4RvN8cJh3YdF6sLg"
	transactionProducer = "CHECKOUT"
)

const (
	maxDelay    = 10 * time.Second
	callTimeout = 15 * time.Second
	// retryInterval is the pause before a client that has failed is started again.
	retryInterval = 250 * time.Millisecond
)

// featureWorkload uses every feature in every region through the public clients, and records a featureHistory.
type featureWorkload struct {
	clients []*featureClient

	// Writers run until stopWriting is called, readers until ctx ends.
	ctx              context.Context
	writing          context.Context
	stopWriting      context.CancelFunc
	writers, readers sync.WaitGroup

	mu       sync.Mutex // guards the fields below, and everything that they point to
	history  featureHistory
	messages map[string]*scheduledMessage
	jobs     map[string]*groupJob
	held     map[string]bool // jobs that members postpone
	rng      *rand.Rand
	lastID   int
}

// featureClient is an application instance in one region.
type featureClient struct {
	Region
	// roaming fails over to other regions; pinned does not, as strict order requires.
	roaming, pinned *client.Producer
	bucket          jetstream.KeyValue
	js              jetstream.JetStream
}

// startFeatureWorkload starts the clients. The groups and the bucket must exist.
func startFeatureWorkload(t *testing.T, regions []Region, seed uint64) *featureWorkload {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	w := &featureWorkload{
		ctx: ctx, rng: rand.New(rand.NewPCG(seed, 1)),
		messages: map[string]*scheduledMessage{}, jobs: map[string]*groupJob{}, held: map[string]bool{},
	}
	w.writing, w.stopWriting = context.WithCancel(ctx)
	for i, region := range regions {
		var urls []string
		for n := range regions {
			urls = append(urls, regions[(i+n)%len(regions)].NATS)
		}
		w.clients = append(w.clients, &featureClient{
			Region: region, roaming: openProducer(t, strings.Join(urls, ",")), pinned: openProducer(t, region.NATS), bucket: openBucket(t, region),
			js: connect(t, region),
		})
	}
	// It is created only once, so that the lab notices if it is lost.
	testkit.Await(t, resumeTimeout, func(ctx context.Context) error {
		cfg := jetstream.ConsumerConfig{Durable: plainGroup, FilterSubject: "shop.task.>", AckWait: 3 * time.Second}
		_, err := w.clients[0].js.CreateOrUpdateConsumer(ctx, featureLog, cfg)
		return err
	})
	t.Cleanup(func() {
		cancel()
		w.writers.Wait()
		w.readers.Wait()
	})
	for _, c := range w.clients {
		w.keepRunning(func() { w.follow(c, featureLog, w.sawDelivery) })
		w.keepRunning(func() { w.answer(c) })
		w.keepRunning(func() { w.work(c, retryGroup) })
		w.keepRunning(func() { w.work(c, orderedGroup) })
		w.keepRunning(func() { w.consume(c) })
		w.keepRunning(func() { w.watchBucket(c) })

		w.every(400*time.Millisecond, func() { w.writers.Go(func() { w.sendDelayed(c) }) })
		w.every(700*time.Millisecond, func() { w.writers.Go(func() { w.sendTransaction(c) }) })
		w.every(700*time.Millisecond, func() { w.writers.Go(func() { w.sendJob(c) }) })
		w.every(700*time.Millisecond, func() { w.writers.Go(func() { w.sendTask(c) }) })
		w.every(400*time.Millisecond, func() { w.sendOrdered(c) })
		w.every(300*time.Millisecond, func() { w.writeBucket(c) })
		w.every(2*time.Second, func() { w.sendDisposable(c) })
	}
	w.startSequenceReaders()
	return w
}

func openProducer(t *testing.T, url string) *client.Producer {
	t.Helper()
	p, err := client.NewProducer(t.Context(), client.ProducerConfig{URL: url})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

// keepRunning restarts a reader whenever it returns, as a supervisor would.
func (w *featureWorkload) keepRunning(read func()) {
	w.readers.Go(func() {
		for read(); sys.Sleep(w.ctx, retryInterval); {
			read()
		}
	})
}

func (w *featureWorkload) every(interval time.Duration, write func()) {
	w.writers.Go(func() {
		// Regions write at the same moments, so that their compare-and-sets race.
		for sys.Sleep(w.writing, time.Until(time.Now().Truncate(interval).Add(interval))) {
			write()
		}
	})
}

// locked runs f with exclusive access to the history.
func (w *featureWorkload) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *featureWorkload) random(n int) (i int) {
	w.locked(func() { i = w.rng.IntN(n) })
	return i
}

func (w *featureWorkload) randomDuration(limit time.Duration) time.Duration {
	return time.Duration(w.random(int(limit.Milliseconds()))) * time.Millisecond
}

func (w *featureWorkload) anyClient() *featureClient { return w.clients[w.random(len(w.clients))] }

func (w *featureWorkload) newID(kind string) (id string) {
	w.locked(func() {
		w.lastID++
		id = fmt.Sprintf("%s-%d", kind, w.lastID)
	})
	return id
}

// record runs an operation and stores its outcome in into. refused reports whether an error means "not done".
func (w *featureWorkload) record(into *call, c *featureClient, refused func(error) bool, operation func() error) error {
	w.locked(func() { *into = call{region: c.Name, start: time.Now(), outcome: wasUnknown} })
	err := operation()
	w.locked(func() {
		into.end, into.err = time.Now(), err
		if err == nil {
			into.outcome = wasDone
		} else if refused(err) {
			into.outcome = notDone
		}
	})
	return err
}

func publishRefused(err error) bool {
	return !errors.Is(err, client.ErrNoAck) && !errors.Is(err, client.ErrClosed)
}

func tooLate(err error) bool { return errors.Is(err, client.ErrTooLate) }

func messageWithID(subject, id string, options client.DeliveryOptions) client.Message {
	return client.Message{Subject: subject, Header: map[string][]string{jetstream.MsgIDHeader: {id}}, Terms: options}
}

func placeName(stream string, offset geo.Offset) string { return fmt.Sprintf("%s/%d", stream, offset) }

// schedule publishes a delayed message or a transaction.
func (w *featureWorkload) schedule(ctx context.Context, c *featureClient, m *scheduledMessage) (ack client.Ack, err error) {
	options := client.DeliveryOptions{At: m.due}
	if m.due.IsZero() {
		options.Producer = transactionProducer
	}
	w.locked(func() { w.messages[m.id], w.history.messages = m, append(w.history.messages, m) })
	err = w.record(&m.publish, c, publishRefused, func() error {
		ack, err = c.roaming.Produce(ctx, messageWithID("shop.scheduled."+m.id, m.id, options))
		return err
	})
	w.locked(func() { m.place = placeName(ack.Stream, ack.Offset) })
	return ack, err
}

func (w *featureWorkload) commit(ctx context.Context, c *featureClient, m *scheduledMessage, ack client.Ack) error {
	return w.record(&m.commit, c, tooLate, func() error { return c.roaming.Commit(ctx, ack) })
}

// drop recalls the message through any region.
func (w *featureWorkload) drop(m *scheduledMessage, ack client.Ack) {
	c := w.anyClient()
	w.withTimeout(func(ctx context.Context) {
		_ = w.record(&m.drop, c, tooLate, func() error { return c.roaming.Drop(ctx, ack) })
	})
}

func (w *featureWorkload) withTimeout(f func(context.Context)) {
	ctx, cancel := context.WithTimeout(w.ctx, callTimeout)
	defer cancel()
	f(ctx)
}

// sendDelayed schedules a message, and recalls every second one, some of them after they are due.
func (w *featureWorkload) sendDelayed(c *featureClient) {
	delay := time.Second + w.randomDuration(maxDelay-time.Second)
	m := &scheduledMessage{id: w.newID("delayed"), due: time.Now().Add(delay).Truncate(time.Millisecond)}
	w.withTimeout(func(ctx context.Context) {
		ack, err := w.schedule(ctx, c, m)
		if err == nil && w.random(2) == 0 && sys.Sleep(w.writing, w.randomDuration(delay*11/10)) {
			w.drop(m, ack)
		}
	})
}

// sendTransaction commits or rolls back a transaction, does both at once, or waits to be asked.
func (w *featureWorkload) sendTransaction(c *featureClient) {
	m := &scheduledMessage{id: w.newID("transaction"), committed: w.random(3) > 0}
	var ack client.Ack
	var err error
	w.withTimeout(func(ctx context.Context) { ack, err = w.schedule(ctx, c, m) })
	if err != nil || w.random(6) == 0 {
		return
	}
	sys.Sleep(w.writing, w.randomDuration(2*time.Second))
	if !m.committed || w.random(4) == 0 {
		w.writers.Go(func() { w.drop(m, ack) })
	}
	if m.committed {
		w.withTimeout(func(ctx context.Context) { _ = w.commit(ctx, w.anyClient(), m, ack) })
	}
}

func (w *featureWorkload) answer(c *featureClient) {
	_ = client.Answer(w.ctx, client.ProducerConfig{URL: c.NATS}, transactionProducer, func(_ context.Context, q client.TransactionCheck) (word client.Outcome) {
		w.locked(func() {
			switch m := w.messages[q.ID]; {
			case m == nil || w.held[q.ID]:
			case m.committed:
				word = client.Commit
			default:
				word = client.Drop
			}
		})
		return word
	})
}

// follow reads a log from its beginning in the client's region, and calls each with the history locked.
func (w *featureWorkload) follow(c *featureClient, log geo.LogName, each func(client.Received)) {
	_ = client.Follow(w.ctx, client.FollowConfig{URL: c.NATS, Log: log}, func(r client.Received) error {
		w.locked(func() { each(r) })
		return nil
	})
}

func (w *featureWorkload) sawDelivery(r client.Received) {
	if m := w.messages[r.MsgID]; m != nil && m.delivered.IsZero() {
		m.delivered, m.deliveredAt = time.Now(), placeName(r.Stream, r.Offset)
	}
}

// The kinds of jobs for retryGroup. Members fail on all but the first, so these become dead letters.
const (
	goodJob     = "job"
	rejectedJob = "rejected"
	failingJob  = "failing"
)

func (w *featureWorkload) sendJob(c *featureClient) {
	j := w.addJob([]string{goodJob, goodJob, rejectedJob, failingJob}[w.random(4)], "")
	w.withTimeout(func(ctx context.Context) { _, _ = w.publishJob(ctx, c, j) })
}

// taskJob is the kind of the jobs for plainGroup.
const taskJob = "task"

func (w *featureWorkload) sendTask(c *featureClient) {
	j := w.addJob(taskJob, "")
	w.withTimeout(func(ctx context.Context) { _, _ = w.publishJob(ctx, c, j) })
}

// sendOrdered retries until its message is acknowledged, so that the order of a key's messages is defined.
func (w *featureWorkload) sendOrdered(c *featureClient) {
	j := w.addJob("step", fmt.Sprintf("%s-%d", c.Name, w.random(2)))
	_, _ = w.publishJob(w.writing, c, j)
}

func (w *featureWorkload) addJob(kind, key string) *groupJob {
	j := &groupJob{id: w.newID(kind), key: key}
	w.locked(func() { w.jobs[j.id], w.history.jobs = j, append(w.history.jobs, j) })
	return j
}

func (w *featureWorkload) publishJob(ctx context.Context, c *featureClient, j *groupJob) (ack client.Ack, err error) {
	err = w.record(&j.publish, c, publishRefused, func() error {
		if j.key == "" {
			prefix := "shop.job."
			if strings.HasPrefix(j.id, taskJob) {
				prefix = "shop.task."
			}
			ack, err = c.roaming.Produce(ctx, messageWithID(prefix+j.id, j.id, client.DeliveryOptions{}))
			return err
		}
		for {
			ack, err = c.pinned.Produce(ctx, messageWithID("shop.step."+j.key, j.id, client.DeliveryOptions{}))
			if err == nil || !sys.Sleep(ctx, retryInterval) {
				return err
			}
		}
	})
	w.locked(func() { j.place = placeName(ack.Stream, ack.Offset) })
	return ack, err
}

func (w *featureWorkload) work(c *featureClient, group string) {
	cfg := client.WorkConfig{URL: c.NATS, Group: group, Finish: -1, Rediscover: 2 * time.Second}
	_ = client.Work(w.ctx, cfg, func(_ context.Context, r client.Received) error {
		w.mu.Lock()
		defer w.mu.Unlock()
		j := w.jobs[r.MsgID]
		if j == nil {
			return nil
		}
		j.attempted = time.Now()
		switch {
		case strings.HasPrefix(j.id, rejectedJob):
			return client.DeadLetter(errors.New("invalid job"))
		case strings.HasPrefix(j.id, failingJob), w.held[j.id]:
			return client.RetryAfter(retryInterval, errors.New("the job failed"))
		case j.processed.IsZero():
			j.processed = j.attempted
		}
		return nil
	})
}

// consume processes the jobs of plainGroup, until nats.go reports that the consumer is gone.
func (w *featureWorkload) consume(c *featureClient) {
	lookup, cancel := context.WithTimeout(w.ctx, 5*time.Second)
	defer cancel()
	consumer, err := c.js.Consumer(lookup, featureLog, plainGroup)
	if err != nil {
		return
	}
	// The client has no gateway to disconnect it from a frozen broker, so it relies on heartbeats.
	consuming, err := consumer.Consume(w.handleTask, jetstream.PullExpiry(10*time.Second))
	if err != nil {
		return
	}
	defer consuming.Stop()
	select {
	case <-consuming.Closed():
	case <-w.ctx.Done():
	}
}

func (w *featureWorkload) handleTask(m jetstream.Msg) {
	held := false
	w.locked(func() {
		j := w.jobs[m.Headers().Get(jetstream.MsgIDHeader)]
		if j == nil {
			return
		}
		if j.attempted, held = time.Now(), w.held[j.id]; !held && j.processed.IsZero() {
			j.processed = j.attempted
		}
	})
	if held { // after an error, the ack wait causes the redelivery
		_ = m.NakWithDelay(retryInterval)
	} else {
		_ = m.Ack()
	}
}

func (w *featureWorkload) sendDisposable(c *featureClient) {
	id := w.newID("scrap")
	options := client.DeliveryOptions{After: time.Duration(w.random(2)) * maxDelay}
	m := messageWithID("shop.scrap."+id, id, options)
	m.Body = []byte(disposableBody)
	w.withTimeout(func(ctx context.Context) { _, _ = c.roaming.Produce(ctx, m) })
}

// finish stops the writers, waits until every message is due, and starts to read what the logs contain in the end.
func (w *featureWorkload) finish() {
	w.stopWriting()
	w.writers.Wait()
	var lastDue time.Time
	for _, m := range w.history.messages { // only writers append
		if m.due.After(lastDue) {
			lastDue = m.due
		}
	}
	// A dropped message that is delivered by mistake needs time to arrive too.
	sys.Sleep(w.ctx, time.Until(lastDue.Add(time.Second)))
	c := w.anyClient()
	w.keepRunning(func() {
		w.follow(c, featureLog, func(r client.Received) {
			w.sawDelivery(r)
			if m := w.messages[r.MsgID]; m != nil {
				m.stored = true
			}
			if j := w.jobs[r.MsgID]; j != nil {
				j.stored = true
			}
		})
	})
	w.keepRunning(func() {
		w.follow(c, featureLog+"-DLQ", func(r client.Received) {
			if j := w.jobs[r.Header.Get("Dead-Letter-Message-Id")]; j != nil {
				j.deadLetter = true
			}
		})
	})
}

// outcomes counts the recorded operations by kind and outcome.
func (h *featureHistory) outcomes() map[string]int {
	counts := map[string]int{}
	count := func(kind string, c call) {
		if c.outcome != notCalled {
			counts[kind+" "+string(c.outcome)]++
		}
	}
	for _, m := range h.messages {
		count("schedule", m.publish)
		count("commit", m.commit)
		count("drop", m.drop)
	}
	for _, j := range h.jobs {
		count("publish", j.publish)
		if j.deadLetter {
			counts["dead letter"]++
		}
	}
	for _, w := range h.bucket.writes {
		count("bucket write", w.call)
	}
	return counts
}
