package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logstore"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/upgrade"
	"geomq/internal/sys"
)

// convert converts the data directory if an earlier release has written it. It may be called only by Open, before the broker has its
// store and its server.
func (b *Broker) convert(ctx context.Context) error {
	pending, err := upgrade.Pending(b.cfg.Data)
	if pending {
		cfg := upgrade.Config{
			Data: b.cfg.Data, Broker: b.cfg.Name, Brokers: b.cfg.Brokers, Compressed: b.cfg.Compressed, TailLost: b.cfg.TailLost,
			Conversion: b.cfg.Conversion,
		}
		if cfg.Log == nil {
			cfg.Log = b.cfg.Log
		}
		err = upgrade.Convert(ctx, cfg, &conversionHost{b: b})
		b.cfg.Copied = false // the conversion has started the store
	}
	// A cluster would create the streams again, and try to fetch their messages, which delays their removal by 5 s each.
	if err == nil && b.roster == nil {
		err = upgrade.RemoveFiles(b.cfg.Data)
	}
	if err != nil {
		return fmt.Errorf("convert the data of an earlier release: %w", err)
	}
	return nil
}

// conversionHost implements upgrade.Host.
type conversionHost struct {
	b             *Broker
	store         *logstore.Store
	withJetStream bool

	stopRoster func()
}

func (h *conversionHost) Start(ctx context.Context) (*logstore.Store, error) {
	b := h.b
	cfg := storeConfig(b)
	cfg.Offline = true
	cfg.Elected = nil
	cfg.TailLost = nil // the marks must stay for the next start
	h.store = logstore.New(cfg)
	b.engine = embedded.New(h.serverConfig(ctx))
	if b.roster != nil { // a standalone store needs no server
		if err := h.startServer(ctx); err != nil {
			return nil, err
		}
	}
	return h.store, nil
}

func (h *conversionHost) Join(ctx context.Context) error {
	if h.b.roster != nil {
		if err := h.b.roster.Check(); err != nil {
			return err
		}
	}
	return h.store.Start(context.WithoutCancel(ctx))
}

// serverConfig describes a server that only the other brokers can reach.
func (h *conversionHost) serverConfig(ctx context.Context) embedded.Config {
	b := h.b
	c := b.embedded(ctx)
	c.Converting = true
	c.Listen = "127.0.0.1:0"
	c.ClientAdvertise = ""
	c.NoAdvertise = true
	c.LeafListen = ""
	// The broker has no store yet, and requests about logs must reach the old streams.
	c.Parts = nil
	c.Failing = nil
	c.Recovered = nil
	c.Leading = nil
	c.Before = func(opts *server.Options) error {
		opts.JetStream = h.withJetStream
		if b.logins != nil {
			b.logins.Before(opts)
		}
		return nil
	}
	c.Install = func(_ *server.Server, use func()) error {
		use()
		return nil
	}
	return c
}

// startServer starts the server, and the exchange of the lists of brokers.
func (h *conversionHost) startServer(ctx context.Context) error {
	b := h.b
	if err := b.engine.Start(ctx); err != nil {
		return err
	}
	conn := b.engine.API().System
	if _, err := conn.SubscribeSync(upgrade.Subject); err != nil {
		return err
	}
	running, cancel := context.WithCancel(ctx)
	var roster sync.WaitGroup
	roster.Go(func() { b.roster.Run(running, conn) })
	h.stopRoster = func() {
		cancel()
		roster.Wait()
	}
	return nil
}

func (h *conversionHost) Restart(ctx context.Context, withJetStream bool) (*jsapi.Client, error) {
	h.withJetStream = withJetStream
	return h.b.engine.API(), h.b.engine.Restart(ctx)
}

func (h *conversionHost) Stop() error {
	err := h.store.Stop()
	if h.stopRoster != nil {
		h.stopRoster()
	}
	h.b.engine.End()
	h.b.engine.Close()
	return err
}

// errRegionConverts means that a broker without data has found the other brokers of its cluster converting theirs.
var errRegionConverts = errors.New("the other brokers are converting their data")

// awaitJetStream waits until JetStream responds. The other brokers may be converting their data, and then wait for this one. A broker
// that has lost its disk notices that here, and prepares to take part at its next start.
func (b *Broker) awaitJetStream(ctx context.Context) error {
	if b.roster == nil || b.roster.Check() == nil || upgrade.InEngine(b.cfg.Data) {
		return b.engine.Ready(ctx)
	}
	regionConverts := func() bool { return b.hasInterest(upgrade.Subject) }
	waiting, cancel := context.WithCancel(ctx)
	var seen bool
	var tasks sync.WaitGroup
	tasks.Go(func() {
		seen = sys.Poll(waiting, time.Second, regionConverts)
		cancel()
	})
	err := b.engine.Ready(waiting)
	if err == nil {
		// If most brokers have lost their disks, JetStream responds without the others. A converting broker subscribes before it
		// announces itself, so it is noticed by the time that all brokers are known.
		tasks.Go(func() { b.roster.Run(waiting, b.api.System) })
		err = b.Await(waiting, "the list of brokers", b.roster.Check)
	}
	cancel()
	tasks.Wait()
	if seen || regionConverts() {
		return cmp.Or(upgrade.Attend(b.cfg.Data), errRegionConverts)
	}
	return err
}
