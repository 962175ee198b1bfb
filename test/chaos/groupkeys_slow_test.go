//go:build slow

package chaos

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

// us-east stores hundreds of messages whose acknowledgements are lost, and is killed before replicating them. The
// producer retries with the same IDs through its gateway, and eu-west stores them. After us-east returns, both copies
// exist everywhere, but the group processes only one.
func TestSlowGroupDeduplicatesAcrossRegions(t *testing.T) {
	r := StartRegions(t, Options{Configure: func(c *configs.Config) { c.Failover.HomeAfter = 5 * time.Second }})
	l := startGroupWorkload(t, r, 30*time.Second)
	away, home := l.regions[1:], l.regions[:1]
	l.startMembersIn(t, away)
	path := testkit.StartProxy(t, startGateway(t, r, home[0].Name))
	p := startRetryingProducer(t, path.Addr())
	lost := stream(home[0].Name)
	testkit.Await(t, 2*time.Minute, func(context.Context) error { // the log is assigned to a region that has members
		if n := l.of(lost, away[0].Name, time.Time{}) + l.of(lost, away[1].Name, time.Time{}); n < 500 {
			return fmt.Errorf("%d entries of %s are processed", n, lost)
		}
		return nil
	})
	testkit.Await(t, time.Minute, func(ctx context.Context) error { // a starting gateway may choose another region
		ack, err := p.js.Publish(ctx, strings.Replace(Topic, ">", "retried", 1), nil, jetstream.WithMsgID(rand.Text()))
		if err == nil && ack.Stream != lost {
			err = fmt.Errorf("the producer writes to %s", ack.Stream)
		}
		return err
	})
	r.isolate(t, home[0].Name)
	after(t, 300*time.Millisecond) // let in-flight messages arrive and be acknowledged
	path.Lose(lab.Downward)
	log := must.Get(connect(t, home[0]).Stream(t.Context(), lost))(t)
	before := log.CachedInfo().State.LastSeq
	testkit.Await(t, 10*time.Second, func(ctx context.Context) error {
		info, err := log.Info(ctx)
		if err == nil && info.State.LastSeq < before+300 {
			err = fmt.Errorf("%s has stored %d messages whose acknowledgements are lost", lost, info.State.LastSeq-before)
		}
		return err
	})
	r.Kill(t, home[0].Name)
	r.rejoin(t, home[0].Name)
	path.Reset()
	path.Heal()
	p.await(t, 500)
	for _, region := range away { // a group delivers both copies if they are in flight together
		l.awaitEndOf(t, region)
	}
	r.Restart(t, home[0].Name)
	p.await(t, 500)
	l.startMembersIn(t, home)
	testkit.Await(t, 2*time.Minute, func(ctx context.Context) error { return l.checkFailedBack(ctx, l.regions...) })
	p.stop()

	places := l.byKey(t)
	copies, twice := 0, 0
	testkit.Await(t, 2*time.Minute, func(ctx context.Context) error {
		if err := l.idle(ctx, lost, stream(away[0].Name), stream(away[1].Name)); err != nil {
			return err
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		copies, twice = 0, 0
		for key, positions := range places {
			var deliveries []delivery
			for _, at := range positions {
				deliveries = append(deliveries, l.done[at]...)
			}
			if len(deliveries) == 0 {
				return fmt.Errorf("I6: %s was never processed; it is stored at %v", key, positions)
			}
			if len(positions) > 1 {
				copies++
			}
			if len(deliveries) > 1 {
				twice++
				t.Logf("%s at %v was processed twice: %+v", key, positions, deliveries)
			}
		}
		return nil
	})
	part, err := l.part(t.Context(), lost)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d messages, %d of them in two regions' logs; %d duplicates skipped, %d processed twice", len(places), copies, part.Repeats, twice)
	if copies < 100 {
		t.Errorf("only %d messages are in two logs, too few to test", copies)
	}
	if twice > copies/20 {
		t.Errorf("I6: %d of the %d messages in two logs were processed twice", twice, copies)
	}
}

// byKey returns the positions of each message. Publishing must have ended.
func (l *groupWorkload) byKey(t *testing.T) map[string][]position {
	t.Helper()
	places := map[string][]position{}
	for _, region := range l.regions {
		log := stream(region.Name)
		logCopy, err := NewHistory().readCopyWithRetry(t.Context(), region, log)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range logCopy.Entries {
			places[e.Key] = append(places[e.Key], position{log, e.Offset})
		}
	}
	return places
}

// retryingProducer publishes 200 messages per second, and retries each with the same ID until it is acknowledged.
type retryingProducer struct {
	js     jetstream.JetStream
	ending context.CancelFunc
	tries  sync.WaitGroup

	mu    sync.Mutex
	acked int
}

func startRetryingProducer(t *testing.T, address string) *retryingProducer {
	t.Helper()
	nc, err := nats.Connect("nats://"+address, nats.MaxReconnects(-1), nats.ReconnectWait(100*time.Millisecond), nats.ReconnectBufSize(-1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(nc.Close)
	js, err := jetstream.New(nc)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	p := &retryingProducer{js: js, ending: cancel}
	p.tries.Go(func() {
		ticker := time.NewTicker(5 * time.Millisecond)
		defer ticker.Stop()
		for n := 1; ctx.Err() == nil; n++ {
			p.tries.Go(func() { p.publish(t.Context(), fmt.Sprintf("key-%d", n)) })
			<-ticker.C
		}
	})
	return p
}

func (p *retryingProducer) publish(ctx context.Context, id string) {
	for ctx.Err() == nil {
		trying, cancel := context.WithTimeout(ctx, 3*time.Second)
		_, err := p.js.Publish(trying, strings.Replace(Topic, ">", "retried", 1), []byte(id), jetstream.WithMsgID(id), jetstream.WithRetryAttempts(0))
		cancel()
		if err == nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.acked++
			return
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
		}
	}
}

// await waits until so many more messages are acknowledged.
func (p *retryingProducer) await(t *testing.T, more int) {
	t.Helper()
	count := func() int {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.acked
	}
	want := count() + more
	testkit.Await(t, 2*time.Minute, func(context.Context) error {
		if n := count(); n < want {
			return fmt.Errorf("%d of %d messages are acknowledged", n, want)
		}
		return nil
	})
}

// stop waits until all messages are acknowledged.
func (p *retryingProducer) stop() {
	p.ending()
	p.tries.Wait()
}

// awaitEndOf waits until the group has processed the last message that a region's own log has now.
func (l *groupWorkload) awaitEndOf(t *testing.T, region Region) {
	t.Helper()
	log := must.Get(connect(t, region).Stream(t.Context(), stream(region.Name)))(t)
	last := position{stream(region.Name), log.CachedInfo().State.LastSeq}
	testkit.Await(t, time.Minute, func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if last.offset > 0 && len(l.done[last]) == 0 {
			return fmt.Errorf("%v is not processed", last)
		}
		return nil
	})
}
