package consumers

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
)

// Cluster reports on the other brokers of a region.
type Cluster interface {
	// AllReported reports whether each broker of a cluster of that size has been seen since this one started.
	AllReported(brokers int) bool
	// Cursors returns the number of cursors on a stream that one of them leads.
	Cursors(stream string) int
}

// Imports knows the JetStream consumers that have yet to become cursors.
type Imports interface {
	// Pending returns their names on a part.
	Pending(ctx context.Context, id geo.CommitLog) ([]string, error)
	// PendingHere reports whether this broker's copy of a part has one of that name. It sends no request.
	PendingHere(id geo.CommitLog, name string) bool
	// GroupsPending reports whether this broker's copy of a part has one that belongs to a group.
	GroupsPending(id geo.CommitLog) bool
}

// ManagerConfig describes a Manager.
type ManagerConfig struct {
	// Config needs no Host.
	cursors.Config
	Server func() *server.Server // returns the running server
	// Token is the secret part of the subjects of the stream that stores cursors.
	Token   string
	Cluster Cluster
	// Store, if not nil, has the parts and their cursors.
	Store *logstore.Store
}

// Manager runs the consumers on the parts at one broker.
type Manager struct {
	cfg     ManagerConfig
	host    *host
	service *cursors.Service
	// These are set by Start.
	api     *jsapi.Client
	imports Imports
}

// NewManager returns a Manager, which must be closed. It reports lasting failures through ctx.
func NewManager(ctx context.Context, cfg ManagerConfig) *Manager {
	h := &host{server: cfg.Server, clustered: cfg.Brokers > 1}
	cfg.Host = h
	if cfg.Store != nil {
		cfg.Host = storeHost{h, cfg.Store}
	}
	return &Manager{cfg: cfg, host: h, service: cursors.NewService(ctx, cfg.Config)}
}

// Cursors returns the broker's cursors.
func (m *Manager) Cursors() *cursors.Service { return m.service }

// Start begins to serve consumers.
func (m *Manager) Start(api *jsapi.Client, imports Imports) {
	m.api = api
	m.imports = imports
	m.host.api = api
	m.host.state.init(api, m.cfg.Token, m.cfg.Brokers)
	m.service.Start()
}

// Close stores the cursors, and waits until they have stopped.
func (m *Manager) Close() { m.service.Close() }

// PrepareCluster blocks until the stream that stores cursors exists and matches the cluster's size, or until ctx is cancelled.
// If the first group created that stream, it would have to wait if the cluster had since restarted without one of its brokers.
func (m *Manager) PrepareCluster(ctx context.Context) {
	sys.Poll(ctx, time.Second, func() bool { return m.cfg.Cluster.AllReported(m.cfg.Brokers) })
	task := sys.Task{Name: "prepare the stream for the cursors of consumers"}
	task.Retry(ctx, time.Second, func() error { return m.host.state.prepare(ctx) })
}

// EnsureStateStream creates the stream that stores cursors if there is none. In a cluster, that fails until enough brokers for all
// copies have started.
func (m *Manager) EnsureStateStream(ctx context.Context) error {
	if m.cfg.Store != nil || m.host.state.exists() {
		return nil
	}
	err := m.host.state.prepare(ctx)
	if err != nil && m.host.clustered {
		return fmt.Errorf("%w; consumers wait for that stream, so start all brokers of %s", err, m.api.Cluster)
	}
	return err
}

// forgetTimeout limits Forget.
const forgetTimeout = time.Second

// Forget removes the stored cursors of a log that was removed.
func (m *Manager) Forget(ctx context.Context, id geo.CommitLog) {
	if m.cfg.Store != nil || !m.host.state.exists() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, forgetTimeout)
	defer cancel()
	_ = m.host.state.of(id).Trim(ctx, 0) // otherwise the next stream of that name ignores and replaces them
}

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
	stored := cursors.MustStore(&d.Config)
	err = p.retry(ctx, func() (err error) {
		if stored {
			if err := p.prepare(ctx, d.Config.Name); err != nil {
				return err
			}
		}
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

// Export returns the stored cursors of a stream for a backup. In a cluster it omits those of groups, because a restore would need a
// Raft group for each. They continue at the positions in the backup.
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
	if m.host.clustered && m.cfg.Store == nil {
		all = slices.DeleteFunc(all, func(c server.SnapshotConsumerState) bool { return cursors.OfGroup(c.ConsumerConfig) })
	}
	return all, err
}
