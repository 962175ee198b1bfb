package broker

import (
	"context"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access/tenants"
	"geomq/broker/server/datadir"
	"geomq/broker/store/publish"
	"geomq/geo"
	"geomq/geo/batch"
	"geomq/internal/sys"
)

// batchesTimeout limits the waits for the Splitter when a server starts or stops. Without it, clients publish singly or retry.
const batchesTimeout = time.Second

func newSplitter(b *Broker) *publish.Splitter {
	return publish.NewSplitter(publish.SplitterConfig{
		Broker: b.publishAccess(), Region: geo.Region(b.cfg.Cluster), Gate: b.gate, Teams: batchTeams{b.teams, &b.redirects}, Subject: b.batchSubject(),
	})
}

// Splitter returns the receiver of batches, which also takes those of this process.
func (b *Broker) Splitter() *publish.Splitter { return b.splitter }

// batchSubject returns where this broker receives the batches of its own clients. Permissions are checked after mapping, so it is
// not below "geomq.".
func (b *Broker) batchSubject() string {
	return batch.Subject + "." + b.token("batches at "+b.cfg.Name)
}

// mapBatches keeps the batches of clients on a server that is about to start.
func (b *Broker) mapBatches(s *server.Server) error {
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	return app.AddMapping(batch.Subject, b.batchSubject())
}

// startSplitter starts the Splitter. Unlike the tasks of runUntilClose, it runs until the store has sent its last acknowledgements.
func (b *Broker) startSplitter(ctx context.Context) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		b.splitter.Run(ctx)
	}()
	b.stopSplitter = func() {
		cancel()
		<-stopped
	}
}

// awaitProducers waits until publishes and batches are received.
func (b *Broker) awaitProducers(ctx context.Context) {
	b.store.AwaitProducers(ctx)
	ctx, cancel := context.WithTimeout(ctx, batchesTimeout)
	defer cancel()
	sys.Poll(ctx, time.Millisecond, b.splitter.Serving)
}

// flushBatches passes on the acknowledgements of a store that has stopped.
func (b *Broker) flushBatches() {
	ctx, cancel := context.WithTimeout(context.Background(), batchesTimeout)
	defer cancel()
	_ = b.splitter.Flush(ctx) // otherwise producers retry
}

// batchTeams implements publish.Teams.
type batchTeams struct {
	*tenants.Teams
	redirects *tenants.Redirects
}

func (t batchTeams) Redirected(team, subject string) bool {
	return t.redirects.Covers(t.Teams, team, subject)
}
