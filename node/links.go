package node

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/entry"
	"geomq/geo/states"
	"geomq/mirror"
	"geomq/node/confirms"
	"geomq/node/fetches"
	"geomq/node/later"
	"geomq/node/natslink"
	"geomq/node/regions"
	"geomq/node/requests"
)

// newSlaveLink is the link by which a slave copies one of its own region's logs: from
// whoever is master, else from another region that has it.
func (n *Node) newSlaveLink(d *duty) *mirror.Link {
	holders := []geo.Region{d.ID.Origin}
	return n.master.Link(d.Log, n.linkConfig(d.ID, append(holders, d.OtherRegions()...)))
}

// hearAsVoter answers what is said to this node by itself: by its region's master, how far
// consumer groups are, else by a party of the election.
func (n *Node) hearAsVoter(text []byte) []byte {
	if news := n.hearOfGroups(text); news != nil {
		answer, _ := json.Marshal(n.groupMessage(news)) // as it was written: can't fail
		return answer
	}
	return n.master.Vote(text)
}

// tellOfGroups brings news to all nodes of a region and returns what one of them says.
func (n *Node) tellOfGroups(ctx context.Context, region geo.Region, news []byte) ([]byte, error) {
	text, err := json.Marshal(n.groupMessage(news))
	if err != nil {
		return nil, err
	}
	answer, err := n.dialer.Tell(ctx, region, text)
	var m regions.Message
	if err == nil {
		err = json.Unmarshal(answer, &m)
	}
	n.regions.Adopt(m)
	return m.Groups, err
}

func (n *Node) groupMessage(news []byte) regions.Message {
	m := n.regions.NewMessage()
	m.Groups = news
	return m
}

// hearOfGroups takes the news in a message and answers them; most have none.
func (n *Node) hearOfGroups(text []byte) json.RawMessage {
	var m regions.Message
	if json.Unmarshal(text, &m) != nil || len(m.Groups) == 0 {
		return nil
	}
	n.regions.Adopt(m)
	return n.positions.Hear(m.Groups)
}

// newLink is the link into the replica of d's log: from its origin, or from any other
// region that holds it.
func (n *Node) newLink(d *duty) *mirror.Link {
	holders := []geo.Region{d.ID.Origin}
	for _, region := range d.Config.Regions {
		if region != d.ID.Origin && region != n.cfg.Region {
			holders = append(holders, region)
		}
	}
	cfg := n.linkConfig(d.ID, holders)
	cfg.Replicas = n.groups.Replicas(d.Log)
	return mirror.NewLink(cfg)
}

// linkConfig has everything that is the same for all links of the node.
func (n *Node) linkConfig(id geo.CommitLog, holders []geo.Region) mirror.LinkConfig {
	link := n.now().Link
	codec, _ := mirror.ParseCodec(string(link.Compression)) // validated
	cfg := mirror.LinkConfig{
		Log: id, Holders: holders, Asker: n.dialer, To: n.cfg.Region, Dialer: n.dialer, Replicas: n.store,
		MaxEntry: n.maxEntry(), Credit: uint64(link.Credit), Frame: int(link.Frame), Codec: codec,
		Heartbeat: link.Heartbeat, Logger: n.log,
	}
	if !id.Control() { // those are few, and say what is to become of the others
		cfg.Admission = &n.admission
	}
	return cfg
}

// maxEntry is the largest entry that producers of this region may write and that
// its replicas take: what is kept free of max_payload is for what replicas add.
func (n *Node) maxEntry() int64 { return int64(n.cfg.Broker.MaxPayload) - broker.Reserve }

// listener answers the sinks of other regions, and those of slaves.
func (n *Node) listener() *natslink.Listener { return n.listenerAs(n.cfg.Region) }

// ownListener answers those that mean this node, and not whoever serves in its region.
func (n *Node) ownListener() *natslink.Listener {
	l := n.listenerAs(geo.Region(n.cfg.Node))
	l.Node, l.Hear, l.Put = n.cfg.Node, n.witness.Answer, nil
	if n.master != nil {
		l.Hear = n.hearAsVoter
	}
	return l
}

func (n *Node) listenerAs(name geo.Region) *natslink.Listener {
	sources := n.sources()
	sources.Region = name
	return &natslink.Listener{
		URL: n.broker.LocalURL(), TLS: n.broker.LocalTLS(), User: broker.LinkUser, Password: n.broker.OwnLinkPassword(),
		Name: n.cfg.Node, Serve: sources.Serve, Log: n.log,
		Answer: sources.Answer, Put: n.relay, Hear: func(text []byte) []byte { return n.regions.Hear(text, n.hearOfGroups(text)) },
	}
}

// relay handles a request that another region has sent with Dialer.Put.
func (n *Node) relay(ctx context.Context, m *nats.Msg) []byte {
	if strings.HasPrefix(m.Subject, later.PeerSubject) {
		return n.later.Relay(ctx, m)
	}
	return n.buckets.Store(ctx, m)
}

