package node

import (
	"slices"

	"geomq/broker"
	"geomq/broker/access"
	"geomq/geo"
	"geomq/internal/node/availability/master"
	"geomq/internal/node/messaging/groups"
	"geomq/internal/node/replication"
	"geomq/internal/node/replication/natslink"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/node/service/peers"
	"geomq/mirror"
)

// linkFactory creates the links over which a node pulls logs.
type linkFactory struct {
	shared *service.Shared
	tuning *replication.Tuning
	groups *groups.Coordinator
	master *master.Member // may be nil

	admission mirror.Admission // limits the concurrent connection attempts of all links
}

// newLink creates the link that replicates a log. Its worker adds the other holders when it runs the link.
func (f *linkFactory) newLink(log *logs.Log) *mirror.Link {
	cfg := f.linkConfig(log.ID, []geo.Region{log.ID.Origin})
	cfg.Replicas = f.groups.Replicas(log)
	cfg.Flushed = f.shared.Configured.Flushes(log.ID)
	if !log.ID.Control() {
		cfg.Stretch = f.shared.Store.IdleStretch
	}
	cfg.Confirm = func() mirror.ConfirmRole {
		switch {
		case !log.Current().Confirm.Enabled():
			return mirror.ConfirmLazily
		case f.master != nil && !f.master.Confirms():
			return mirror.ConfirmStandby
		}
		return mirror.ConfirmPromptly
	}
	return mirror.NewLink(cfg)
}

// newSlaveLink creates the link over which a slave replicates one of its region's logs, from the master or else from
// another region.
func (f *linkFactory) newSlaveLink(log *logs.Log) *mirror.Link {
	cfg := f.linkConfig(log.ID, []geo.Region{log.ID.Origin})
	if f.shared.Config.DoubleWrites(log.Current()) {
		cfg.Flushed = f.shared.Configured.Flushes(log.ID)
		cfg.Confirm = func() mirror.ConfirmRole { return mirror.ConfirmPromptly }
	}
	return f.master.Link(log, cfg)
}

// linkConfig returns the link settings that all of the node's links share.
func (f *linkFactory) linkConfig(id geo.CommitLog, holders []geo.Region) mirror.LinkConfig {
	link := f.shared.Settings.Current().Link
	codec, _ := mirror.ParseCodec(string(link.Compression)) // validated
	cfg := mirror.LinkConfig{
		Log: id, Holders: holders, Asker: f.shared.Network, To: f.shared.Config.Region, Dialer: f.tuning.Dialer(id),
		Replicas: f.shared.Store, MaxEntry: f.shared.MaxEntry(), Credit: uint64(f.shared.Memory.LinkCredit(f.shared.Settings.Current())),
		Frame: int(link.Frame), Codec: codec, Heartbeat: link.Heartbeat, Logger: f.shared.Log,
	}
	if !id.Control() { // control logs are small, and the other logs depend on them
		cfg.Admission = &f.admission
	}
	return cfg
}

// newDialer creates the dialer for other regions and for individual nodes.
func (n *Node) newDialer(members *peers.Gossip) *natslink.Dialer {
	addresses := &natslink.Addresses{Config: n.cfg, Settings: n.settings, Gossip: members}
	return &natslink.Dialer{
		Name: n.cfg.Node, User: access.Link, Password: func() string { return broker.LinkPassword(n.secret()) },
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
