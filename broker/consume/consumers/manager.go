package consumers

import (
	"context"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/cursors"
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

// ManagerConfig describes a Manager.
type ManagerConfig struct {
	cursors.Config
	Cluster Cluster
}

// Manager runs the consumers of groups at one broker.
type Manager struct {
	cfg          ManagerConfig
	service      *cursors.Service
	api          *jsapi.Client // set by Start
	importNeeded sys.Signal

	stop context.CancelFunc
}

// NewManager returns a Manager, which must be closed. It reports lasting failures through ctx.
func NewManager(ctx context.Context, cfg ManagerConfig) *Manager {
	return &Manager{cfg: cfg, service: cursors.NewService(ctx, cfg.Config), importNeeded: sys.NewSignal(), stop: func() {}}
}

// Cursors returns the broker's cursors.
func (m *Manager) Cursors() *cursors.Service { return m.service }

// Start begins to serve consumers.
func (m *Manager) Start(ctx context.Context, api *jsapi.Client) {
	ctx, m.stop = context.WithCancel(context.WithoutCancel(ctx))
	m.api = api
	m.service.Start(api)
	if err := serveLeader(ctx, api, m.cfg.Name); err != nil {
		m.cfg.Log.Warn("other brokers cannot import the JetStream consumers that this broker leads; restart it", "error", err)
	}
}

// PrepareCluster blocks until the stream that stores cursors exists and matches the cluster's size, or until ctx is cancelled.
// If the first group created that stream, it would have to wait if the cluster had since restarted without one of its brokers.
func (m *Manager) PrepareCluster(ctx context.Context) {
	sys.Poll(ctx, time.Second, func() bool { return m.cfg.Cluster.AllReported(m.cfg.Brokers) })
	task := sys.Task{Name: "prepare the stream for the cursors of consumer groups"}
	task.Retry(ctx, time.Second, func() error { return m.service.Prepare(ctx) })
}

// Close stores the cursors, and waits until they have stopped.
func (m *Manager) Close() {
	m.stop()
	m.service.Close()
}

// ImportNeeded returns a channel that is signalled when an operation has to wait for an import. It supports one receiver.
func (m *Manager) ImportNeeded() <-chan struct{} { return m.importNeeded }

// requestImport signals ImportNeeded, and returns ErrImporting.
func (m *Manager) requestImport() error {
	m.importNeeded.Notify()
	return cursors.ErrImporting
}

// Info returns the info of a cursor or a JetStream consumer. If there is neither, the error is JetStream's.
func (m *Manager) Info(ctx context.Context, id geo.CommitLog, name string) (info *server.ConsumerInfo, err error) {
	p := m.partOf(id)
	ofCursor := func() (err error) {
		info, err = p.cursors.Info(ctx, name)
		return err
	}
	err = cursorOr(ctx, ofCursor, func() (err error) {
		info, err = p.jetStream.Info(ctx, name)
		return err
	})
	return info, err
}

// AcknowledgeAtCursor is like Log.Acknowledge, but does not look for a JetStream consumer if there is no cursor.
func (m *Manager) AcknowledgeAtCursor(ctx context.Context, id geo.CommitLog, name string, acks []group.Ack) error {
	return whileUndecided(ctx, func() error {
		_, err := m.service.Client(id).Acknowledge(ctx, name, acks)
		return err
	})
}
