package apiclient

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"log/slog"
	"net/url"
	"slices"
	"strconv"
	"time"

	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/states"
	"geomq/internal/admin/api"
)

const (
	// regionsInterval is how often a Directory polls. During a drain or a failback, ordered groups pause until the gateways
	// have moved their clients, so the interval adds to that pause.
	regionsInterval = 300 * time.Millisecond
	// regionsTimeout is how long a Directory waits before trying another node.
	regionsTimeout = 2 * time.Second
	// homeInterval is how often a Directory that polls another region tries the nodes of its own region again.
	homeInterval = 30 * time.Second
)

// Directory discovers brokers for a standalone gateway by polling the nodes. It implements gateway.Directory.
type Directory struct {
	// Join lists admin addresses of seed nodes. One reachable node is enough; the others are discovered from it.
	Join []string
	// Region is the gateway's region.
	Region geo.Region
	// TLS configures https requests. If nil, the system's CAs are used.
	TLS *tls.Config
	// Login holds the gateway's credentials, if any.
	Login Login
	Log   *slog.Logger
	// Self, if set, describes the gateway to the nodes, which list it in their status. It is first called by Watch.
	Self func() api.Gateway
}

// Watch reports the brokers until ctx is cancelled. While no node responds, the last list stays in effect and the
// gateway keeps probing it.
func (d *Directory) Watch(ctx context.Context, notify func([]gateway.Entry)) error {
	ticker := time.NewTicker(regionsInterval)
	defer ticker.Stop()
	w := watcher{directory: d, sources: slices.Clone(d.Join)}
	defer w.disconnect()
	for {
		if regions, ok := w.poll(ctx); ok {
			w.update(regions)
			notify(w.cache.Entries(w.decided))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}

// watcher is the state of one Watch call.
type watcher struct {
	directory *Directory
	sources   []string // admin addresses, starting with the last one that responded
	lost      bool     // no node responded to the last poll
	client    *Client  // of the node at connected; it keeps its connection between polls
	connected string
	cache     gateway.Cache
	// decided keeps the last state of a removed region, whose brokers stay in the cache for a while.
	decided states.Table
	// hasHomeOrder is set once a node of the gateway's region has reported that region's failover order.
	hasHomeOrder bool
	triedHome    time.Time // when the nodes of the gateway's region were last put first in sources
}

// poll tries the nodes in turn until one responds.
func (w *watcher) poll(ctx context.Context) (regions []api.Region, ok bool) {
	var last error
	for i, source := range w.sources {
		if regions, last = w.fetchRegions(ctx, source); last != nil {
			continue
		}
		w.sources = slices.Insert(slices.Delete(w.sources, i, i+1), 0, source)
		if w.lost {
			w.directory.Log.Info("broker discovery has recovered", "node", source)
		}
		w.lost = false
		return regions, true
	}
	if !w.lost && ctx.Err() == nil {
		w.lost = true
		w.directory.Log.Warn("broker discovery failed on all nodes; using the known brokers", "asked", len(w.sources), "error", last)
	}
	return nil, false
}

func (w *watcher) fetchRegions(ctx context.Context, source string) ([]api.Region, error) {
	d := w.directory
	if w.client == nil || w.connected != source {
		w.disconnect()
		client, err := d.Login.Client(source, d.TLS)
		if err != nil {
			return nil, err
		}
		w.client = client
		w.connected = source
	}
	path := api.Prefix + "regions"
	if d.Self != nil {
		path += "?" + gatewayQuery(d.Self()).Encode()
	}
	var answer struct{ Regions []api.Region }
	err := w.client.Get(ctx, regionsTimeout, path, &answer)
	if err != nil {
		w.disconnect() // a new connection uses the current certificate
	}
	return answer.Regions, err
}

func (w *watcher) disconnect() {
	if w.client != nil {
		w.client.Close()
		w.client = nil
	}
}

// update records the brokers and admin addresses in a response.
func (w *watcher) update(regions []api.Region) {
	var backends []gateway.Backend
	var discovered, home []string
	if w.decided == nil {
		w.decided = states.Table{}
	}
	for _, r := range regions {
		// Gossip also lists witnesses, and regions that have not been added yet. Neither can serve another region's clients.
		if !r.Configured && r.Name != w.directory.Region {
			continue
		}
		delete(w.decided, r.Name)
		if r.Standing.Region == r.Name {
			w.decided[r.Name] = r.Standing
		}
		for _, n := range r.Nodes {
			b, err := gateway.BackendOf(n.Region, n.Name, n.NATS, n.Admin)
			if err != nil {
				w.directory.Log.Warn("skipping a node with an invalid address", "node", n.Name, "region", n.Region, "error", err)
				continue
			}
			backends = append(backends, b)
			discovered = append(discovered, n.Admin)
			if r.Name == w.directory.Region && r.Standing.State == states.Up {
				home = append(home, n.Admin)
			}
		}
		if r.Name == w.directory.Region {
			w.updateFailoverOrder(r)
		}
	}
	w.cache.Note(time.Now(), w.directory.Region, backends)

	first := w.sources[:1]
	if len(home) > 0 && !slices.Contains(home, first[0]) && time.Since(w.triedHome) > homeInterval {
		first = []string{home[0], first[0]}
		w.triedHome = time.Now()
	}
	w.sources = distinct(slices.Concat(first, discovered, w.directory.Join))
}

// updateFailoverOrder records the failover order of the gateway's region. The files of another region may omit logs
// that it does not hold, and its order is then wrong. It is therefore used only until the gateway's region has answered.
func (w *watcher) updateFailoverOrder(home api.Region) {
	fromHome := slices.ContainsFunc(home.Nodes, func(n api.Node) bool { return n.Self })
	switch {
	case fromHome:
		w.hasHomeOrder = true
	case w.hasHomeOrder || home.FailoverOrder == nil:
		return
	}
	w.cache.SetFailoverOrder(home.FailoverOrder)
}

func distinct(texts []string) []string {
	var once []string
	for _, t := range texts {
		if t != "" && !slices.Contains(once, t) {
			once = append(once, t)
		}
	}
	return once
}

// gatewayQuery returns the parameters with which a standalone gateway registers whenever it polls a node.
func gatewayQuery(g api.Gateway) url.Values {
	query := url.Values{
		"gateway": {g.Address}, "gateway_region": {string(g.Region)}, "gateway_passthrough": {strconv.FormatBool(g.Passthrough)},
		"gateway_issuer": {g.Authorities.Issuer}, "gateway_trusted": {g.Authorities.Trusted},
	}
	if g.Moved != nil {
		moved, _ := json.Marshal(g.Moved) // plain data
		query.Set("gateway_moved", string(moved))
	}
	return query
}
