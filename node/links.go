package node

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/internal/base/sys"
	"geomq/internal/feature/delayed"
	"geomq/internal/feature/failover"
	"geomq/internal/feature/natslink"
	"geomq/internal/feature/replication"
	"geomq/internal/feature/rocketmq"
	"geomq/internal/service/logs"
	"geomq/mirror"
)

// newSlaveLink creates the link over which a slave replicates one of its region's logs, from the master or else from
// another region.
func (n *Node) newSlaveLink(w *worker) *mirror.Link {
	return n.master.Link(w.Log, n.linkConfig(w.ID, []geo.Region{w.ID.Origin}))
}

// handleNodeMessage handles a message addressed to this node: group positions from its master, or an election message.
func (n *Node) handleNodeMessage(text []byte) []byte {
	if update := n.handleGroupUpdate(text); update != nil {
		reply, _ := json.Marshal(n.groupMessage(update)) // cannot fail: the payload is valid JSON
		return reply
	}
	return n.master.Vote(text)
}

func (n *Node) groupMessage(update []byte) failover.Message {
	m := n.failover.NewMessage()
	m.Groups = update
	return m
}

// handleGroupUpdate applies the group update in a message and returns the reply, or nil if the message has no update.
func (n *Node) handleGroupUpdate(text []byte) json.RawMessage {
	var m failover.Message
	if json.Unmarshal(text, &m) != nil || len(m.Groups) == 0 {
		return nil
	}
	n.failover.Adopt(m)
	return n.positions.Handle(m.Groups)
}

// newLink creates the link that replicates w's log. The worker adds the other holders when it runs the link.
func (n *Node) newLink(w *worker) *mirror.Link {
	cfg := n.linkConfig(w.ID, []geo.Region{w.ID.Origin})
	cfg.Replicas = n.groups.Replicas(w.Log)
	cfg.Flushed = n.logs.Flushes(w.ID)
	cfg.Confirm = func() mirror.ConfirmRole {
		switch {
		case !w.Current().Confirm.Enabled():
			return mirror.ConfirmLazily
		case n.master != nil && !n.master.Confirms():
			return mirror.ConfirmStandby
		}
		return mirror.ConfirmPromptly
	}
	return mirror.NewLink(cfg)
}

// linkConfig returns the link settings that all of the node's links share.
func (n *Node) linkConfig(id geo.CommitLog, holders []geo.Region) mirror.LinkConfig {
	link := n.config().Link
	codec, _ := mirror.ParseCodec(string(link.Compression)) // validated
	cfg := mirror.LinkConfig{
		Log: id, Holders: holders, Asker: n.dialer, To: n.cfg.Region, Dialer: n.replicas.Tuning.Dialer(id), Replicas: n.shared.Store,
		MaxEntry: n.shared.MaxEntry(), Credit: uint64(n.shared.Memory.LinkCredit(n.config())), Frame: int(link.Frame), Codec: codec,
		Heartbeat: link.Heartbeat, Logger: n.log,
	}
	if !id.Control() { // control logs are small, and the other logs depend on them
		cfg.Admission = &n.admission
	}
	return cfg
}

// listener serves the sinks of other regions and of slaves.
func (n *Node) listener() *natslink.Listener { return n.listenerAs(n.cfg.Region) }

// ownListener serves requests addressed to this node rather than to its region.
func (n *Node) ownListener() *natslink.Listener {
	l := n.listenerAs(geo.Region(n.cfg.Node))
	l.Node = n.cfg.Node
	l.Put = nil
	l.Sockets = &n.linkSockets
	l.OnNotify = n.witness.Answer
	if n.master != nil {
		l.OnNotify = n.handleNodeMessage
	}
	return l
}

func (n *Node) listenerAs(name geo.Region) *natslink.Listener {
	sources := n.sources()
	sources.Region = name
	return &natslink.Listener{
		URL: n.shared.Broker.LocalURL(), TLS: n.shared.Broker.LocalTLS(), User: broker.LinkUser, Password: n.shared.Broker.OwnLinkPassword(),
		Name: n.cfg.Node, Serve: sources.Serve, Log: n.log,
		Answer: sources.Answer, Put: n.relay, OnNotify: func(text []byte) []byte { return n.failover.Handle(text, n.positions.Handle) },
	}
}

// relay handles a request that another region has sent with Dialer.Put.
func (n *Node) relay(ctx context.Context, m *nats.Msg) []byte {
	if strings.HasPrefix(m.Subject, delayed.PeerSubject) {
		return n.delayed.Relay(ctx, m)
	}
	if m.Subject == rocketmq.ForwardSubject && n.rocketMQ != nil {
		return n.rocketMQ.ServeForwarded(ctx, m.Data)
	}
	return n.buckets.Store(ctx, m)
}

