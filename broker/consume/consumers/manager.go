package consumers

import (
	"context"
	"sync"

	"geomq/broker/consume/consumers/driver"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers/legacy"
	"geomq/broker/consume/cursors"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
)

// Node is the node that runs a broker.
type Node interface {
	cursors.Reasons
	// Downgrading reports whether the broker is about to be replaced by a release without cursors.
	Downgrading() bool
}

// Cluster reports on the other brokers of a region.
type Cluster interface {
	// CursorSupport returns how many of them have announced that they support cursors, and how many that they do not.
	CursorSupport(others int) (with, without int)
	// Cursors returns the number of cursors on a stream that one of them leads.
	Cursors(stream string) int
}

// ManagerConfig describes a Manager.
type ManagerConfig struct {
	cursors.Config
	Cluster Cluster
	// Node is nil for a broker that runs without a node, as during a restore. Such a broker converts no consumers.
	Node Node
}

// Manager runs the consumers of groups at one broker.
type Manager struct {
	cfg     ManagerConfig
	service *cursors.Service
	api     *jsapi.Client // set by Start
	locks   sync.Map      // has drivers.converting for each part

	stop    context.CancelFunc
	running sync.WaitGroup
}

// NewManager returns a Manager, which must be closed. It reports lasting failures through ctx.
func NewManager(ctx context.Context, cfg ManagerConfig) *Manager {
	cfg.Reasons = cfg.Node
	return &Manager{cfg: cfg, service: cursors.NewService(ctx, cfg.Config), stop: func() {}}
}

// Cursors returns the broker's cursors.
func (m *Manager) Cursors() *cursors.Service { return m.service }

// Start begins to serve and convert consumers.
func (m *Manager) Start(ctx context.Context, api *jsapi.Client) {
	ctx, m.stop = context.WithCancel(context.WithoutCancel(ctx))
	m.api = api
	m.service.Start(api)
	if err := legacy.ServeLeader(ctx, api, m.cfg.Name); err != nil {
		m.cfg.Log.Warn("the consumers that this broker leads lose their delivery counts when their groups are handed over", "error", err)
	}
	if m.Converts() {
		m.running.Go(func() { m.runConversions(ctx) })
	}
}

// Converts reports whether the broker converts stored data. One without a node, as during a restore, leaves it as it is.
func (m *Manager) Converts() bool { return m.cfg.Node != nil }

// Close stores the cursors, and waits until they have stopped.
func (m *Manager) Close() {
	m.stop()
	m.running.Wait()
	m.service.Close()
}

// SupportsCursors reports whether this broker accepts cursors in its region.
func (m *Manager) SupportsCursors() bool { return m.cfg.Node == nil || !m.cfg.Node.Downgrading() }

// CursorCounts returns the number of cursors on each stream that this broker leads.
func (m *Manager) CursorCounts() map[string]int { return m.service.Counts() }

// support is what a broker knows about its region's support for cursors.
type support int

const (
	unknown support = iota // a broker has not reported since this one started
	unanimous
	refused
)

func (m *Manager) support() support {
	others := max(m.cfg.Brokers-1, 0)
	with, without := m.cfg.Cluster.CursorSupport(others)
	switch {
	case without > 0 || !m.SupportsCursors():
		return refused
	case with == others:
		return unanimous
	}
	return unknown
}

// Upgraded implements storage.Versions. The release that added cursors also added the shared seal stream.
func (m *Manager) Upgraded() bool { return m.support() == unanimous }

// Outdated implements storage.Versions.
func (m *Manager) Outdated() bool { return m.support() == refused }

// usesCursors reports whether new consumers are cursors. The state stream records that support was unanimous once.
func (m *Manager) usesCursors() bool {
	s := m.support()
	return s == unanimous || (s == unknown && m.service.HasStateStream())
}

// Info returns the info of a cursor or a JetStream consumer. If there is neither, the error is JetStream's.
func (m *Manager) Info(ctx context.Context, id geo.CommitLog, name string) (info *server.ConsumerInfo, err error) {
	part := m.driversOf(id)
	err = part.do(ctx, func(d driver.Driver) (err error) {
		info, err = d.Info(ctx, name)
		return err
	})
	return info, err
}

// AcknowledgeAtCursor is like Log.Acknowledge, but fails unless the consumer is a cursor.
func (m *Manager) AcknowledgeAtCursor(ctx context.Context, id geo.CommitLog, name string, acks []group.Ack) error {
	part := m.driversOf(id)
	return whileUndecided(ctx, func() error {
		_, err := part.cursors.Acknowledge(ctx, name, acks)
		if part.isAbsent(err) {
			return ErrNoConsumer
		}
		return err
	})
}

// JetStreamInfo is like Info, but ignores cursors.
func (m *Manager) JetStreamInfo(ctx context.Context, id geo.CommitLog, name string) (*server.ConsumerInfo, error) {
	return legacy.New(id, m.api).Info(ctx, name)
}
