package admin

import (
	"context"
	"crypto/tls"
	"log/slog"
	"slices"
	"time"

	"geomq/geo"
	"geomq/geo/gateway"
	"geomq/geo/states"
)

const (
	// regionsInterval is how often a Directory polls. regionsTimeout is how long it waits before trying another node.
	regionsInterval = time.Second
	regionsTimeout  = 2 * time.Second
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
}

// Watch reports the brokers until ctx is cancelled. While no node responds, the last list stays in effect and the
// gateway keeps probing it.
func (d *Directory) Watch(ctx context.Context, notify func([]gateway.Entry)) error {
	ticker := time.NewTicker(regionsInterval)
	defer ticker.Stop()
	w := watcher{directory: d, sources: slices.Clone(d.Join)}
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
	cache     gateway.Cache
	decided   states.Table
}

// poll tries the nodes in turn until one responds.
func (w *watcher) poll(ctx context.Context) (regions []Region, ok bool) {
	var last error
	for i, source := range w.sources {
		if regions, last = w.directory.fetchRegions(ctx, source); last != nil {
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

func (d *Directory) fetchRegions(ctx context.Context, source string) ([]Region, error) {
	client, err := d.Login.Client(source, d.TLS)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var answer struct{ Regions []Region }
	return answer.Regions, client.readWithin(ctx, regionsTimeout, apiPath+"regions", &answer)
}

// update records the brokers and admin addresses in a response.
func (w *watcher) update(regions []Region) {
	var backends []gateway.Backend
	discovered := w.sources[:1:1]
	w.decided = states.Table{}
	for _, r := range regions {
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
		}
	}
	w.cache.Note(time.Now(), w.directory.Region, backends)
	w.sources = distinct(append(discovered, w.directory.Join...))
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
