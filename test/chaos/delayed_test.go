package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo/schedule"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// delayedLoad is a deployment with delayed messages in us-east that become due one after another.
type delayedLoad struct {
	*Regions
	clients map[string]jetstream.JetStream // keyed by region
	due     map[string]time.Time           // keyed by id
}

// startDelayed schedules n messages, and returns once all are replicated and the first are delivered.
func startDelayed(t testing.TB, n int, every time.Duration, o Options) *delayedLoad {
	t.Helper()
	o.Configure = enableDelayed
	r := StartRegions(t, o)
	p := &delayedLoad{Regions: r, clients: map[string]jetstream.JetStream{}, due: map[string]time.Time{}}
	for _, region := range r.All() {
		p.clients[region.Name] = connect(t, region)
	}
	awaitJoined(t, r, "us-east", "eu-west", "ap-south")
	p.publish(t, "first", schedule.DeliverAfter, "0s") // waits until us-east accepts delayed messages
	begin := time.Now().Add(3*time.Second + time.Duration(n)*time.Millisecond).Truncate(time.Millisecond)
	acks := make([]jetstream.PubAckFuture, n)
	for i := range acks {
		id := fmt.Sprintf("message-%d", i)
		p.due[id] = begin.Add(time.Duration(i) * every)
		var err error
		if acks[i], err = p.clients["us-east"].PublishMsgAsync(delayedMsg(id, schedule.DeliverAt, p.due[id].Format(time.RFC3339Nano)), jetstream.WithStallWait(time.Minute)); err != nil {
			t.Fatal(err)
		}
	}
	last := uint64(0)
	for _, ack := range acks {
		select {
		case a := <-ack.Ok():
			last = max(last, a.Sequence)
		case err := <-ack.Err():
			t.Fatal(err)
		}
	}
	p.awaitReplicated(t, last)
	p.awaitCount(t, n/10)
	return p
}

func enableDelayed(c *configs.Config) { c.Logs[0].Later, c.Failover.HomeAfter = time.Hour, time.Second }

func delayedMsg(id string, headers ...string) *nats.Msg {
	m := nats.NewMsg("later.orders.paid")
	m.Header.Set("Nats-Msg-Id", id)
	for i := 0; i < len(headers); i += 2 {
		m.Header.Set(headers[i], headers[i+1])
	}
	return m
}

// awaitReplicated waits until eu-west has the pending messages of us-east.
func (p *delayedLoad) awaitReplicated(t testing.TB, last uint64) {
	t.Helper()
	testkit.Await(t, 20*time.Second, func(ctx context.Context) error {
		held, err := p.clients["eu-west"].Stream(ctx, "ORDERS-LATER@us-east")
		if err == nil && held.CachedInfo().State.LastSeq < last {
			err = errors.New("eu-west has not caught up")
		}
		return err
	})
}

// awaitCount waits until us-east has delivered n messages.
func (p *delayedLoad) awaitCount(t testing.TB, n int) {
	t.Helper()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if delivered := p.count(ctx, "us-east", "us-east"); delivered < n {
			return fmt.Errorf("%d messages have arrived", delivered)
		}
		return nil
	})
}

// count returns the number of messages in a region's copy of the log of origin.
func (p *delayedLoad) count(ctx context.Context, at, origin string) int {
	s, err := p.clients[at].Stream(ctx, stream(origin))
	if err != nil {
		return 0
	}
	return int(s.CachedInfo().State.Msgs)
}

// publish schedules a message in us-east and returns its offset.
func (p *delayedLoad) publish(t testing.TB, id string, headers ...string) (offset uint64) {
	t.Helper()
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		ack, err := p.clients["us-east"].PublishMsg(ctx, delayedMsg(id, headers...))
		if err == nil {
			offset = ack.Sequence
		}
		return err
	})
	return offset
}

// awaitDelivered waits until eu-west has every message in some origin's log, and returns the maximum lateness. Messages
// that were due before us-east failed may exist only there, and are returned as missing.
func (p *delayedLoad) awaitDelivered(t testing.TB, lost time.Time) (late time.Duration, missing []string) {
	t.Helper()
	wanted := 0
	for _, due := range p.due {
		if due.After(lost) {
			wanted++
		}
	}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		all := 0
		for origin := range p.clients {
			all += p.count(ctx, "eu-west", origin)
		}
		if all < wanted {
			return fmt.Errorf("%d of %d messages have arrived", all, len(p.due))
		}
		delivered := map[string]bool{}
		late, missing = 0, nil
		for origin := range p.clients {
			for id, at := range p.arrivals(ctx, t, "eu-west", origin) {
				if due, one := p.due[id]; one {
					delivered[id], late = true, max(late, at.Sub(due))
				}
			}
		}
		for id, due := range p.due {
			if !delivered[id] && due.After(lost) {
				return fmt.Errorf("%d of %d messages have arrived", len(delivered), len(p.due))
			} else if !delivered[id] {
				missing = append(missing, id)
			}
		}
		return nil
	})
	return late, missing
}

