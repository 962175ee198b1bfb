package main

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/base/sys"
	"geomq/internal/tool/lab"
)

const (
	backlogSubjects = 100
	fetchSize       = 100
)

var (
	consumeCallback = workload{"`Consume`", goal{ratioToPeer, 0.9}}
	fetchBatches    = workload{"`Fetch(100)`", goal{ratioToPeer, 0.9}}
)

// A streamServer has a stream ORDERS with a backlog.
type streamServer struct {
	*system
	client *natsClient
}

// compareDurableConsumers reads ORDERS in one of three regions, where it is a virtual stream, and on a plain server.
func compareDurableConsumers(ctx context.Context, s *session) error {
	var all []streamServer
	for _, b := range s.binaries() {
		d, err := s.deploy(ctx, b, lab.Topology{Regions: []geo.Region{originRegion, replicaRegion, thirdRegion}}, nil)
		if err != nil {
			return err
		}
		server, err := fillStream(ctx, s, d.system, d.nodes[0].NATS)
		if err != nil {
			return err
		}
		all = append(all, server)
	}
	if !s.alone {
		server, err := startPlainNATS(ctx, s)
		if err != nil {
			return err
		}
		all = append(all, server)
	}
	return alternate(ctx, s, all, func(server streamServer, ctx context.Context, t turn) error {
		if err := server.measure(ctx, t, consumeCallback, consumeAll); err != nil {
			return err
		}
		return server.measure(ctx, t, fetchBatches, fetchAll)
	})
}

// startPlainNATS runs the version of nats-server that geomq embeds, without any of geomq's code in the data path.
func startPlainNATS(ctx context.Context, s *session) (streamServer, error) {
	var address string
	if err := sys.ReserveAddresses(&address); err != nil {
		return streamServer{}, err
	}
	data := filepath.Join(s.dir, "nats")
	file := data + ".conf"
	if err := os.WriteFile(file, fmt.Appendf(nil, "listen: %q\njetstream {store_dir: %q}\n", address, data), 0o644); err != nil {
		return streamServer{}, err
	}
	// Setting GOGC to its default disables geomq's heap pacer.
	process, err := lab.Start("env", "GOGC=100", s.geomq, "bench", "nats-server", file)
	if err != nil {
		return streamServer{}, err
	}
	s.onClose(process.Kill)
	plain := s.addSystem("Plain NATS", peer, s.watch([]*lab.Process{process}, []string{data}))
	return fillStream(ctx, s, plain, address)
}

func fillStream(ctx context.Context, s *session, system *system, address string) (streamServer, error) {
	ctx, cancel := context.WithTimeout(ctx, turnTimeout)
	defer cancel()
	client, err := s.connect(ctx, address)
	if err != nil {
		return streamServer{}, err
	}
	if _, err := client.CreateStream(ctx, jetstream.StreamConfig{Name: lab.Log, Subjects: []string{lab.Topic}}); err != nil {
		return streamServer{}, err
	}
	var subjects []string
	for i := range backlogSubjects {
		subjects = append(subjects, fmt.Sprint("orders.backlog.", i))
	}
	if err := client.publishAll(ctx, s.bodies[:s.events], subjects...); err != nil {
		return streamServer{}, err
	}
	system.messages = s.events
	err = turn{session: s, system: system}.settle(ctx)
	system.pause = 0 // consumers leave nothing to seal
	return streamServer{system, client}, err
}

// measure reads the backlog with a new durable consumer.
func (server streamServer) measure(ctx context.Context, t turn, w workload, read func(context.Context, jetstream.Consumer, *backlog) error) error {
	const durable = "reader"
	consumer, err := server.client.CreateConsumer(ctx, lab.Log, jetstream.ConsumerConfig{Durable: durable, FilterSubject: "orders.backlog.>"})
	if err != nil {
		return err
	}
	b := newBacklog(t.session.bodies[:server.messages])
	work := func() (float64, error) {
		if err := read(ctx, consumer, b); err != nil {
			return 0, err
		}
		return perSecond(server.messages-1, time.Since(b.began)), nil
	}
	if err := t.throughput(ctx, server.messages, work, w); err != nil {
		return err
	}
	if err := lab.Within(ctx, "store the consumer's position", func(ctx context.Context) error { return checkPosition(ctx, consumer) }); err != nil {
		return err
	}
	return server.client.DeleteConsumer(ctx, lab.Log, durable)
}

func checkPosition(ctx context.Context, consumer jetstream.Consumer) error {
	info, err := consumer.Info(ctx)
	if err != nil {
		return err
	}
	if info.NumPending > 0 || info.NumAckPending > 0 {
		return fmt.Errorf("%d messages are undelivered and %d unacknowledged", info.NumPending, info.NumAckPending)
	}
	return nil
}

// A backlog tracks the messages that a consumer has yet to receive.
type backlog struct {
	left     int
	checksum uint64    // the sum of the CRCs of their bodies
	began    time.Time // when the first message arrived
}

func newBacklog(bodies [][]byte) *backlog {
	b := &backlog{left: len(bodies)}
	for _, body := range bodies {
		b.checksum += uint64(crc32.ChecksumIEEE(body))
	}
	return b
}

// remove accounts for a received message. With the last one, it fails if any was missing, repeated or changed.
func (b *backlog) remove(body []byte) error {
	if b.began.IsZero() {
		b.began = time.Now()
	}
	b.left--
	b.checksum -= uint64(crc32.ChecksumIEEE(body))
	if b.left == 0 && b.checksum != 0 {
		return errors.New("the consumer has received other messages than were published")
	}
	return nil
}

func (b *backlog) acknowledge(m jetstream.Msg) error {
	if err := m.Ack(); err != nil {
		return err
	}
	return b.remove(m.Data())
}

func consumeAll(ctx context.Context, consumer jetstream.Consumer, b *backlog) error {
	result := make(chan error, 1)
	finished := false
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		if finished {
			return
		}
		if err := b.acknowledge(m); err != nil || b.left == 0 {
			finished = true
			result <- err
		}
	})
	if err != nil {
		return err
	}
	defer consuming.Stop()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func fetchAll(ctx context.Context, consumer jetstream.Consumer, b *backlog) error {
	for b.left > 0 && ctx.Err() == nil {
		batch, err := consumer.Fetch(min(b.left, fetchSize))
		if err != nil {
			return err
		}
		for m := range batch.Messages() {
			if err := b.acknowledge(m); err != nil {
				return err
			}
		}
		if err := batch.Error(); err != nil {
			return err
		}
	}
	return ctx.Err()
}
