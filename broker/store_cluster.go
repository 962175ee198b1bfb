package broker

import (
	"cmp"
	"context"
	"fmt"

	"geomq/broker/cluster"
	"geomq/geo"
)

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
		return nil
	}
	b.runUntilClose(ctx, func(ctx context.Context) { b.roster.Run(ctx, b.api.System) })
	if err := b.Await(ctx, "the list of brokers", b.roster.Check); err != nil {
		return err
	}
	if err := b.startStore(ctx); err != nil {
		return err
	}
	return b.Await(ctx, "the directory of the logs", func() error { return b.store.Join(ctx) })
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

// DiskFailure returns why this broker cannot store some of its logs, or nil. In a cluster, it may still serve them through the other brokers.
func (b *Broker) DiskFailure() error { return cmp.Or(b.engine.Failing(), b.store.Stuck()) }

// Behind returns an error until this broker's copies of logs have caught up after its start, and while one cannot be opened.
func (b *Broker) Behind() error {
	if b.roster == nil {
		return nil
	}
	return b.store.Behind()
}