// awaitFailback waits until us-east delivers again, which implies that it knows the earlier deliveries.
func (p *delayedLoad) awaitFailback(t testing.TB) {
	t.Helper()
	p.AwaitFailover(t, time.Minute, "us-east", "us-east", "us-east", "eu-west")
	p.publish(t, "probe", schedule.DeliverAfter, "0s")
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if _, delivered := p.arrivals(ctx, t, "us-east", "us-east")["probe"]; !delivered {
			return errors.New("us-east does not deliver the due messages")
		}
		return nil
	})
}

// duplicates returns the number of messages that are in two regions' logs. Every message must be in at least one.
func (p *delayedLoad) duplicates(t testing.TB) (duplicates int) {
	t.Helper()
	all := map[string]int{}
	for origin := range p.clients {
		for id := range p.arrivals(t.Context(), t, "us-east", origin) {
			all[id]++
		}
	}
	for id := range p.due {
		if all[id] == 0 {
			t.Errorf("I1: %s is lost", id)
		}
		if all[id] > 1 {
			duplicates++
		}
	}
	return duplicates
}

// arrivals returns the delivery time of each message ID in a region's copy of the log of origin. A duplicate fails the
// test.
func (p *delayedLoad) arrivals(ctx context.Context, t testing.TB, at, origin string) map[string]time.Time {
	t.Helper()
	delivered := map[string]time.Time{}
	n := p.count(ctx, at, origin)
	if n == 0 {
		return delivered
	}
	c, err := p.clients[at].OrderedConsumer(ctx, stream(origin), jetstream.OrderedConsumerConfig{})
	if err != nil {
		return delivered
	}
	batch, err := c.Fetch(n, jetstream.FetchMaxWait(testkit.RequestTimeout))
	if err != nil {
		return delivered
	}
	for m := range batch.Messages() {
		meta, err := m.Metadata()
		if err != nil {
			continue
		}
		id := m.Headers().Get("Nats-Msg-Id")
		if id == "" {
			id = m.Headers().Get("Gq-Nats-Msg-Id") // in a replica
		}
		if _, duplicates := delivered[id]; duplicates {
			t.Fatalf("I2: %s is in %s twice", id, stream(origin))
		}
		delivered[id] = meta.Timestamp
	}
	return delivered
}

// us-east is killed with pending messages. The failover region delivers them on time, including a transaction that is
// committed afterwards, and us-east does not redeliver them. Like any recent publish, its last deliveries may be
// missing elsewhere until it returns.
func TestDelayedMessagesSurviveRegionFailure(t *testing.T) {
	parallel.Long(t)
	p := startDelayed(t, 500, 14*time.Millisecond, Options{})
	half := p.publish(t, "half", schedule.DeliverOn, schedule.OnCommit, schedule.Producer, "SHOP")
	p.awaitReplicated(t, half)
	p.Kill(t, "us-east")
	killed := time.Now()
	commit := nats.NewMsg("later.orders.paid")
	commit.Header.Set(schedule.CommitHeader, fmt.Sprintf("ORDERS-LATER@us-east/%d", half))
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		reply, err := p.clients["eu-west"].Conn().RequestMsgWithContext(ctx, commit)
		if err != nil {
			return err
		}
		var answer schedule.Answer
		if err := json.Unmarshal(reply.Data, &answer); err != nil || answer.Outcome != schedule.Sent {
			return fmt.Errorf("eu-west answers the commit with %s (%v)", reply.Data, err)
		}
		return nil
	})
	p.due["half"] = time.Now()
	late, missing := p.awaitDelivered(t, killed)
	t.Logf("the last message was %s late, %s after the kill", late, time.Since(killed))
	p.Restart(t, "us-east")
	p.awaitFailback(t)
	sent := p.arrivals(t.Context(), t, "us-east", "us-east")
	for _, id := range missing {
		if at, has := sent[id]; !has || at.After(killed) {
			t.Errorf("%s was delivered neither before nor during the outage of us-east", id)
		}
	}
	if duplicates := p.duplicates(t); duplicates > 10 { // us-east may have delivered a few without replicating them
		t.Errorf("I2: %d messages are in two logs", duplicates)
	}
}
