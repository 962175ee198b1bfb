package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
)

// keyed is the queue layout of the log in TestQueuesSurviveKills.
var keyed = geo.Spread{Queues: 3, Key: 3}

// TestQueuesSurviveKills kills an origin with several queues under load. In every queue and region, no acknowledged
// message is lost, duplicated or reordered, and each key stays in its queue.
func TestQueuesSurviveKills(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) {
		c.Logs[0].Queues, c.Logs[0].Key.Token = keyed.Queues, keyed.Key
	}})
	origin := r.All()[0]
	histories := observeQueues(t, r)
	js, done, stop := connect(t, origin), make(chan error, 1), make(chan struct{})
	go func() { done <- publishKeys(t.Context(), js, histories, 1, stop) }()
	for range 2 {
		<-time.After(700 * time.Millisecond)
		r.Kill(t, origin.Name)
		r.Restart(t, origin.Name)
	}
	close(stop)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	acked := queuesAgree(t, r, histories)
	t.Logf("%d messages acknowledged in %d queues", acked, len(histories))
}

// observeQueues follows the queues of us-east's log in all regions.
func observeQueues(t *testing.T, r *Regions) map[string]*History {
	t.Helper()
	histories := map[string]*History{}
	for _, id := range keyed.CommitLogs(Log, "us-east") {
		h := NewHistory()
		h.Key, h.Origin = lineOf, "us-east"
		histories[id.Stream()] = h
		for _, region := range r.All() {
			go h.Observe(t.Context(), region, id.Stream())
		}
	}
	return histories
}

// queuesAgree waits until all regions hold the acknowledged messages, checks them and returns their number.
func queuesAgree(t *testing.T, r *Regions, histories map[string]*History) (acked int) {
	t.Helper()
	for name, h := range histories {
		var logCopies []LogCopy
		for _, region := range r.All() {
			logCopies = append(logCopies, h.awaitAll(t, region, name))
		}
		if err := h.Check(logCopies, positionOf); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if h.AckCount() == 0 {
			t.Errorf("%s got nothing", name)
		}
		acked += h.AckCount()
	}
	return acked
}

// awaitAll waits until a region holds as many entries of a stream as were acknowledged.
func (h *History) awaitAll(t *testing.T, region Region, stream string) (logCopy LogCopy) {
	t.Helper()
	testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
		logCopy, err = h.readCopyUpTo(ctx, region, stream, h.AckCount())
		if err == nil && len(logCopy.Entries) < h.AckCount() {
			err = fmt.Errorf("%s holds %d of %d entries of %s", region.Name, len(logCopy.Entries), h.AckCount(), stream)
		}
		return err
	})
	return logCopy
}

// publishKeys publishes ascending numbers, retrying each until it is acknowledged. It returns an error if one is stored
// in the wrong queue.
func publishKeys(ctx context.Context, js jetstream.JetStream, histories map[string]*History, first int, stop chan struct{}) error {
	for n := first; ; n++ {
		select {
		case <-stop:
			return nil
		default:
		}
		m := nats.NewMsg("orders.created." + strconv.Itoa(rand.IntN(50)))
		m.Header.Set("Nats-Msg-Id", "m-"+strconv.Itoa(n))
		m.Data = []byte(strconv.Itoa(n))
		queue, _ := keyed.Of(m.Subject)
		stream := geo.CommitLog{Log: Log, Queue: queue, Origin: "us-east"}.Stream()
		histories[stream].Sent(strconv.Itoa(n))
		for acked := false; !acked; {
			trying, cancel := context.WithTimeout(ctx, 2*time.Second)
			ack, err := js.PublishMsg(trying, m, jetstream.WithRetryAttempts(0))
			cancel()
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case err != nil:
				<-time.After(10 * time.Millisecond)
			case ack.Stream != stream:
				return errors.New(m.Subject + " went into " + ack.Stream)
			default:
				histories[stream].Acked(strconv.Itoa(n), ack.Sequence)
				acked = true
				<-time.After(publishDelay)
			}
		}
	}
}
