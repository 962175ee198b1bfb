package broker

import (
	"context"
	"sync"

	"geomq/broker/internal/gate"
	"geomq/broker/internal/jsapi"
	"geomq/broker/internal/virtual"
	"geomq/broker/wire"
)

// Types that a node needs to provide virtual streams; see Config.Catalog.
type (
	Catalog       = virtual.Catalog
	VirtualStream = virtual.Stream
	GroupProgress = virtual.Progress
)

// serveVirtual starts to serve the virtual streams.
func serveVirtual(b *Broker) *virtual.Server {
	s := virtual.New(virtual.Config{
		Name: b.cfg.Name, MaxPayload: b.cfg.MaxPayload, API: b.api, Broker: virtualBroker{b}, Catalog: b.cfg.Catalog, Log: b.cfg.Log,
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	b.stopVirtual = func() {
		cancel()
		running.Wait()
	}
	return s
}

// virtualBroker implements virtual.Broker.
type virtualBroker struct{ b *Broker }

func (v virtualBroker) Dial(ctx context.Context, name string) (*wire.Conn, error) {
	return v.b.engine.Dial(ctx, name)
}

func (v virtualBroker) Sender() (virtual.Sender, error) {
	c, err := v.b.Sender(nil)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (v virtualBroker) Intercept(name string) (pullPrefixes []string, err error) {
	if pullPrefixes = []string{jsapi.Prefix + jsapi.NextEndpoint, gate.HeldPullSubject}; v.b.cfg.clustered() {
		pullPrefixes = []string{v.b.gate.PullPrefix()}
	}
	return pullPrefixes, v.b.gate.Intercept(name)
}

func (v virtualBroker) Holds(stream, consumer string) bool {
	return v.b.members.Holds(gate.Consumer{Stream: stream, Name: consumer})
}

func (v virtualBroker) Withheld(stream string) string          { return v.b.gate.Withheld(stream) }
func (v virtualBroker) Teams() []virtual.Caller                { return v.b.teams.Callers() }
func (v virtualBroker) Expose(names map[string][]string) error { return v.b.teams.Expose(names) }

// Refusal returns the error by which a Catalog refuses a client's request permanently.
func Refusal(reason error) error { return virtual.Refusal(reason) }

// emptyCatalog has no streams and no leader, so its other methods are never called.
type emptyCatalog struct{ Catalog }

func (emptyCatalog) Streams() []VirtualStream { return nil }
func (emptyCatalog) Leader() string           { return "" }