// sources are this region's.
func (n *Node) sources() *mirror.Sources {
	return &mirror.Sources{
		Region: n.cfg.Region, Holder: n.store, MaxEntry: n.maxEntry(), Ready: n.serves, Denies: n.regions.Denies, Strange: n.strange, Heard: n.heard, Ended: n.replicas.Ended, Flushed: n.logs.Flushes, Log: n.log,
	}
}

// strange says why the sink of a session has no right to speak for a region: its certificate is for another.
func (n *Node) strange(conn mirror.Conn, to geo.Region) string {
	link, ok := conn.(interface{ Peer() string })
	if !ok || n.identity.Identity == nil {
		return ""
	}
	address, shown := n.broker.Shown(link.Peer())
	if shown == nil {
		return ""
	}
	region := (&natslink.Addresses{Config: n.cfg, Members: n.gossip}).RegionOf(to) // slaves go by their own names
	if region == "" {
		return ""
	}
	err := certs.Speaks(shown, region)
	if err == nil {
		return ""
	}
	n.identity.Refused(address, err)
	return err.Error()
}

// serves tells whether links of other regions may have a log: one of this region
// only once it is open.
func (n *Node) serves(id geo.CommitLog) bool {
	d := n.duties.of(id)
	switch {
	case d == nil:
		return true
	case d.IsOrigin():
		return d.Opened()
	}
	return !d.copy.Paused()
}

// heard is the last word that this node had of the origin of another region's log.
func (n *Node) heard(id geo.CommitLog) *geo.LastWord {
	if d := n.duties.of(id); d != nil && !d.IsOwn() {
		s := d.Link.Status()
		return s.LastWord()
	}
	return nil
}

// newDialer opens links into other regions, and to nodes by their names.
func (n *Node) newDialer() *natslink.Dialer {
	addresses := &natslink.Addresses{Config: n.cfg, Via: func() map[geo.Region]string { return n.now().Link.Via }, Members: n.gossip}
	return &natslink.Dialer{
		Name: n.cfg.Node, User: broker.LinkUser, Password: func() string { return broker.LinkPassword(n.secret()) },
		TLS: n.identity.Towards(), Clear: n.identity.Spoke(), Addresses: addresses.Of, Nodes: addresses.IsNode,
		Region: addresses.RegionOf, Refused: n.identity.Refused,
	}
}

// confirm answers clients who ask which other regions have an entry, until ctx ends.
func (n *Node) confirm(ctx context.Context) error {
	return confirms.Run(ctx, confirms.Config{
		Region: n.cfg.Region, Conn: n.broker.Conn(), Subject: broker.ConfirmSubject, Asker: n,
		Regions: func(id geo.CommitLog) ([]geo.Region, bool) {
			if d := n.duties.of(id); d != nil {
				return d.Config.Regions, true
			}
			return nil, false
		},
		Entry: func(ctx context.Context, id geo.CommitLog, offset geo.Offset) (entry.Entry, error) {
			held, err := n.broker.Lookup(ctx, id)
			if err != nil {
				return entry.Entry{}, err
			}
			return held.Entry(ctx, offset)
		},
	})
}

// tellWell answers producers who ask whether they may come home, until ctx ends.
func (n *Node) tellWell(ctx context.Context) error {
	const atOnce = 1000
	return requests.Serve(ctx, n.broker.Conn(), states.WellSubject, atOnce, func(m *nats.Msg) {
		region, answer := geo.Region(strings.TrimPrefix(m.Subject, states.WellSubject)), states.Well
		if s := n.States().Of(region); s.State != states.Up {
			answer = "the region is " + string(s.State)
		} else if region == n.cfg.Region && n.status.Ready() != nil {
			answer = "the node is not ready" // why is for those who may look
		}
		_ = m.Respond([]byte(answer)) // who hears nothing stays where it is
	}, func(*nats.Msg) {})
}

// fetch brings members of groups entries that meet their conditions, until ctx ends.
func (n *Node) fetch(ctx context.Context) error {
	return fetches.Run(ctx, fetches.Config{
		Conn: n.broker.Conn(), Subject: broker.FetchSubject,
		Work: func(group, inbox string) fetches.Work {
			g, here, elsewhere := n.groups.Streams(group)
			hidden := func(stream string) bool { return !n.broker.Reads(inbox, stream) }
			return fetches.Work{Here: slices.DeleteFunc(here, hidden), Elsewhere: slices.DeleteFunc(elsewhere, hidden), Group: g}
		},
		Courier: func() (fetches.Courier, error) {
			return n.broker.Courier(nil)
		},
	})
}

// Ask implements mirror.Asker; what this region has is asked here.
func (n *Node) Ask(ctx context.Context, to geo.Region, request []byte) ([]byte, error) {
	if to == n.cfg.Region {
		return n.sources().Answer(ctx, request), nil
	}
	return n.dialer.Ask(ctx, to, request)
}
