package broker

import (
	"context"
	"net"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/access"
	"geomq/broker/log/logstore"
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
	"geomq/broker/store/publish"
	"geomq/geo"
)

func storeConfig(b *Broker) logstore.Config {
	cfg := logstore.Config{
		Name: b.cfg.Name, Cluster: b.cfg.Cluster, Data: b.cfg.Data, System: b.systemWire,
		App:       b.publishAccess(),
		Publish:   publish.Config{Domain: b.cfg.Cluster, OwnInbox: jsapi.InboxPrefix},
		Producers: producers{b}, TailLost: b.cfg.TailLost, Memory: b.cfg.Memory, Lazy: b.cfg.Lazy, Compressed: b.cfg.Compressed, Log: b.cfg.Log,
		MaxAge: b.cfg.MaxAge, PermitTrim: b.cfg.PermitTrim,
	}
	if b.roster != nil {
		cfg.Roster = b.roster
		cfg.Copied = b.cfg.Copied
		cfg.Stalled = b.cfg.Stalled
		cfg.HasInterest = b.hasInterest
		cfg.Elected = b.elected
	}
	return cfg
}

func (b *Broker) publishAccess() publish.Broker {
	return publish.Broker{Wire: b.publishWire, Token: b.token, SendQueue: b.sendQueue, Backlog: &b.publishBacklog, Local: b.localParts}
}

// systemWire connects within the process, which is cheaper than a socket for Raft's few, large messages.
func (b *Broker) systemWire() wire.Config {
	return wire.Config{Dial: b.dialInProcess, User: access.System, Password: access.Password(b.localSecret, access.System), Log: b.cfg.Log}
}

// publishWire uses a socket only without TLS. The server then writes many messages at once, but otherwise about one at a time,
// and a context switch costs less than a TLS record and its system call.
func (b *Broker) publishWire() wire.Config {
	cfg := b.engine.Wire()
	if cfg.TLS != nil {
		cfg.TLS = nil
		cfg.URL = ""
		cfg.Dial = b.dialInProcess
	}
	return cfg
}

func (b *Broker) dialInProcess(context.Context) (net.Conn, error) {
	if s := b.server(); s != nil && s.Running() {
		return s.InProcessConn()
	}
	return nil, server.ErrServerNotRunning
}

func (b *Broker) sendQueue() (publish.SendQueue, error) {
	if b.server() == nil {
		return nil, server.ErrServerNotRunning
	}
	sender, err := b.Sender()
	if err != nil {
		return nil, err
	}
	return sender, nil
}

// producers implements logstore.Producers.
type producers struct{ b *Broker }

func (p producers) Policy(id geo.CommitLog, replicated bool) (policy publish.Part) {
	cfg := &p.b.cfg
	if cfg.Reserved != nil && !cfg.clustered() {
		policy.Reservation = reservation{id, cfg.Reserved}
	} else if cfg.Ceiling != nil && !replicated {
		policy.Reservation = ceiling(cfg.Ceiling(id))
	}
	if !id.Control() {
		policy.Deposed = p.b.deposed.Load
	}
	if id.Log.Internal() {
		return policy
	}
	policy.Checker = p
	if cfg.PublishLatency != nil {
		policy.Latency = cfg.PublishLatency(id)
	}
	if cfg.Confirmer != nil {
		policy.Confirmer = cfg.Confirmer(id)
	}
	return policy
}

// CheckPublish implements publish.Checker.
func (p producers) CheckPublish(id geo.CommitLog, subject string, header func(string) string) publish.Verdict {
	if !p.b.hasVirtual.Load() { // a starting broker of a cluster can already lead a log
		return publish.Verdict{}
	}
	return p.b.virtual.CheckPublish(id, subject, header)
}

func (p producers) Block(topics geo.Topics) (unblock func(), err error) {
	return p.b.gate.Suspend(topics)
}

// reservation implements publish.Reservation with Config.Reserved.
type reservation struct {
	id       geo.CommitLog
	reserved func(id geo.CommitLog, next geo.Offset) bool
}

func (r reservation) Covers(last geo.Offset) bool { return r.reserved(r.id, last) }

// ceiling implements publish.Reservation with a result of Config.Ceiling.
type ceiling func() geo.Offset

func (c ceiling) Covers(last geo.Offset) bool { return last <= c() }

// Store returns the storage of the logs.
func (b *Broker) Store() *logstore.Store { return b.store }
