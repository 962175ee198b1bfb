package node

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/wan"
	"geomq/internal/node/availability/failover"
	"geomq/internal/node/availability/master"
	"geomq/internal/node/messaging/delayed"
	"geomq/internal/node/messaging/kv"
	"geomq/internal/node/messaging/rocketmq"
	"geomq/internal/node/replication"
	"geomq/internal/node/replication/natslink"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
	"geomq/internal/sys"
	"geomq/mirror"
)

// responder answers the requests that arrive through the broker: those of other regions and nodes, and the confirm and fetch
// requests of clients.
type responder struct {
	shared      *service.Shared
	metadata    *metadata
	components  *components
	workers     *workerSet
	credentials *peers.Credentials
	sockets     *wan.Sockets
	witness     *master.Witness
	rocketMQ    *rocketmq.Server // may be nil
}

// handleNodeMessage handles a message addressed to this node: group positions from its master, or an election message.
func (s *responder) handleNodeMessage(text []byte) []byte {
	if update := s.handleGroupUpdate(text); update != nil {
		reply, _ := json.Marshal(groupMessage(s.components.failover, update)) // cannot fail: the payload is valid JSON
		return reply
	}
	return s.components.master.Vote(text)
}

// handleGroupUpdate applies the group update in a message and returns the reply, or nil if the message has no update.
func (s *responder) handleGroupUpdate(text []byte) json.RawMessage {
	var m failover.Message
	if json.Unmarshal(text, &m) != nil || len(m.Groups) == 0 {
		return nil
	}
	s.components.failover.Adopt(m)
	return s.metadata.positions.Handle(m.Groups)
}

// listener serves the sinks of other regions and of slaves.
func (s *responder) listener() *natslink.Listener { return s.listenerAs(s.shared.Config.Region) }

// ownListener serves requests addressed to this node rather than to its region.
func (s *responder) ownListener() *natslink.Listener {
	l := s.listenerAs(geo.Region(s.shared.Config.Node))
	l.Node = s.shared.Config.Node
	l.Put = nil
	l.Sockets = s.sockets
	l.OnNotify = s.witness.Answer
	if s.components.master != nil {
		l.OnNotify = s.handleNodeMessage
	}
	return l
}

func (s *responder) listenerAs(name geo.Region) *natslink.Listener {
	sources := s.sources()
	sources.Region = name
	return &natslink.Listener{
		URL: s.shared.Broker.Engine().LocalURL(), TLS: s.shared.Broker.Engine().LocalTLS(), User: access.Link,
		Password: s.shared.Broker.OwnLinkPassword(), Name: s.shared.Config.Node, Log: s.shared.Log,
		Serve: sources.Serve, Answer: sources.Answer, Put: s.relay,
		OnNotify: func(text []byte) []byte { return s.components.failover.Handle(text, s.metadata.positions.Handle) },
	}
}

// relay handles a request that another region has sent with Dialer.Put. The reply is empty if no feature of this node serves the subject.
func (s *responder) relay(ctx context.Context, m *nats.Msg) []byte {
	switch {
	case strings.HasPrefix(m.Subject, delayed.PeerSubject):
		return s.components.delayed.Relay(ctx, m)
	case m.Subject == rocketmq.ForwardSubject && s.rocketMQ != nil:
		return s.rocketMQ.ServeForwarded(ctx, m.Data)
	case kv.IsForwarded(m.Subject):
		return s.components.buckets.Store(ctx, m)
	}
	return nil
}

func (s *responder) sources() *mirror.Sources {
	return &mirror.Sources{
		Region: s.shared.Config.Region, Holder: s.shared.Store, MaxEntry: s.shared.MaxEntry(), Ready: s.serves,
		Denies: s.components.failover.Denies, Strange: s.checkPeerRegion, Heard: s.lastHeartbeat,
		Ended: s.components.replicas.Ended, Flushed: s.shared.Configured.Flushes, Log: s.shared.Log,
		Purged: s.components.logAdmin.Purged, Progress: s.components.confirmations.Progress,
		Watches: func(id geo.CommitLog) bool {
			log := s.workers.Find(id)
			return log != nil && log.Current().Confirm.Enabled()
		},
		Reconfigured: func() <-chan struct{} {
			_, changed := s.shared.Settings.Now()
			return changed
		},
	}
}

// checkPeerRegion returns a reason to reject a session if the sink's certificate is for another region.
func (s *responder) checkPeerRegion(conn mirror.Conn, to geo.Region) string {
	link, ok := conn.(interface{ Peer() string })
	if !ok || s.credentials.Identity == nil {
		return ""
	}
	address, cert := s.shared.Broker.Engine().PeerCertificate(link.Peer())
	if cert == nil {
		return ""
	}
	region := s.regionOfSink(to)
	if region == "" {
		return ""
	}
	err := certs.CheckRegion(cert, region)
	if err == nil {
		return ""
	}
	s.credentials.Refused(address, err)
	return err.Error()
}

// regionOfSink returns the region of the sink with that name, or "" for an unknown witness. A slave uses its node name, also
// when it pulls its region's logs from another region.
func (s *responder) regionOfSink(name geo.Region) geo.Region {
	addresses := &natslink.Addresses{Config: s.shared.Config, Gossip: s.shared.Gossip}
	if addresses.IsNode(name) || slices.Contains(s.shared.Settings.Current().Sites(), name) {
		return addresses.RegionOf(name)
	}
	for _, peer := range s.shared.Gossip.Nodes() {
		if peer.Name == string(name) {
			return peer.Region
		}
	}
	return name
}

// serves reports whether other regions may replicate a log. A log of this region is served only once it is open.
func (s *responder) serves(id geo.CommitLog) bool {
	w := s.workers.of(id)
	switch {
	case w == nil:
		return true
	case w.IsOrigin():
		return w.Opened()
	}
	return !w.copy.Paused()
}

// serveConfirms serves client requests for the regions that hold a message, until ctx is cancelled.
func (s *responder) serveConfirms(ctx context.Context) error {
	return replication.ServeConfirms(ctx, replication.ConfirmConfig{
		Region: s.shared.Config.Region, Conn: s.shared.Broker.Conn(), Subject: access.ConfirmSubject, Querier: s,
		Regions: func(id geo.CommitLog) ([]geo.Region, bool) {
			if w := s.workers.of(id); w != nil {
				return w.Regions(), true
			}
			return nil, false
		},
		Lookup: func(ctx context.Context, id geo.CommitLog) (replication.EntryReader, error) {
			return s.shared.Broker.Lookup(ctx, id)
		},
		Team: s.shared.Broker.Teams().Of,
		Topics: func(name geo.LogName) []geo.Topic {
			log, _ := s.shared.Configured.Named(name)
			return log.Topics
		},
	})
}

// serveFetches serves the filtered fetches of group members until ctx is cancelled.
func (s *responder) serveFetches(ctx context.Context) error {
	// Until this broker can deliver messages, the requests go to the others.
	if !sys.Poll(ctx, 100*time.Millisecond, s.shared.Broker.Virtual().Ready) {
		return nil
	}
	const maxQueued = 4096
	return logs.ReceiveRequests(ctx, s.shared.Broker.Conn(), access.FetchSubject, maxQueued, s.shared.Broker.Fetch)
}

// Ask implements mirror.Querier. Requests for the local region are handled in process.
func (s *responder) Ask(ctx context.Context, to geo.Region, request []byte) ([]byte, error) {
	if to == s.shared.Config.Region {
		return s.sources().Answer(ctx, request), nil
	}
	return s.shared.Network.Ask(ctx, to, request)
}
