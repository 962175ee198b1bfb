// Package peers reaches the admin APIs of other nodes.
package peers

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"

	"geomq/admin"
	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/gossip"
)

// Peers are the nodes that one node sees by gossip.
type Peers struct {
	Region geo.Region // the node's own
	Boot   string     // of itself
	// Members are the nodes that gossip sees.
	Members func() *gossip.Members
	// TLS is how others are spoken to; nil: in clear.
	TLS func() *tls.Config
	// Secret is what the nodes of the deployment know each other by, by now.
	Secret func() []byte
}

// Client is a node's admin API.
func (p *Peers) Client(node gossip.Node) (*admin.Client, error) {
	return admin.Login{Now: p.Secret}.Client(node.Admin, certs.Towards(p.TLS(), node.Region))
}

// Of are the nodes of a region.
func (p *Peers) Of(region geo.Region) []gossip.Node { return p.Members().Region(region) }

// Named is the admin API of another node of this region.
func (p *Peers) Named(name string) (*admin.Client, error) {
	for _, peer := range p.Of(p.Region) {
		if peer.Name == name && peer.Admin != "" {
			return p.Client(peer)
		}
	}
	return nil, fmt.Errorf("%w: node %s, whose ledger has the entries, is not heard of; start it", admin.ErrRefused, name)
}

// Holder is the admin API of a node in another region, or of this one's master. Of a
// region's nodes one that is ready is taken, if any is: a slave may lack what its master has.
func (p *Peers) Holder(ctx context.Context, region geo.Region) (*admin.Client, error) {
	err := fmt.Errorf("no node of region %s is known", region)
	others := slices.DeleteFunc(p.Of(region), func(o gossip.Node) bool { return o.Boot == p.Boot })
	for i, node := range others {
		var client *admin.Client
		if client, err = p.Client(node); err != nil {
			continue
		}
		if i == len(others)-1 || client.Ready(ctx) == nil {
			return client, nil
		}
		client.Close()
	}
	return nil, err
}

// Status asks a node of another region how it is.
func (p *Peers) Status(ctx context.Context, region geo.Region) (admin.Status, error) {
	client, err := p.Holder(ctx, region)
	if err != nil {
		return admin.Status{}, err
	}
	defer client.Close()
	return client.Status(ctx, admin.ScopeLocal)
}
