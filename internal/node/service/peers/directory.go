package peers

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"geomq/broker"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/gossip"
	"geomq/internal/node/service/logs"
)

// Directory lists brokers for a gateway: those of the local region, with the node's own first, and some of each other
// region.
type Directory struct {
	Config    *configs.Config
	Lead      logs.ClientPolicy
	Log       *slog.Logger
	Gossip    *Gossip
	Decisions Decisions
	Broker    *broker.Broker
	Host      string // the name in the broker's certificate, if any

	cache gateway.Cache
}

// Watch reports the brokers known to gossip, with their regions' states, until ctx is cancelled.
func (d *Directory) Watch(ctx context.Context, notify func([]gateway.Entry)) error {
	ticker := time.NewTicker(gateway.RefreshInterval)
	defer ticker.Stop()
	d.cache.SetFailoverOrder(d.Config.Placement().FailoverOrder(d.Config.Region, d.Config.Regions))
	for {
		changed, elected := d.Gossip.Changed(), d.Lead.Changed()
		table, decided := d.Decisions.Now()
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
		for _, node := range d.Gossip.Region(region) {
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
	backend, err := gateway.BackendOf(node.Region, node.Name, d.Broker.Engine().LocalURL(), node.Admin)
	backend.Host = cmp.Or(d.Host, backend.Host)
	return backend, err
}
