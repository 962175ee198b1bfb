package peers

import (
	"context"
	"fmt"
	"slices"

	"geomq/geo"
	"geomq/geo/certs"
	"geomq/geo/gossip"
	"geomq/internal/admin/api"
	"geomq/internal/admin/apiclient"
)

// Client is a client for the admin API of another node. Features obtain it from Peers.
type Client = apiclient.Client

// Peers provides admin clients for the nodes known to gossip.
type Peers struct {
	Region      geo.Region // this node's region
	Boot        string     // this node's boot ID
	Gossip      *Gossip
	Credentials *Credentials
	// Secret returns the current secret by which nodes authenticate each other.
	Secret func() []byte
}

// Client returns an admin client for a node.
func (p *Peers) Client(node gossip.Node) (*Client, error) {
	return apiclient.Login{Now: p.Secret}.Client(node.Admin, certs.ForRegion(p.Credentials.ClientTLS(), node.Region))
}

// Of returns the nodes of a region.
func (p *Peers) Of(region geo.Region) []gossip.Node { return p.Gossip.Region(region) }

// Named returns an admin client for another node of this region.
func (p *Peers) Named(name string) (*Client, error) {
	for _, peer := range p.Of(p.Region) {
		if peer.Name == name && peer.Admin != "" {
			return p.Client(peer)
		}
	}
	return nil, fmt.Errorf("%w: node %s, whose ledger has the entries, is unreachable; start it", api.ErrRefused, name)
}

// Holder returns an admin client for another node of a region. It prefers a ready node, because a slave may lag behind
// its master.
func (p *Peers) Holder(ctx context.Context, region geo.Region) (*Client, error) {
	err := fmt.Errorf("no node of region %s is known", region)
	others := slices.DeleteFunc(p.Of(region), func(o gossip.Node) bool { return o.Boot == p.Boot })
	for i, node := range others {
		var client *Client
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

// Status returns the status of a node in another region.
func (p *Peers) Status(ctx context.Context, region geo.Region) (api.Status, error) {
	client, err := p.Holder(ctx, region)
	if err != nil {
		return api.Status{}, err
	}
	defer client.Close()
	return client.Status(ctx, api.ScopeLocal)
}
