package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/cluster"
	"geomq/broker/log/logdef"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// senderInterval is the time between two checks that a broker of a cluster has its stream for deliveries.
const senderInterval = time.Second

// startStore starts the storage, unless this broker has yet to learn which brokers its cluster has.
func (b *Broker) startStore(ctx context.Context) error {
	if b.roster != nil && b.roster.Check() != nil {
		return nil
	}
	return b.store.Start(context.WithoutCancel(ctx))
}

// joinCluster waits until the storage can serve the logs. It may be called only by Open.
func (b *Broker) joinCluster(ctx context.Context) error {
	if b.roster == nil {
		return b.createSenderStream(ctx)
	}
	b.runUntilClose(ctx, func(ctx context.Context) { b.roster.Run(ctx, b.api.System) })
	if err := b.Await(ctx, "the list of brokers", b.roster.Check); err != nil {
		return err
	}
	if err := b.startStore(ctx); err != nil {
		return err
	}
	if err := b.createSenderStream(ctx); err != nil {
		return err
	}
	b.runUntilClose(ctx, b.keepSenderStream)
	return b.Await(ctx, "the directory of the logs", func() error { return b.store.Join(ctx) })
}

// senderStream describes the empty stream whose send queue carries this broker's deliveries and acknowledgements.
func (b *Broker) senderStream() server.StreamConfig {
	cfg := server.StreamConfig{Name: jsapi.SenderStream, Storage: server.FileStorage, Replicas: 1}
	if b.cfg.clustered() {
		cfg.Name = cluster.SenderStream(b.cfg.Name)
		cfg.Placement = logdef.PlacementAt(b.cfg.Name)
	}
	cfg.Subjects = []string{"geomq.sender." + cfg.Name} // clients may not publish there
	return cfg
}

func (b *Broker) createSenderStream(ctx context.Context) error {
	return b.Await(ctx, "the stream for deliveries", func() error { return b.tryCreateSenderStream(ctx) })
}

// keepSenderStream creates the stream again if it disappears, as it does when JetStream's cluster has lost its state.
func (b *Broker) keepSenderStream(ctx context.Context) {
	task := sys.Task{Name: "create the stream for deliveries"}
	for sys.Tick(ctx, senderInterval) {
		task.Report(ctx, b.tryCreateSenderStream(ctx))
	}
}

func (b *Broker) tryCreateSenderStream(ctx context.Context) error {
	cfg := b.senderStream()
	exists := func() bool {
		_, err := b.api.LocalStore(cfg.Name)
		return err == nil
	}
	if exists() {
		return nil
	}
	created := b.api.Create(ctx, cfg)
	if created != nil && !jsapi.Temporary(created) {
		return created
	}
	waiting, cancel := context.WithTimeout(ctx, senderInterval)
	defer cancel()
	if sys.Poll(waiting, senderInterval/100, exists) {
		return b.api.SyncConfiguration(cfg.Name)
	}
	if created != nil {
		return created
	}
	// The cluster has the stream, but not here. That happens if this broker was removed, and has joined again.
	_ = b.api.Call(ctx, "STREAM.DELETE."+cfg.Name, nil, nil) // only a broker with a copy responds
	return fmt.Errorf("%w: the stream %s is not on this broker", jsapi.ErrNotYet, cfg.Name)
}

// hasInterest reports whether any broker has subscribed to a subject of the system account.
func (b *Broker) hasInterest(subject string) bool {
	s := b.server()
	if s == nil {
		return false
	}
	system := s.SystemAccount()
	return system != nil && system.SubscriptionInterest(subject)
}

// elected starts the cursors of a log that this broker has begun to lead.
func (b *Broker) elected(id geo.CommitLog) {
	if b.hasVirtual.Load() { // otherwise they are about to start, and find their logs
		b.consumers.Cursors().Elected(id)
	}
}

// handOverShards transfers the leaderships of logs, and then those of JetStream.
func (b *Broker) handOverShards(ctx context.Context, fit func(broker string) bool, progress func(done, total int)) error {
	if err := b.store.HandOver(ctx, fit, progress); err != nil {
		return fmt.Errorf("%w: %w", cluster.ErrStillLeads, err)
	}
	return b.leads().HandOver(ctx, fit)
}

// Behind returns an error until this broker's copies of logs have caught up after its start, and while one cannot be opened.
func (b *Broker) Behind() error {
	if b.roster == nil {
		return nil
	}
	return b.store.Behind()
}
