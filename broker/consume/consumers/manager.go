package consumers

import (
	"context"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/log/logstore"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
)

// Cluster reports on the other brokers of a region.
type Cluster interface {
	// Cursors returns the number of cursors on a stream that one of them leads.
	Cursors(stream string) int
}

// ManagerConfig describes a Manager.
type ManagerConfig struct {
	// Config needs no Host.
	cursors.Config
	Server  func() *server.Server // returns the running server
	Sender  func() (*embedded.Sender, error)
	Cluster Cluster
	// Store has the parts and their cursors.
	Store *logstore.Store
}

// Manager runs the consumers on the parts at one broker.
type Manager struct {
	cfg     ManagerConfig
	host    *host
	service *cursors.Service
	api     *jsapi.Client // set by Start
}

// NewManager returns a Manager, which must be closed. It reports lasting failures through ctx.
func NewManager(ctx context.Context, cfg ManagerConfig) *Manager {
	h := &host{server: cfg.Server, sender: cfg.Sender, store: cfg.Store}
	cfg.Host = h
	return &Manager{cfg: cfg, host: h, service: cursors.NewService(ctx, cfg.Config)}
}

// Cursors returns the broker's cursors.
func (m *Manager) Cursors() *cursors.Service { return m.service }

// Start begins to serve consumers.
func (m *Manager) Start(api *jsapi.Client) {
	m.api = api
	m.host.api = api
	m.service.Start()
}

// Close stores the cursors, and waits until they have stopped.
func (m *Manager) Close() { m.service.Close() }

// Info returns the info of a consumer. If there is none, the error is JetStream's.
func (m *Manager) Info(ctx context.Context, id geo.CommitLog, name string) (info *server.ConsumerInfo, err error) {
	p := m.partOf(id)
	err = p.onCursor(ctx, name, func() (err error) {
		info, err = p.cursors.Info(ctx, name)
		return err
	})
	return info, err
}

// Infos returns the infos of all consumers on a part, in no order.
func (m *Manager) Infos(ctx context.Context, id geo.CommitLog) (infos []*server.ConsumerInfo, err error) {
	p := m.partOf(id)
	err = p.retry(ctx, func() (err error) {
		infos, err = p.cursors.Infos(ctx)
		return err
	})
	return infos, err
}

// Define creates or updates a client's consumer. Its results are those of cursors.Client.Define.
func (m *Manager) Define(ctx context.Context, id geo.CommitLog, d cursors.Definition) (info *server.ConsumerInfo, latest geo.Offset, err error) {
	p := m.partOf(id)
	err = p.retry(ctx, func() (err error) {
		info, latest, err = p.cursors.Define(ctx, d)
		return err
	})
	return info, latest, err
}

// Remove deletes a consumer. If there is none, the error is JetStream's.
func (m *Manager) Remove(ctx context.Context, id geo.CommitLog, name string) error {
	p := m.partOf(id)
	return p.remove(ctx, name)
}

// Return takes back deliveries that no application has received.
func (m *Manager) Return(ctx context.Context, id geo.CommitLog, name string, acks []group.Ack) error {
	p := m.partOf(id)
	return p.retry(ctx, func() error { return p.cursors.Return(ctx, name, acks) })
}

// Unpin lets another client of a priority group receive a consumer's messages.
func (m *Manager) Unpin(ctx context.Context, id geo.CommitLog, name, group string) error {
	p := m.partOf(id)
	return p.onCursor(ctx, name, func() error { return p.cursors.Unpin(ctx, name, group) })
}

// Count returns the number of cursors on a stream, without a request. That of another broker may be slightly stale.
func (m *Manager) Count(stream string) int {
	if id, err := geo.ParseLogOrView(stream); err == nil {
		if n, leads := m.service.Count(id); leads {
			return n
		}
	}
	return m.cfg.Cluster.Cursors(stream)
}

// CursorInfos is like Infos for any stream, and sends no request if that has no cursors.
func (m *Manager) CursorInfos(ctx context.Context, stream string) ([]*server.ConsumerInfo, error) {
	id, err := geo.ParseLogOrView(stream)
	if err != nil || m.Count(stream) == 0 {
		return nil, nil
	}
	return m.Infos(ctx, id)
}

// Export returns the stored cursors of a stream for a backup.
func (m *Manager) Export(ctx context.Context, stream string) (all []server.SnapshotConsumerState, err error) {
	id, err := geo.ParseLogOrView(stream)
	if err != nil {
		return nil, nil
	}
	p := m.partOf(id)
	err = p.retry(ctx, func() (err error) {
		all, err = p.cursors.Export(ctx)
		return err
	})
	return all, err
}
