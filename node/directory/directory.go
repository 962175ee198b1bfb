package directory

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
	"geomq/node/lead"
)

// Directory tells a gateway of brokers: those of the node's own region, its own
// before the others, and some of each other region.
type Directory struct {
	Config *configs.Config
	Lead   lead.Clients
	Log    *slog.Logger
	// Members are the nodes that gossip sees, Standings what is decided about regions.
	Members   func() *gossip.Members
	Standings func() (states.Table, <-chan struct{})
	// URL is where the node's own broker is reached on this machine, and Host the name in its
	// certificate, if it has one.
	URL  func() string
	Host string

	cache gateway.Cache
}

// Watch tells of brokers as gossip does, and of regions as votes have decided.
func (d *Directory) Watch(ctx context.Context, tell func([]gateway.Entry)) error {
	news := time.NewTicker(gateway.NewsEvery)
	defer news.Stop()
	for {
		changed, elected := d.Members().Changed(), d.Lead.Changed()
		table, decided := d.Standings()
		d.cache.Note(time.Now(), d.Config.Region, d.there())
		tell(d.Lead.Stand(d.cache.Entries(table)))
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-decided:
		case <-elected:
		case <-news.C:
		}
	}
}

// there are the brokers that gossip sees.
func (d *Directory) there() []gateway.Backend {
	regions := d.Config.Regions
	if !d.Config.Gateway.Elsewhere {
		regions = []geo.Region{d.Config.Region}
	}
	var all []gateway.Backend
	for _, region := range regions {
		for _, node := range d.Members().Region(region) {
			backend, err := d.backend(node)
			if err != nil {
				d.Log.Warn("the gateway leaves out a node whose address it can't read", "peer", node.Name, "error", err)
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
