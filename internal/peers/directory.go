package peers

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/gossip"
	"geomq/geo/states"
	"geomq/internal/logs"
)

// Directory lists brokers for a gateway: those of the local region, with the node's own first, and some of each other
// region.
type Directory struct {
	Config *configs.Config
	Lead   logs.ClientPolicy
	Log    *slog.Logger
	// Members returns the gossip members, and Standings the decided region states.
	Members   func() *gossip.Members
	Standings func() (states.Table, <-chan struct{})
	// URL returns the local address of the node's broker. Host is the name in its certificate, if any.
	URL  func() string
	Host string

	cache gateway.Cache
}

// Watch reports the brokers known to gossip, with their regions' states, until ctx is cancelled.
func (d *Directory) Watch(ctx context.Context, notify func([]gateway.Entry)) error {
	ticker := time.NewTicker(gateway.RefreshInterval)
	defer ticker.Stop()
	for {
		changed, elected := d.Members().Changed(), d.Lead.Changed()
		table, decided := d.Standings()
		d.cache.Note(time.Now(), d.Config.Region, d.backends())
		notify(d.Lead.Annotate(d.cache.Entries(table)))
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-decided:
		case <-elected:
		case <-ticker.C:
		}
	}
}

// backends returns the brokers known to gossip.
func (d *Directory) backends() []gateway.Backend {
	regions := d.Config.Regions
	if !d.Config.Gateway.Elsewhere {
		regions = []geo.Region{d.Config.Region}
	}
	var all []gateway.Backend
	for _, region := range regions {
		for _, node := range d.Members().Region(region) {
			backend, err := d.backend(node)
			if err != nil {
				d.Log.Warn("the gateway is skipping a node with an invalid address", "peer", node.Name, "error", err)
				continue
			}
			all = append(all, backend)
		}
	}
	return all
}

func (d *Directory) backend(node gossip.Node) (gateway.Backend, error) {
	if node.Region != d.Config.Region || node.Name != d.Config.Node {
		backend, err := gateway.BackendOf(node.Region, node.Name, node.NATS, node.Admin)
		backend.Preference = 1
		return backend, err
	}
	backend, err := gateway.BackendOf(node.Region, node.Name, d.URL(), node.Admin)
	backend.Host = cmp.Or(d.Host, backend.Host)
	return backend, err
}
