package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/cursors"
	"geomq/broker/server/jsapi"
	"geomq/broker/upgrade"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
)

var importedMarks = consumers.Marks{Life: 3, Turn: 4}

// createJetStreamConsumer creates a running consumer of a group on ORDERS, as old data has it.
func createJetStreamConsumer(t *testing.T, b *Broker, cfg consumers.Config, marks consumers.Marks) {
	t.Helper()
	request := server.CreateConsumerRequest{Stream: orders.Stream(), Config: cursors.WithConfig(cursors.WithMarks(server.ConsumerConfig{}, marks), cfg)}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		return b.api.Call(ctx, "CONSUMER.CREATE."+orders.Stream()+"."+cfg.Name, request, nil)
	})
}

// openUnimportedRegion returns a region in which BILLING is a running JetStream consumer. Its brokers have no node, and so import
// nothing before startImport.
func openUnimportedRegion(t *testing.T, clustered bool) *groupRegion {
	r := openLogRegion(t, clustered, nil)
	cfg := billing
	cfg.AckWait = time.Hour
	createJetStreamConsumer(t, r.brokers[0], cfg, importedMarks)
	return r
}

func (r *groupRegion) startImport() {
	for _, b := range r.brokers {
		b.runUntilClose(r.t.Context(), func(ctx context.Context) { upgrade.ImportConsumers(ctx, b.consumers, b.cfg.Log) })
	}
}

// awaitImport waits until BILLING is a paused cursor, and its JetStream consumer is gone.
func (r *groupRegion) awaitImport(marks consumers.Marks) {
	r.t.Helper()
	r.await(func(c consumers.Consumer) bool { return c.Paused && c.Marks == marks })
	await(r.t, func() bool {
		return errors.Is(errOf(r.brokers[0].consumers.JetStream(orders).Info(deadline(r.t), billing.Name)), consumers.ErrNoConsumer)
	})
}

func (r *groupRegion) resume() {
	r.t.Helper()
	await(r.t, func() bool { return r.log.ResumeConsumer(deadline(r.t), billing.Name) == nil })
}

func (r *groupRegion) checkOpen(last geo.Offset, open ...geo.Offset) {
	r.t.Helper()
	state := must.Get(r.log.SnapshotConsumer(deadline(r.t), billing.Name))(r.t)
	if state.Last != last || !slices.Equal(state.Pending.Offsets(), open) {
		r.t.Errorf("the state is %+v, want the offsets %v of %d pending", state, open, last)
	}
}

func forBothTopologies(t *testing.T, test func(t *testing.T, clustered bool)) {
	t.Parallel()
	for name, clustered := range map[string]bool{"one broker": false, "cluster": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, clustered)
		})
	}
}

func TestImportKeepsMembersAndPendingMessages(t *testing.T) {
	forBothTopologies(t, func(t *testing.T, clustered bool) {
		r := openUnimportedRegion(t, clustered)
		messages := r.consume()
		r.publish(1)
		must.NoError(t, r.expect(messages, 1, 1).Nak())
		held := r.expect(messages, 1, 2)
		r.publish(2)
		must.NoError(t, r.expect(messages, 2, 1).DoubleAck(deadline(t)))
		before := must.Get(r.brokers[0].consumers.JetStream(orders).Snapshot(deadline(t), billing.Name))(t)

		r.startImport()
		r.awaitImport(importedMarks)
		r.checkPending(before.Pending[0])
		r.await(func(c consumers.Consumer) bool { return c.Inherited == 2 })
		r.resume()
		r.publish(3)
		must.NoError(t, r.expect(messages, 3, 1).DoubleAck(deadline(t)))
		must.NoError(t, held.Nak())
		r.expect(messages, 1, 3)
	})
}

// The member acknowledges a message every few milliseconds, from before the import until after it.
func TestImportKeepsConcurrentAcknowledgements(t *testing.T) {
	forBothTopologies(t, func(t *testing.T, clustered bool) {
		const count = 300
		r := openUnimportedRegion(t, clustered)
		messages := r.consume()
		var inFlight []jetstream.Msg
		for offset := uint64(1); offset <= count; offset++ {
			r.publish(offset)
			inFlight = append(inFlight, r.expect(messages, offset, 1))
		}
		for _, b := range r.brokers { // so that the import takes less time than the acknowledgements
			await(t, func() bool { return b.consumers.Cursors().Prepare(deadline(t)) == nil })
		}
		var acking sync.WaitGroup
		acking.Go(func() {
			for _, m := range inFlight[1:] {
				_ = m.Ack() // a lost one fails the test
				time.Sleep(3 * time.Millisecond)
			}
		})
		r.startImport()
		acking.Wait()
		r.awaitImport(importedMarks)
		r.await(func(c consumers.Consumer) bool { return c.Open <= 1 })
		r.checkOpen(count, 1)
	})
}