func (n *Node) sources() *mirror.Sources {
	return &mirror.Sources{
		Region: n.cfg.Region, Holder: n.shared.Store, MaxEntry: n.shared.MaxEntry(), Ready: n.serves, Denies: n.failover.Denies, Strange: n.checkPeerRegion, Heard: n.lastHeartbeat, Ended: n.replicas.Ended, Flushed: n.logs.Flushes, Log: n.log,
		Purged: n.logAdmin.Purged, Progress: n.confirmations.Progress,
		Reconfigured: func() <-chan struct{} {
			_, changed := n.settings.Now()
			return changed
		},
	}
}

// checkPeerRegion returns a reason to reject a session if the sink's certificate is for another region.
func (n *Node) checkPeerRegion(conn mirror.Conn, to geo.Region) string {
	link, ok := conn.(interface{ Peer() string })
	if !ok || n.credentials.Identity == nil {
		return ""
	}
	address, cert := n.shared.Broker.Shown(link.Peer())
	if cert == nil {
		return ""
	}
	region := n.regionOfSink(to)
	if region == "" {
		return ""
	}
	err := certs.CheckRegion(cert, region)
	if err == nil {
		return ""
	}
	n.credentials.Refused(address, err)
	return err.Error()
}

// regionOfSink returns the region of the sink with that name, or "" for an unknown witness. A slave uses its node name, also
// when it pulls its region's logs from another region.
func (n *Node) regionOfSink(name geo.Region) geo.Region {
	addresses := &natslink.Addresses{Config: n.cfg, Gossip: &n.members}
	if addresses.IsNode(name) || slices.Contains(n.settings.Current().Sites(), name) {
		return addresses.RegionOf(name)
	}
	for _, peer := range n.members.Nodes() {
		if peer.Name == string(name) {
			return peer.Region
		}
	}
	return name
}

// serves reports whether other regions may replicate a log. A log of this region is served only once it is open.
func (n *Node) serves(id geo.CommitLog) bool {
	w := n.workers.of(id)
	switch {
	case w == nil:
		return true
	case w.IsOrigin():
		return w.Opened()
	}
	return !w.copy.Paused()
}

// lastHeartbeat returns the last heartbeat received from the origin of another region's log.
func (n *Node) lastHeartbeat(id geo.CommitLog) *geo.LastHeartbeat {
	if w := n.workers.of(id); w != nil && !w.IsOwn() {
		s := w.Link.Status()
		return s.LastHeartbeat()
	}
	return nil
}

// newDialer creates the dialer for other regions and for individual nodes.
func (n *Node) newDialer() *natslink.Dialer {
	addresses := &natslink.Addresses{Config: n.cfg, Settings: n.settings, Gossip: &n.members}
	return &natslink.Dialer{
		Name: n.cfg.Node, User: broker.LinkUser, Password: func() string { return broker.LinkPassword(n.secret()) },
		TLS: n.credentials.ClientTLS(), Plaintext: n.credentials.OnConnect(), Addresses: addresses.Of, Nodes: addresses.IsNode,
		Region: addresses.RegionOf, Refused: n.credentials.Refused, WantsBBR: n.wantsBBR,
	}
}

func (n *Node) wantsBBR() bool { return !n.config().Link.HostCongestion }

// otherSites returns the other regions and the witnesses, and a channel that is closed when they may have changed.
func (n *Node) otherSites() ([]geo.Region, <-chan struct{}) {
	now, changed := n.settings.Now()
	isOwn := func(site geo.Region) bool { return site == n.cfg.Region }
	return slices.DeleteFunc(slices.Clone(now.Sites()), isOwn), changed
}

// serveConfirms serves client requests for the regions that hold a message, until ctx is cancelled.
func (n *Node) serveConfirms(ctx context.Context) error {
	return replication.ServeConfirms(ctx, replication.ConfirmConfig{
		Region: n.cfg.Region, Conn: n.shared.Broker.Conn(), Subject: broker.ConfirmSubject, Querier: n,
		Regions: func(id geo.CommitLog) ([]geo.Region, bool) {
			if w := n.workers.of(id); w != nil {
				return w.Regions(), true
			}
			return nil, false
		},
		Lookup: func(ctx context.Context, id geo.CommitLog) (replication.EntryReader, error) {
			return n.shared.Broker.Lookup(ctx, id)
		},
		Team: n.shared.Broker.TeamOf,
		Topics: func(name geo.LogName) []geo.Topic {
			log, _ := n.logs.Named(name)
			return log.Topics
		},
	})
}

// serveFetches serves the filtered fetches of group members until ctx is cancelled.
func (n *Node) serveFetches(ctx context.Context) error {
	// Until this broker can deliver messages, the requests go to the others.
	if !sys.Poll(ctx, 100*time.Millisecond, n.shared.Broker.CanDeliver) {
		return nil
	}
	const maxQueued = 4096
	return logs.ReceiveRequests(ctx, n.shared.Broker.Conn(), broker.FetchSubject, maxQueued, n.shared.Broker.Fetch)
}

// Ask implements mirror.Querier. Requests for the local region are handled in process.
func (n *Node) Ask(ctx context.Context, to geo.Region, request []byte) ([]byte, error) {
	if to == n.cfg.Region {
		return n.sources().Answer(ctx, request), nil
	}
	return n.dialer.Ask(ctx, to, request)
}
