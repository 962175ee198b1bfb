package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/tool/lab"
)

const (
	// rareSubject is that of the log's oldest message only.
	rareSubject = "orders.rare"
	oldGets     = 200
)

// compareOperations times what operators do with a log, and unusual messages, on two regions of one broker.
func compareOperations(ctx context.Context, s *session) error {
	return inOwnDeployments(ctx, s, s.binaries(), func(ctx context.Context, owner *session, b binary, round int) error {
		ctx, cancel := context.WithTimeout(ctx, 3*turnTimeout)
		defer cancel()
		d, err := owner.deploy(ctx, b, lab.Topology{Regions: []geo.Region{originRegion, replicaRegion}}, withSyncedLog)
		if err != nil {
			return err
		}
		o := operations{turn: turn{session: s, system: d.system, round: round}, deployment: d}
		if o.origin, err = owner.connect(ctx, d.nodes[0].NATS); err != nil {
			return err
		}
		if o.replica, err = owner.connect(ctx, d.nodes[1].NATS); err != nil {
			return err
		}
		return o.run(ctx)
	})
}

func withSyncedLog(c *configs.Config) error {
	c.Logs[0].Flush = configs.FlushSync
	c.Logs[0].ConfirmsSynced = true // so the file names it, which 0.5.0 needs
	return nil
}

// operations is one turn of compareOperations.
type operations struct {
	turn
	*deployment
	origin, replica *natsClient
	stored          int
}

func (o *operations) run(ctx context.Context) error {
	if err := o.fill(ctx); err != nil {
		return err
	}
	backups := filepath.Join(o.home, "backups")
	command := func(args ...string) func(context.Context) error {
		return func(ctx context.Context) error { return o.command(ctx, args...) }
	}
	steps := []struct {
		name string
		work func(context.Context) error
	}{
		{fmt.Sprint(oldGets, " gets of old messages"), o.getOld},
		{"`verify`", command("verify", lab.Log)},
		{"`trace`", command("trace", messageID(o.stored/2))},
		{"The console's search by subject", o.search},
		{"`backup`", command("backup", backups)},
		{"`restore`", func(ctx context.Context) error {
			return execute(exec.CommandContext(ctx, o.program, "restore", backups, filepath.Join(o.home, "restored")))
		}},
	}
	for _, step := range steps {
		if err := o.recordDuration(ctx, step.name, step.work); err != nil {
			return err
		}
	}
	if err := o.rebuild(ctx); err != nil {
		return err
	}
	return o.sendUnusual(ctx)
}

func messageID(i int) string { return fmt.Sprint("event-", i) }

// fill stores the events with IDs, and waits until they are replicated and sealed.
func (o *operations) fill(ctx context.Context) error {
	block := jetstream.WithStallWait(time.Minute)
	for i, body := range o.session.bodies[:o.session.events] {
		subject := subjectAt(i)
		if i == 0 {
			subject = rareSubject
		}
		if _, err := o.origin.PublishAsync(subject, body, block, jetstream.WithMsgID(messageID(i))); err != nil {
			return err
		}
	}
	if err := o.origin.awaitAcks(ctx); err != nil {
		return err
	}
	o.stored = o.session.events
	if err := o.awaitStored(ctx, o.replica); err != nil {
		return err
	}
	return o.settle(ctx)
}

// awaitStored waits until the client's region has all messages.
func (o *operations) awaitStored(ctx context.Context, client *natsClient) error {
	return retry(ctx, requestTimeout, func(ctx context.Context) error {
		count, err := client.stored(ctx, originStream)
		if err == nil && count != o.stored {
			err = fmt.Errorf("a region has %d of %d messages", count, o.stored)
		}
		return err
	})
}

func (o *operations) getOld(ctx context.Context) error {
	stream, err := o.origin.Stream(ctx, originStream)
	if err != nil {
		return err
	}
	for i := range oldGets {
		index := i * o.stored / oldGets
		m, err := stream.GetMsg(ctx, uint64(index+1))
		if err != nil {
			return err
		}
		if !bytes.Equal(m.Data, o.session.bodies[index]) {
			return fmt.Errorf("message %d has another body", index+1)
		}
	}
	return nil
}