// After each step of an import, the member acknowledges another message. The server then stops without notice to the cursors.
func TestInterruptedImportLosesNothing(t *testing.T) {
	t.Parallel()
	type step struct {
		name string
		run  func(context.Context, consumers.JetStream, cursors.Client) error
	}
	steps := []step{
		{"pause", func(ctx context.Context, old consumers.JetStream, _ cursors.Client) error {
			return old.Pause(ctx, billing.Name)
		}},
		{"suspend", func(ctx context.Context, _ consumers.JetStream, c cursors.Client) error {
			return c.Suspend(ctx, billing.Name)
		}},
		{"store", func(ctx context.Context, old consumers.JetStream, c cursors.Client) error {
			info, infoErr := old.Info(ctx, billing.Name)
			state, stateErr := old.Snapshot(ctx, billing.Name)
			if err := errors.Join(infoErr, stateErr); err != nil {
				return err
			}
			return c.Import(ctx, info, state)
		}},
		{"delete", func(ctx context.Context, old consumers.JetStream, _ cursors.Client) error {
			return old.RemoveReplaced(ctx, billing.Name)
		}},
	}
	for last := range steps {
		t.Run("after "+steps[last].name, func(t *testing.T) {
			t.Parallel()
			r := openUnimportedRegion(t, false)
			b := r.brokers[0]
			r.publish(1, 2, 3, 4, 5, 6)
			messages := r.consume()
			var inFlight []jetstream.Msg
			for offset := uint64(1); offset <= 6; offset++ {
				inFlight = append(inFlight, r.expect(messages, offset, 1))
			}
			must.NoError(t, b.consumers.Cursors().EnsureStateStream(deadline(t)))
			client := b.consumers.Cursors().Client(orders)
			open := []geo.Offset{1, 2, 3, 4, 5, 6}
			for i, s := range steps[:last+1] {
				must.NoError(t, s.run(deadline(t), b.consumers.JetStream(orders), client))
				if s.name != "delete" { // nothing confirms an acknowledgement between that and the activation
					must.NoError(t, inFlight[i+1].DoubleAck(deadline(t)))
					open = slices.Delete(open, 1, 2)
				}
			}
			must.NoError(t, client.Commit(deadline(t))) // as within 100 ms
			b.server().Shutdown()
			b.Close()

			cfg := b.cfg
			cfg.Catalog = &testNode{}
			r.brokers[0] = openBroker(t, cfg)
			r.log = openOrigin(t, r.brokers[0])
			r.awaitImport(importedMarks)
			r.checkOpen(6, open...)
		})
	}
}

// A release that has no cursors may have run on the data in between.
func TestJetStreamConsumerReplacesStaleCursor(t *testing.T) {
	t.Parallel()
	r := openGroupRegion(t, false)
	r.publish(1, 2, 3)
	must.NoError(t, resetConsumer(deadline(t), r.log, billing.Name, 3))
	cfg := r.brokers[0].cfg
	r.brokers[0].Close()

	bare := cfg
	bare.Catalog = nil
	b := openBroker(t, bare)
	createJetStreamConsumer(t, b, billing, consumers.Marks{Life: 9})
	b.Close()

	r.log = openOrigin(t, openBroker(t, cfg))
	r.await(func(c consumers.Consumer) bool {
		if c.Delivered > 0 {
			t.Errorf("the stale cursor is in use: %+v", c)
		}
		return c.Marks.Life == 9
	})
}

// If the group's worker took the consumer for absent, it would create a second one, or consider a deletion complete.
func TestUnimportedConsumerCanOnlyBePausedAndDescribed(t *testing.T) {
	t.Parallel()
	r := openUnimportedRegion(t, false)
	ctx := deadline(t)
	var calls sync.WaitGroup // each waits for the import
	for name, call := range map[string]func() error{
		"look up": func() error { return errOf(r.log.Consumer(ctx, billing.Name)) },
		"list":    func() error { return errOf(r.log.Consumers(ctx)) },
		"create":  func() error { return errOf(r.log.MakeConsumer(ctx, billing)) },
		"resume":  func() error { return r.log.ResumeConsumer(ctx, billing.Name) },
		"reset":   func() error { return resetConsumer(ctx, r.log, billing.Name, 0) },
		"remove":  func() error { return r.log.RemoveConsumer(ctx, billing.Name) },
	} {
		calls.Go(func() {
			if err := call(); !errors.Is(err, cursors.ErrImporting) {
				t.Errorf("%s: %v, want ErrImporting", name, err)
			}
		})
	}
	calls.Wait()
	must.NoError(t, r.log.PauseConsumer(ctx, billing.Name))
	if info, err := r.brokers[0].consumers.Info(ctx, orders, billing.Name); err != nil || !info.Paused {
		t.Errorf("the info is %+v, %v", info, err)
	}
}

// The stream that stores cursors cannot be created before the cluster has seen all three brokers since its start.
func TestGroupsWaitForTheStreamOfCursors(t *testing.T) {
	t.Parallel()
	r := openUnimportedRegion(t, true)
	messages := r.consume()
	r.publish(1, 2)
	r.expect(messages, 1, 1)
	second := r.expect(messages, 2, 1)
	var cfgs []Config
	for _, b := range r.brokers {
		b.Close()
		cfg := b.cfg
		cfg.Catalog = &testNode{}
		cfgs = append(cfgs, cfg)
	}

	r.brokers = openBrokers(t, cfgs[:2])
	testkit.Await(t, time.Minute, func(ctx context.Context) (err error) {
		r.log, err = r.brokers[0].Lookup(ctx, orders)
		return err
	})
	old := r.brokers[0].consumers.JetStream(orders)
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if info, err := old.Info(ctx, billing.Name); err != nil || !info.Paused {
			return fmt.Errorf("the JetStream consumer is %+v, %v", info, err)
		}
		return errOf(r.brokers[0].Conn().Request(second.Reply(), nil, time.Second))
	})
	other := consumers.Config{Name: "OTHER", Topic: "orders.>"}
	if c, err := r.log.MakeConsumer(deadline(t), other); err == nil {
		t.Fatalf("%+v was created without the stream %s", c, jsapi.CursorsStream)
	}
	testkit.Await(t, time.Minute, func(ctx context.Context) error {
		if info, err := old.Info(ctx, other.Name); !errors.Is(err, consumers.ErrNoConsumer) {
			return fmt.Errorf("the new group has the JetStream consumer %+v, %v", info, err)
		}
		return nil
	})

	openBroker(t, cfgs[2])
	r.awaitImport(importedMarks)
	r.checkOpen(2, 1)
	await(t, func() bool { return errOf(r.log.MakeConsumer(deadline(t), other)) == nil })
}
