package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/client"
	"geomq/geo/confirm"
	"geomq/internal/sys"
)

const (
	// concurrentProducers each wait for an acknowledgement before they publish the next message.
	concurrentProducers = 256
	// clientTime limits each measurement of clients.
	clientTime = 2 * time.Second
)

// produce measures a single producer, and then concurrent ones without replication, with it, and with a confirmation of each message.
func (t *trial) produce(ctx context.Context) error {
	source, err := t.connectLeader(ctx, sourceRegion)
	if err != nil {
		return err
	}
	sink, err := t.connectLeader(ctx, sinkRegion)
	if err == nil {
		err = t.system.replicate(ctx, false)
	}
	if err != nil {
		return err
	}
	total := 0
	awaitReplica := func() error {
		defer sys.Sleep(ctx, cooldownTime)
		_, err := awaitStream(ctx, sink, trialStream, uint64(total), replicaPollInterval)
		return err
	}
	run := func(producers int, name string, replicated, confirmed bool) error {
		return t.measure(name, func() (int, time.Duration, error) {
			began := time.Now()
			n, err := t.runProducers(ctx, source, producers, confirmed)
			took := time.Since(began)
			total += n
			if err == nil && replicated {
				err = awaitReplica()
			}
			return n, took, err
		})
	}
	if err := run(1, "1 producer, nothing replicated", false, false); err != nil {
		return err
	}
	many := fmt.Sprintf("%d producers, ", concurrentProducers)
	if err := run(concurrentProducers, many+"nothing replicated", false, false); err != nil {
		return err
	}
	if err := errors.Join(t.system.replicate(ctx, true), awaitReplica()); err != nil {
		return err
	}
	if err := run(concurrentProducers, many+"replicated", true, false); err != nil || t.side == Native {
		return err
	}
	return run(concurrentProducers, many+"confirmed", true, true)
}

// runProducers publishes for clientTime, and returns the number of messages.
func (t *trial) runProducers(ctx context.Context, js jetstream.JetStream, producers int, confirmed bool) (int, error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var count atomic.Int64
	var wg sync.WaitGroup
	for began, i := time.Now(), 0; i < producers; i++ {
		wg.Go(func() {
			for ctx.Err() == nil && time.Since(began) < clientTime {
				e := t.events[int(count.Add(1))%len(t.events)]
				ack, err := js.Publish(ctx, e.subject, e.body)
				if err == nil && confirmed {
					err = awaitConfirmation(js.Conn(), ack)
				}
				if err != nil {
					fail(err)
				}
			}
		})
	}
	wg.Wait()
	return int(count.Load()), context.Cause(ctx)
}

func awaitConfirmation(conn *nats.Conn, ack *jetstream.PubAck) error {
	reply, err := conn.Request(confirm.Subject(ack.Stream), fmt.Append(nil, ack.Sequence), stallTimeout)
	if err != nil {
		return err
	}
	var answer confirm.Answer
	if json.Unmarshal(reply.Data, &answer) != nil || !answer.Confirmed {
		return fmt.Errorf("offset %d was not confirmed: %s", ack.Sequence, reply.Data)
	}
	return nil
}

// consume measures a group against a durable consumer, both with Consume of nats.go, and a group with client.Work.
func (t *trial) consume(ctx context.Context) error {
	js, err := t.connectLeader(ctx, sourceRegion)
	if err != nil {
		return err
	}
	stream, err := js.Stream(ctx, trialStream)
	if err != nil {
		return err
	}
	backlog := int64(stream.CachedInfo().State.Msgs)
	err = t.runGroup(ctx, "Consume", backlog, func(ctx context.Context, group string, handled func()) error {
		consumer, err := stream.Consumer(ctx, group)
		if err != nil {
			return err
		}
		consuming, err := consumer.Consume(func(m jetstream.Msg) {
			if m.Ack() == nil {
				handled()
			}
		})
		if err == nil {
			<-ctx.Done()
			consuming.Stop()
		}
		return err
	})
	if err != nil || t.side == Native {
		return err
	}
	return t.runGroup(ctx, "Work", backlog, func(ctx context.Context, group string, handled func()) error {
		cfg := client.WorkConfig{URL: js.Conn().ConnectedUrl(), Group: group, Options: []nats.Option{nats.Secure(t.ClientTLS)}}
		return client.Work(ctx, cfg, func(context.Context, client.Received) error { handled(); return nil })
	})
}

// runGroup creates a group, and measures a member from its first message until the end of the backlog or clientTime.
func (t *trial) runGroup(ctx context.Context, group string, backlog int64, member func(ctx context.Context, group string, handled func()) error) error {
	if err := t.system.createGroup(ctx, group); err != nil {
		return err
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	running, stop := context.WithTimeout(ctx, stallTimeout)
	defer stop()
	var count atomic.Int64
	started, failed := make(chan struct{}), make(chan error, 1)
	wg.Go(func() {
		failed <- member(running, group, func() {
			switch count.Add(1) {
			case 1:
				close(started)
			case backlog:
				stop()
			}
		})
	})
	return t.measure("consuming with "+group, func() (int, time.Duration, error) {
		select {
		case <-started:
		case err := <-failed:
			return 0, 0, errors.Join(ErrStuck, err)
		}
		began := time.Now()
		sys.Sleep(running, clientTime)
		return int(count.Load()), time.Since(began), ctx.Err()
	})
}
