package bench

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/sys"
	"geomq/internal/tool/lab"
)

const (
	lossGroup = "BILLING"
	// batchSize is the fetch size.
	batchSize = 50
	// maxInFlight limits unacknowledged publishes, as nats.go's publisher does, so that slow acknowledgements delay
	// publishing instead of adding load.
	maxInFlight = 500
	// publishTimeout is the time before a retry. It is nats.go's default.
	publishTimeout = 5 * time.Second
)

// app is a region's application: a plain client at the region's gateway.
type app struct {
	region geo.Region
	conn   *nats.Conn
	js     jetstream.JetStream
	tally  *tally
	// paused is a stream that the application temporarily does not consume.
	paused atomic.Pointer[string]

	mu    sync.Mutex
	onAck func(published time.Time, stream string) // called for each acknowledgement
	got   func(delivery)
}

func newApp(ctx context.Context, region geo.Region, address string, t *tally) (*app, error) {
	a := &app{region: region, tally: t, onAck: func(time.Time, string) {}, got: func(delivery) {}}
	err := lab.Within(ctx, "a client at the gateway of "+string(region), func(context.Context) (err error) {
		a.conn, err = nats.Connect("nats://"+address, nats.MaxReconnects(-1), nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})) // the default handler prints
		return err
	})
	if err != nil {
		return nil, err
	}
	a.js, err = jetstream.New(a.conn)
	return a, err
}

// publish sends up to rate messages per second until stop is closed, retrying each one. It returns when all are
// acknowledged.
func (a *app) publish(ctx context.Context, rate int, stop <-chan struct{}) {
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	var each sync.WaitGroup
	defer each.Wait()
	var waiting atomic.Int64
	for began, sent := time.Now(), 0; ; {
		select {
		case <-ticker.C:
		case <-stop:
			return
		case <-ctx.Done():
			return
		}
		for due := int(time.Since(began).Seconds() * float64(rate)); sent < due && waiting.Load() < maxInFlight; sent++ {
			id := fmt.Sprintf("%s-%d", a.region, sent)
			waiting.Add(1)
			each.Go(func() {
				defer waiting.Add(-1)
				a.publishOne(ctx, id)
			})
		}
	}
}

func (a *app) publishOne(ctx context.Context, id string) {
	m := nats.NewMsg("orders.created." + string(a.region))
	m.Header.Set(jetstream.MsgIDHeader, id)
	m.Data = []byte(id)
	for ctx.Err() == nil {
		began := time.Now()
		trying, cancel := context.WithTimeout(ctx, publishTimeout)
		ack, err := a.js.PublishMsg(trying, m)
		cancel()
		if err == nil {
			a.tally.acked(id)
			a.mu.Lock()
			onAck := a.onAck
			a.mu.Unlock()
			onAck(began, ack.Stream)
			return
		}
		sys.Sleep(ctx, 50*time.Millisecond)
	}
}

// consume consumes one stream until ctx is cancelled.
func (a *app) consume(ctx context.Context, stream string) {
	for ctx.Err() == nil {
		if held := a.paused.Load(); held != nil && *held == stream {
			sys.Sleep(ctx, 20*time.Millisecond)
			continue
		}
		if err := a.fetch(ctx, stream); err != nil {
			sys.Sleep(ctx, 100*time.Millisecond)
		}
	}
}

func (a *app) fetch(ctx context.Context, stream string) error {
	finding, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	consumer, err := a.js.Consumer(finding, stream, lossGroup)
	if err != nil {
		return err
	}
	for range 20 { // then the consumer is looked up again
		if held := a.paused.Load(); held != nil && *held == stream {
			return nil
		}
		batch, err := consumer.Fetch(batchSize, jetstream.FetchMaxWait(time.Second))
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			if err := a.process(m); err != nil {
				return err
			}
		}
		if err := batch.Error(); err != nil {
			return err
		}
	}
	return nil
}

func (a *app) process(m jetstream.Msg) error {
	meta, err := m.Metadata()
	if err != nil {
		return err
	}
	w := delivery{id: string(m.Data()), at: lossPosition{meta.Stream, meta.Sequence.Stream}, member: a.region}
	a.tally.processed(w)
	a.mu.Lock()
	got := a.got
	a.mu.Unlock()
	got(w)
	return m.Ack()
}

// nextAck returns a channel that receives the time when a stream with the given suffix first acknowledges a message
// published after this call.
func (a *app) nextAck(suffix string) <-chan time.Time {
	first, from := make(chan time.Time, 1), time.Now()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.onAck = func(published time.Time, stream string) {
		if published.After(from) && strings.HasSuffix(stream, suffix) {
			select {
			case first <- time.Now():
			default:
			}
		}
	}
	return first
}

// onDelivery sets the callback for processed messages on all apps.
func onDelivery(apps []*app, got func(delivery)) {
	for _, a := range apps {
		a.mu.Lock()
		a.got = got
		a.mu.Unlock()
	}
}
