package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// A log goes from one queue to three, to two keyed by a header, and back to one, under load. In both regions, readers
// get every message in order per key. An operation that a crash interrupts completes at the next start. A configuration
// with a different count is reported but not applied.
func TestQueueCountChangePreservesKeyOrder(t *testing.T) {
	parallel.RunInShort(t)
	t.Parallel()
	w := newDeployment(t, nil, "us-east", "eu-west")
	writer := w.write("orders", "us-east")
	readers := []*reader{w.follow("us-east", "ORDERS"), w.follow("eu-west", "ORDERS")}
	key := 3
	change := func(queues int, header string) {
		t.Helper()
		writer.more(100)
		op := api.QueuesRequest{Log: "ORDERS", Region: "us-east", Queues: queues, KeyHeader: header}
		if header == "" {
			op.KeyToken = &key
		}
		began := time.Now()
		outcome, err := w.nodes["us-east"].Backend().Queues(t.Context(), op, ignoreSteps)
		if err != nil {
			t.Fatal(err)
		}
		took := time.Since(began)
		writer.more(100)
		t.Logf("%s; after %s, producers waited for %s", outcome.Text, took, writer.waited())
	}
	change(3, "")
	change(2, "Customer")
	published := writer.stop()
	if err := w.nodes["us-east"].RecordQueues(t.Context(), "ORDERS", geo.Spread{Queues: 4, Key: 3}); err != nil {
		t.Fatal(err)
	}
	w.stop("us-east")
	w.start("us-east")
	w.await("us-east")
	if status := fmt.Sprintf("%+v", w.nodes["us-east"].Backend().Local().Logs); strings.Count(status, "set queues: 4 and key: {token: 3} there") != 1 {
		t.Errorf("the configuration mismatch is reported as %s", status)
	}
	writer = w.write("orders", "us-east")
	writer.more(100)
	w.holds("eu-west", "ORDERS-3@us-east", 2) // announced by the restarted node
	change(1, "")
	published = append(published, writer.stop()...)
	for _, r := range append(readers, w.follow("us-east", "ORDERS"), w.follow("eu-west", "ORDERS")) {
		r.await(published)
	}
	js := w.client("us-east")
	for stream, open := range map[string]bool{"ORDERS@us-east": true, "ORDERS-0@us-east": false, "ORDERS-2@us-east": false} {
		s, err := js.Stream(t.Context(), stream)
		if err != nil {
			t.Fatal(err)
		}
		if takes := slices.Contains(s.CachedInfo().Config.Subjects, "orders.>"); takes != open {
			t.Errorf("%s accepts %v", stream, s.CachedInfo().Config.Subjects)
		}
	}
	w.awaitState("us-east", states.Up, "us-east")
	drain := api.DrainRegionRequest{Region: "us-east"} // must not wait for permanently closed queues
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	if _, err := w.nodes["us-east"].Backend().DrainRegion(ctx, drain, ignoreSteps); err != nil {
		t.Error(err)
	}
}

// writer publishes ascending numbers under ten keys, one at a time and paced to leave CPU for the test.
type writer struct {
	t     testing.TB
	ended chan struct{}
	done  chan struct{}

	mu    sync.Mutex // guards the fields below
	acked []int
	last  time.Time     // time of the last acknowledgement
	wait  time.Duration // longest gap between acknowledgements
}

// write starts a writer. Numbers start at the current time, so a later writer's are higher.
func (w *deployment) write(topic string, regions ...geo.Region) *writer {
	one := &writer{t: w.t, ended: make(chan struct{}), done: make(chan struct{})}
	var clients []jetstream.JetStream
	for _, region := range regions {
		clients = append(clients, w.client(region))
	}
	go func() {
		defer close(one.done)
		pace := time.NewTicker(2 * time.Millisecond)
		defer pace.Stop()
		for number := int(time.Now().UnixMicro()); ; number++ {
			select {
			case <-one.ended:
				return
			case <-w.t.Context().Done():
				return
			case <-pace.C:
			}
			key := strconv.Itoa(number / len(clients) % 10)
			m := &nats.Msg{Subject: topic + ".created." + key, Header: nats.Header{"Customer": {key}}, Data: []byte(strconv.Itoa(number))}
			ctx, cancel := context.WithTimeout(w.t.Context(), time.Second)
			_, err := clients[number%len(clients)].PublishMsg(ctx, m, jetstream.WithRetryAttempts(0))
			if cancel(); err == nil {
				one.mu.Lock()
				one.acked = append(one.acked, number)
				if !one.last.IsZero() {
					one.wait = max(one.wait, time.Since(one.last))
				}
				one.last = time.Now()
				one.mu.Unlock()
			}
		}
	}()
	return one
}

// waited is the longest time without an acknowledgement since the last call.
func (w *writer) waited() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	wait := w.wait
	w.wait = 0
	return wait
}

func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked)
}

// more waits for n more acknowledgements.
func (w *writer) more(n int) {
	w.t.Helper()
	enough := w.count() + n
	testkit.Await(w.t, startTimeout, func(context.Context) error {
		if got := w.count(); got < enough {
			return fmt.Errorf("%d of %d are acknowledged", got, enough)
		}
		return nil
	})
}

// stop stops the writer and returns the acknowledged numbers.
func (w *writer) stop() []int {
	close(w.ended)
	<-w.done
	return w.acked
}

// reader follows us-east's part of a log.
type reader struct {
	t  testing.TB
	at geo.Region

	mu   sync.Mutex     // guards the fields below
	seen map[int]int    // arrival position by number
	keys map[int]string // subject by number
	from map[int]string // stream and offset by number
}

func (w *deployment) follow(at geo.Region, log geo.LogName) *reader {
	r := &reader{t: w.t, at: at, seen: map[int]int{}, keys: map[int]string{}, from: map[int]string{}}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	w.t.Cleanup(func() { cancel(); <-done })
	cfg := client.FollowConfig{
		URL: "nats://" + w.cfgs[at].Listen.NATS, Log: log, Origins: []geo.Region{"us-east"}, Rediscover: 100 * time.Millisecond,
	}
	go func() {
		defer close(done)
		err := client.ErrNoLog
		for errors.Is(err, client.ErrNoLog) && ctx.Err() == nil { // the replica may not exist yet
			err = client.Follow(ctx, cfg, func(one client.Received) error {
				r.mu.Lock()
				defer r.mu.Unlock()
				number, err := strconv.Atoi(string(one.Body))
				r.seen[number], r.keys[number] = len(r.seen)+1, one.Subject
				r.from[number] = fmt.Sprintf("offset %d of %s", one.Offset, one.Stream)
				return err
			})
		}
		if ctx.Err() == nil {
			w.t.Errorf("in %s: %v", at, err)
		}
	}()
	return r
}

func (r *reader) began(context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.seen) == 0 {
		return fmt.Errorf("%s shows nothing", r.at)
	}
	return nil
}

// await waits until the reader has all the numbers, and checks their order per key.
func (r *reader) await(numbers []int) {
	r.t.Helper()
	testkit.Await(r.t, startTimeout, func(context.Context) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		for i, number := range numbers {
			if r.seen[number] == 0 {
				return fmt.Errorf("%s shows %d entries, and not number %d of %d", r.at, len(r.seen), i+1, len(numbers))
			}
		}
		return nil
	})
	last := map[string]int{} // numbers by key
	for _, number := range numbers {
		before, any := last[r.keys[number]]
		if any && r.seen[number] < r.seen[before] {
			r.t.Fatalf("%s shows %s before %s, which was acknowledged earlier", r.at, r.from[number], r.from[before])
		}
		last[r.keys[number]] = number
	}
}