// search pages backwards from the newest message, as the console does, until it finds the oldest.
func (o *operations) search(ctx context.Context) error {
	page := api.MessagePage{Previous: geo.Offset(o.stored + 1)}
	for len(page.Messages) == 0 {
		body, err := o.nodes[0].Get(ctx, fmt.Sprintf("%smessages?stream=%s&subject=%s&before=%d", api.Prefix, originStream, rareSubject, page.Previous))
		if err != nil {
			return err
		}
		page = api.MessagePage{}
		if err := json.Unmarshal(body, &page); err != nil {
			return err
		}
		if len(page.Messages) == 0 && page.Previous == 0 {
			return fmt.Errorf("the search has not found %s", rareSubject)
		}
	}
	return nil
}

// rebuild replaces the origin's disk with an empty one.
func (o *operations) rebuild(ctx context.Context) error {
	node := o.nodes[0]
	node.Kill()
	if err := os.RemoveAll(node.Config.Data); err != nil {
		return err
	}
	return o.recordDuration(ctx, "Rebuilding a region", func(ctx context.Context) error {
		if err := node.Launch(); err != nil {
			return err
		}
		o.replace(0, node.Process)
		if err := retry(ctx, requestTimeout, node.Ready); err != nil {
			return err
		}
		return o.awaitStored(ctx, o.origin)
	})
}

func (o *operations) sendUnusual(ctx context.Context) error {
	events := o.session.bodies[:o.session.events]
	distinct := make([]string, len(events))
	for i := range distinct {
		distinct[i] = fmt.Sprint("orders.distinct.", i)
	}
	if err := o.send(ctx, "Incompressible messages of 1 kB", "orders.random", randomBodies(len(events)/2, 1000), "orders.random"); err != nil {
		return err
	}
	if err := o.send(ctx, "Incompressible messages of 1 MB", "orders.large", randomBodies(len(events)/2000+1, 1_000_000), "orders.large"); err != nil {
		return err
	}
	return o.send(ctx, "A subject for each event", "orders.distinct.>", events, distinct...)
}

func randomBodies(count, size int) (bodies [][]byte) {
	for range count {
		body := make([]byte, size)
		rand.Read(body) // never fails
		bodies = append(bodies, body)
	}
	return bodies
}

// send publishes until the messages are replicated, and then consumes them.
func (o *operations) send(ctx context.Context, name, filter string, bodies [][]byte, subjects ...string) error {
	// Without a limit, a client could have gigabytes of large messages in flight.
	const maxBytesInFlight = 16 << 20
	inFlight := max(maxBytesInFlight/len(bodies[0]), 1)
	if inFlight > maxInFlight {
		inFlight = len(bodies)
	}
	err := o.recordDuration(ctx, name+", until replicated", func(ctx context.Context) error {
		for first := 0; first < len(bodies); first += inFlight {
			if err := o.origin.publishAll(ctx, bodies[first:min(first+inFlight, len(bodies))], subjects...); err != nil {
				return err
			}
		}
		o.stored += len(bodies)
		return o.awaitStored(ctx, o.replica)
	})
	if err != nil {
		return err
	}
	return o.recordDuration(ctx, name+", `Consume`", func(ctx context.Context) error {
		cfg := jetstream.ConsumerConfig{Durable: fmt.Sprint("reader", o.stored), FilterSubject: filter, MaxAckPending: min(inFlight, 1000)}
		consumer, err := o.origin.CreateConsumer(ctx, lab.Log, cfg)
		if err != nil {
			return err
		}
		return consumeAll(ctx, consumer, newBacklog(bodies))
	})
}

// recordDuration is like turn.throughput for work whose time counts.
func (o *operations) recordDuration(ctx context.Context, name string, work func(context.Context) error) error {
	if err := o.turn.recordDuration(ctx, name, work); err != nil {
		return err
	}
	return o.settle(ctx)
}
