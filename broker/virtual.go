package broker

import (
	"context"
	"errors"
	"log/slog"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/consume/consumers"
	"geomq/broker/consume/cursors"
	"geomq/broker/consume/virtual"
	"geomq/broker/log/gate"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/group"
)

func newVirtual(b *Broker) *virtual.Server {
	return virtual.New(virtual.Config{
		Name: b.cfg.Name, MaxPayload: b.cfg.MaxPayload, API: b.api, Broker: virtualBroker{b}, Catalog: b.cfg.Catalog, Log: b.cfg.Log,
		Consumers: b.consumers, Memory: b.memory,
		Parts: b.reader, DirectGets: b.directGets,
	})
}

func newConsumers(ctx context.Context, b *Broker) *consumers.Manager {
	cfg := consumers.ManagerConfig{
		Name: b.cfg.Name, Region: b.cfg.Cluster, Brokers: b.cfg.Brokers,
		Stores: b.store, Reasons: holeReasons{b}, Clients: cursorClients{b}, Memory: b.memory, Log: b.cfg.Log,
		Server: b.server, Sender: b.Sender, Cluster: b.reports, Store: b.store,
	}
	cfg.Groups, _ = b.cfg.Catalog.(cursors.Groups)
	manager := consumers.NewManager(ctx, cfg)
	b.reports.AnnounceCursors(manager.Cursors().Counts)
	return manager
}

// cursorClients implements cursors.Clients.
type cursorClients struct{ b *Broker }

func (c cursorClients) CheckInbox(subject string) error { return c.b.virtual.CheckInbox(subject) }

func (c cursorClients) Held(id geo.CommitLog, name string) bool {
	return c.b.gate.Admissions().Holds(gate.Consumer{Stream: id.Stream(), Name: name})
}

func (c cursorClients) Expected(id geo.CommitLog, name string) bool {
	return c.Held(id, name) && (c.b.cfg.IsGroup == nil || c.b.cfg.IsGroup(id.Stream(), name))
}

func (c cursorClients) Revoked(id geo.CommitLog, name string) bool {
	return c.b.teams.Revoked(id, name)
}

func (c cursorClients) PullLog(id geo.CommitLog, name, namespace, inbox string, body []byte) bool {
	return c.b.virtual.PullLog(id, name, namespace, inbox, body)
}

// shortcutAcks speeds up the acknowledgements of clients at a server that is about to start.
func shortcutAcks(s *server.Server, log *slog.Logger) {
	if err := embedded.ShortcutAcks(s, access.AckSubject); err != nil {
		log.Warn("acknowledgements take the server's slower path", "error", err)
	}
}

// virtualBroker implements virtual.Broker.
type virtualBroker struct{ b *Broker }

func (v virtualBroker) Dial(ctx context.Context, name string) (*wire.Conn, error) {
	return v.b.engine.Dial(ctx, name)
}

func (v virtualBroker) Sender() (virtual.Sender, error) {
	c, err := v.b.Sender()
	if err != nil {
		return nil, err
	}
	return c, nil
}

// holdPulls makes a server that is about to start hold the pull and API requests that geomq serves.
func (v virtualBroker) holdPulls(s *server.Server) error {
	var subjects []string
	if !v.b.cfg.clustered() {
		subjects = v.b.directGetSubjects()
	}
	for _, stream := range v.b.cfg.Catalog.Streams() {
		subjects = append(subjects, jsapi.Prefix+jsapi.NextEndpoint+stream.Name+".*")
	}
	app, err := s.LookupAccount(datadir.AppAccount)
	if err != nil {
		return err
	}
	system, err := s.LookupAccount(access.SystemAccount)
	if err != nil {
		return err
	}
	return errors.Join(v.b.earlyPulls.Hold(app, subjects), v.b.earlyAPI.Hold(system, []string{v.b.gate.ProtectedAPI() + ">"}))
}

func (v virtualBroker) ReleasePulls() error {
	api := v.b.api
	repeat := func(m *nats.Msg) { _ = api.Conn.PublishMsg(m) } // on failure the client repeats the request
	return errors.Join(release(&v.b.earlyAPI, api.System, v.b.serveAPI), release(&v.b.earlyPulls, api.Conn, repeat))
}

func release(held *gate.EarlyRequests, conn *nats.Conn, serve nats.MsgHandler) error {
	if !conn.IsConnected() { // after a restart, it has yet to subscribe again
		return nats.ErrConnectionReconnecting
	}
	if err := conn.Flush(); err != nil {
		return err
	}
	held.Release(serve)
	return nil
}

func (v virtualBroker) Holds(part geo.CommitLog, consumer string) bool {
	return cursorClients(v).Held(part, consumer)
}

func (v virtualBroker) ReadsHeld(stream string) bool           { return v.b.gate.ReadsHeld(stream) }
func (v virtualBroker) Withheld(stream string) string          { return v.b.gate.Withheld(stream) }
func (v virtualBroker) Reads(inbox, stream string) bool        { return v.b.teams.Reads(inbox, stream) }
func (v virtualBroker) Teams() []virtual.Caller                { return v.b.teams.Callers() }
func (v virtualBroker) Expose(names map[string][]string) error { return v.b.teams.Expose(names) }

// emptyCatalog has no streams, no groups and no leader, so its other methods are never called.
type emptyCatalog struct{ virtual.Catalog }

func (emptyCatalog) Streams() []virtual.Stream      { return nil }
func (emptyCatalog) Groups() []*group.Definition    { return nil }
func (emptyCatalog) Leader() string                 { return "" }
func (emptyCatalog) Group(string) *group.Definition { return nil }
